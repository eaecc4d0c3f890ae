internal import DequeModule
internal import KeyValue

/// The commands that a leader has taken and not yet proposed. Two things can hold them back: a split those of its keys (`WriteThrottle`), and
/// an exclusive script all that come after it has asked (`WriteHold`).
struct ProposalQueue {
    private var queued: Deque<Proposal> = []
    private(set) var throttled: ThrottledWrites = ThrottledWrites()
    /// While a script's hold lasts, only so many of `queued` may be proposed.
    private var admittedCount: Int?
    private(set) var byteCount: Int = 0

    var count: Int { queued.count + throttled.count }
    /// Throttled writes give a turn nothing to do.
    var hasWork: Bool { !queued.isEmpty }

    mutating func add(_ proposal: Proposal, isEffects: Bool) {
        byteCount += proposal.command.count
        if isEffects || !throttled.hold(proposal) { enqueue(proposal, isEffects: isEffects) }
    }

    /// The leader's own commands say the time, which reads wait for. So no split holds them back.
    mutating func addOwn(_ proposal: Proposal) {
        byteCount += proposal.command.count
        queued.append(proposal)
    }

    /// Returns false unless the last command is one of the leader that says the time.
    mutating func updateTimeOfLast(to time: UInt64) -> Bool {
        guard let last = queued.last, last.session == .none, SessionCommand.needsTime(last.command) else { return false }
        var command = last.command
        SessionCommand.write(time: time, into: &command)
        queued[queued.count - 1] = Proposal(origin: last.origin, session: .none, sequence: 0, command: command)
        return true
    }

    /// The last command may go beyond `byteRoom`.
    mutating func take(atMost countMax: Int, byteRoom: Int) -> [[UInt8]] {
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

    mutating func removeAll() -> Deque<Proposal> {
        throttle([])
        defer { (queued, byteCount) = ([], 0) }
        return queued
    }

    /// A script's effects pass the writes that it holds back, but no command of their own session.
    private mutating func enqueue(_ proposal: Proposal, isEffects: Bool) {
        guard isEffects, let admitted = admittedCount else { return queued.append(proposal) }
        let behindOwn = queued.lastIndex { $0.session == proposal.session }.map { $0 + 1 } ?? 0
        let index = min(max(admitted, behindOwn), queued.count)
        queued.insert(proposal, at: index)
        admittedCount = index + 1
    }

    // MARK: Holds

    /// Writes of these keys wait from now on. Without keys, all go on.
    mutating func throttle(_ keys: [KeyBounds]) {
        for proposal in throttled.use(keys) { queued.append(proposal) }
    }

    var isHeld: Bool { admittedCount != nil }
    var hasHeldProposals: Bool { admittedCount.map { queued.count > $0 } ?? false }
    /// Everything that came before the hold has been proposed.
    var isDrained: Bool { admittedCount == 0 }

    mutating func hold() { admittedCount = queued.count }

    mutating func release() { admittedCount = nil }
}
