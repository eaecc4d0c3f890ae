internal import DequeModule
internal import Paxos
import ShardState

struct Proposal {
    let origin: NodeID
    let session: SessionID
    let sequence: UInt64
    var command: [UInt8]
}

/// The commands that a leader has taken and not yet proposed. A split can hold back the writes of its keys (`WriteThrottle`), and
/// an exclusive script can hold back all later writes (`WriteHold`).
final class ProposalQueue {
    private var queued: Deque<Proposal> = []
    private(set) var throttled: ThrottledWrites = ThrottledWrites()
    /// How many of `queued` may be proposed while a script's hold lasts.
    private var admittedCount: Int?
    private(set) var byteCount: Int = 0

    var count: Int { queued.count + throttled.count }
    /// Throttled writes do not count: they need no iteration of the event loop.
    var hasWork: Bool { !queued.isEmpty }

    func add(_ proposal: Proposal, isEffects: Bool) {
        byteCount += proposal.command.count
        if isEffects || !throttled.hold(proposal) { enqueue(proposal, isEffects: isEffects) }
    }

    /// Adds a command of the leader itself, which has no session and is lost with the leadership. No split holds it back, since reads may wait
    /// for the time that it logs.
    func addOwn(_ command: [UInt8], of leader: NodeID) {
        byteCount += command.count
        queued.append(Proposal(origin: leader, session: .none, sequence: 0, command: command))
    }

    /// Returns false unless the last command is the leader's own and logs the time.
    func updateTimeOfLast(to time: UInt64) -> Bool {
        guard let last = queued.last, last.session == .none, SessionCommand.needsTime(last.command) else { return false }
        SessionCommand.write(time: time, into: &queued[queued.count - 1].command)
        return true
    }

    /// The last command may go beyond `byteRoom`.
    func take(atMost countMax: Int, byteRoom: Int) -> [[UInt8]] {
        let count = min(countMax, queued.count, admittedCount ?? .max)
        guard count > 0 else { return [] }
        let before = byteCount
        var commands: [[UInt8]] = []
        commands.reserveCapacity(count)
        while commands.count < count, before - byteCount < byteRoom {
            let proposal = queued.removeFirst()
            byteCount -= proposal.command.count
            commands.append(proposal.command)
        }
        admittedCount? -= commands.count
        return commands
    }

    func removeAll() -> Deque<Proposal> {
        throttle([])
        defer { (queued, byteCount) = ([], 0) }
        return queued
    }

    /// A script's effects pass the writes that it holds back, but no command of their own session.
    private func enqueue(_ proposal: Proposal, isEffects: Bool) {
        guard isEffects, let admitted = admittedCount else { return queued.append(proposal) }
        let behindOwn = queued.lastIndex { $0.session == proposal.session }.map { $0 + 1 } ?? 0
        let index = min(max(admitted, behindOwn), queued.count)
        queued.insert(proposal, at: index)
        admittedCount = index + 1
    }

    // MARK: Holds

    /// Writes of these keys wait from now on. An empty list releases all writes.
    func throttle(_ keys: [KeyBounds]) {
        for proposal in throttled.use(keys) { queued.append(proposal) }
    }

    var isHeld: Bool { admittedCount != nil }
    var hasHeldProposals: Bool { admittedCount.map { queued.count > $0 } ?? false }
    /// Everything that came before the hold has been proposed.
    var isDrained: Bool { admittedCount == 0 }

    func hold() { admittedCount = queued.count }

    func release() { admittedCount = nil }
}
