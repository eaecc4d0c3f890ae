import DecreeCommands
import DecreeRows
import DecreeShardState

/// A shard as of the end of its log, with one client.
struct ShardTable {
    private static let session = SessionID(node: 1, random: 7)

    private(set) var table = ReferenceTable()
    private var sequence: UInt64 = 0
    /// The log's time.
    var time: UInt64 = 0
    var rules = EntryRules.unmarked

    init() { _ = try? send(.openSession(timeToLive: 10_000)) }

    @discardableResult
    mutating func run(_ mutation: Mutation) throws -> Outcome {
        sequence += 1
        return try send(mutation)
    }

    func elements(of key: [UInt8]) throws -> [Element] {
        guard let collection = try table.rows.collection(of: key) else { return [] }
        return table.rows.elements(in: ElementRange(from: [0], to: [255]), of: collection.id, limit: 1_000)
    }

    private mutating func send(_ mutation: Mutation) throws -> Outcome {
        let command = SessionCommand(
            session: Self.session, sequence: sequence, answeredBelow: max(sequence, 1), previous: 0, mutation: mutation, time: time,
            rules: rules)
        return try table.apply(command, slot: table.appliedUpTo + 1, stamp: 1_000)
    }
}
