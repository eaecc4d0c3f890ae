import DecreePaxos
import DecreeReplica
import DecreeShardState

/// One pass over a session's unanswered writes. Each message names the one sent before it, so a leader takes a run in order or not at all.
/// Each command also names its predecessor, without which no replica applies it.
struct SessionRun {
    private static let connectionsMax: Int = 1024

    /// The first write that has not been sent.
    var next: UInt64
    /// A busy leader has taken the writes below this one, so the run does not repeat them. A second attempt would leave them in doubt if
    /// the session turns out to have expired.
    var takenBelow: UInt64
    /// No write below this one is unanswered, except those that wait at the leader. They take no part of the window.
    private(set) var firstActive: UInt64
    /// The write that was sent last, or 0.
    private var lastSent: UInt64 = 0
    /// The last write whose outcome the session keeps. It keeps none for its own commands.
    private var lastKept: UInt64 = 0
    private var lastOfConnection: [ConnectionID: UInt64] = [:]
    /// `lastOfConnection` is rid of answered writes when it has this many.
    private var pruningCount: Int = connectionsMax

    init(from first: UInt64, takenBelow: UInt64 = 0) {
        next = first
        firstActive = first
        self.takenBelow = takenBelow
    }

    mutating func skipInactive(in writes: PendingRing<PendingWrite>) {
        firstActive = max(firstActive, writes.base)
        while firstActive < writes.next, writes[firstActive]?.isWaiting != false { firstActive += 1 }
        next = max(next, writes.base)
    }

    /// Counts the write `next` as sent. Returns the write that its message names, and the one that its command names.
    ///
    /// From feature level 4 on, every leader lets a command pass those that it does not name. The steps of a transaction across shards name
    /// none at any level: their coordinator awaits each answer.
    ///
    /// `lastDeferred` is the connection's last write that waits in the log, or 0. It has left `writes`, and an ordered command still follows it.
    mutating func send(_ write: PendingWrite, in writes: PendingRing<PendingWrite>, lastDeferred: UInt64, at level: FeatureLevel) -> (
        message: UInt64, command: UInt64
    ) {
        let number: UInt64 = next
        next += 1
        write.predecessor = nil
        let message: UInt64 = exchange(&lastSent, with: number)
        guard write.completion != nil else { return (message, level >= .v4 ? 0 : lastKept) }
        if case .twoPhase = write.mutation {
            write.predecessor = 0
            return (message, 0)
        }
        if lastOfConnection.count >= pruningCount {
            lastOfConnection = lastOfConnection.filter { writes[$0.value] != nil }
            pruningCount = max(2 * lastOfConnection.count, Self.connectionsMax)
        }
        let ofSession: UInt64 = exchange(&lastKept, with: number)
        let ofConnection: UInt64 = lastOfConnection.updateValue(number, forKey: write.connection) ?? 0
        guard level >= .v4 else { return (message, ofSession) }
        write.predecessor = max(writes[ofConnection] == nil ? 0 : ofConnection, lastDeferred < number ? lastDeferred : 0)
        return (message, write.predecessor ?? 0)
    }
}
