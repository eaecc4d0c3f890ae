internal import KeyValue

/// Writes that wait at the leader, so that moving keys are copied faster than they change. The later writes of their sessions wait behind
/// them. All others go on.
struct ThrottledWrites {
    typealias Write = (proposal: Proposal, isEffects: Bool)

    private var ranges: [KeyBounds] = []
    private var sessions: Set<SessionID> = []
    private var writes: [Write] = []

    var count: Int { writes.count }

    /// Returns false if the write does not have to wait.
    mutating func hold(_ proposal: Proposal, isEffects: Bool) -> Bool {
        guard !ranges.isEmpty, sessions.contains(proposal.session) || namesMovingKey(proposal) else { return false }
        sessions.insert(proposal.session)
        writes.append((proposal, isEffects))
        return true
    }

    /// Writes of these keys wait from now on. Once there are none, it returns those that have waited, in their order.
    mutating func use(_ next: [KeyBounds]) -> [Write] {
        ranges = next
        guard next.isEmpty, !writes.isEmpty else { return [] }
        defer { (sessions, writes) = ([], []) }
        return writes
    }

    private func namesMovingKey(_ proposal: Proposal) -> Bool {
        guard let command = try? SessionCommand(bytes: proposal.command) else { return false }
        return Command.mutation(command.mutation).keys.all.contains { key in ranges.contains { $0.contains(key) } }
    }
}
