import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// One pass of sending a session's unanswered writes to the leader. Each message names the one sent before it, so a leader accepts the
/// writes in order or not at all. Each command also names its predecessor, without which no replica applies it.
struct SessionRun {
    private static let pruningThresholdMin: Int = 1024

    /// The sequence number of the first write that this run has not sent.
    var nextSequence: UInt64
    /// A busy leader has accepted the writes below this sequence number, so the run does not send them again. With a second attempt, the
    /// client could not tell whether they were applied if the session turns out to have expired.
    var acceptedBelow: UInt64
    /// The sequence number at which the send window starts. All earlier writes are answered, or are waiting at the leader and so do not
    /// count against the window.
    private(set) var firstActive: UInt64
    /// The sequence number of the write that was sent last, or 0.
    private var lastSentSequence: UInt64 = 0
    /// The sequence number of the last write sent whose outcome the session stores. It stores none for the commands that open and renew it.
    private var lastWithStoredOutcome: UInt64 = 0
    private var lastSequenceByConnection: [ConnectionID: UInt64] = [:]
    /// When `lastSequenceByConnection` reaches this size, its answered writes are removed.
    private var pruningThreshold: Int = pruningThresholdMin

    init(from first: UInt64, acceptedBelow: UInt64 = 0) {
        nextSequence = first
        firstActive = first
        self.acceptedBelow = acceptedBelow
    }

    mutating func skipInactive(in writes: PendingRing<PendingWrite>) {
        firstActive = max(firstActive, writes.base)
        while firstActive < writes.nextNumber, writes[firstActive]?.isWaitingAtLeader != false { firstActive += 1 }
        nextSequence = max(nextSequence, writes.base)
    }

    /// Records the write at `nextSequence` as sent. Returns two sequence numbers, each 0 if there is none: the previous message, and
    /// the predecessor without which the command is not applied.
    ///
    /// From feature level 4 on, every leader lets a command overtake those that it does not name, so the predecessor is the previous write
    /// of the same connection. The steps of a transaction across shards name none at any level, since their coordinator awaits each answer.
    ///
    /// `lastDeferred` is the connection's last write that waits in the log, or 0. It has left `writes`, but an ordered command still has to
    /// follow it.
    mutating func recordSend(_ write: PendingWrite, in writes: PendingRing<PendingWrite>, lastDeferred: UInt64, at level: FeatureLevel) -> (
        message: UInt64, command: UInt64
    ) {
        let number: UInt64 = nextSequence
        invariant(writes[number] === write, "a run sends writes in the order of their sequence numbers")
        nextSequence += 1
        write.predecessor = nil
        let message: UInt64 = exchange(&lastSentSequence, with: number)
        guard write.completion != nil else { return (message, level >= .v4 ? 0 : lastWithStoredOutcome) }
        if case .twoPhase = write.mutation {
            write.predecessor = 0
            return (message, 0)
        }
        if lastSequenceByConnection.count >= pruningThreshold {
            lastSequenceByConnection = lastSequenceByConnection.filter { writes[$0.value] != nil }
            pruningThreshold = max(2 * lastSequenceByConnection.count, Self.pruningThresholdMin)
        }
        let ofSession: UInt64 = exchange(&lastWithStoredOutcome, with: number)
        let ofConnection: UInt64 = lastSequenceByConnection.updateValue(number, forKey: write.connection) ?? 0
        guard level >= .v4 else { return (message, ofSession) }
        write.predecessor = max(writes[ofConnection] == nil ? 0 : ofConnection, lastDeferred < number ? lastDeferred : 0)
        return (message, write.predecessor ?? 0)
    }
}
