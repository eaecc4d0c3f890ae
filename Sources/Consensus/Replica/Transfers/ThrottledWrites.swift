import Commands
import Rows
import ShardState

/// Writes that wait at the leader, so that moving keys are copied faster than they change. The later writes of their sessions wait behind
/// them. All other writes proceed. A script waits before it runs, since its TTLs and IDs are as of that moment.
struct ThrottledWrites {
    private var ranges: [KeyBounds] = []
    private var sessions: Set<SessionID> = []
    private var writes: [Proposal] = []

    var count: Int { writes.count }
    var isActive: Bool { !ranges.isEmpty }

    func concerns(_ keys: [[UInt8]]) -> Bool { keys.contains { key in ranges.contains { $0.contains(key) } } }

    /// Returns false if the write does not have to wait.
    mutating func hold(_ proposal: Proposal) -> Bool {
        guard isActive, sessions.contains(proposal.session) || usesMovingKey(proposal) else { return false }
        sessions.insert(proposal.session)
        writes.append(proposal)
        return true
    }

    /// Writes of these keys wait from now on. Once there are none, it returns those that have waited, in their order.
    mutating func use(_ next: [KeyBounds]) -> [Proposal] {
        ranges = next
        guard next.isEmpty, !writes.isEmpty else { return [] }
        defer { (sessions, writes) = ([], []) }
        return writes
    }

    private func usesMovingKey(_ proposal: Proposal) -> Bool {
        guard let mutation: Mutation = try? SessionCommand(bytes: proposal.command).mutation else { return false }
        return concerns(Command.mutation(mutation).keys.all) || mutation.locksWholeDatabase
    }
}
