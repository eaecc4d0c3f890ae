import DecreeCommands
import DecreeRows
import DecreeShardState

/// The state of one shard after it has applied its whole log. It uses the real state machine.
struct SplitShard: Hashable {
    private var rows = MemoryRows()
    private var transfers = KeyTransfers()

    private static let session = SessionID(node: 1, random: 1)

    /// Applies a mutation. Sessions are not kept, and slots differ only where they number attempts. Otherwise no two orders of events would
    /// lead to the same state.
    @discardableResult
    mutating func apply(_ mutation: Mutation, slot: UInt64 = 1) throws -> Outcome {
        var machine = StateMachine(transfers: transfers)
        defer { transfers = machine.transfers }
        let opening = SessionCommand(session: Self.session, sequence: 0, answeredBelow: 0, mutation: .openSession(timeToLive: 1000))
        _ = try machine.apply(opening, slot: slot, stamp: 0, to: &rows)
        let command = SessionCommand(session: Self.session, sequence: 1, answeredBelow: 0, mutation: mutation)
        return try machine.apply(command, slot: slot, stamp: 0, to: &rows)
    }

    /// What a client reads. Nil if the shard refuses the key.
    func read(_ key: String) throws -> Outcome? {
        let outcome = try StateMachine(transfers: transfers).answer(.get(key: Array(key.utf8)), from: rows, at: 0)
        return outcome == .failed(.keysElsewhere) ? nil : outcome
    }

    /// What a driver reads, whether the shard serves the key or not.
    func value(of key: String) -> [UInt8]? { rows.row(of: Array(key.utf8))?.value }
}
