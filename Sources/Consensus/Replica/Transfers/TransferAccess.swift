package import DecreeShardState

/// The calls by which a `KeySender` reads and writes its own shard and the receiving one.
package struct TransferAccess {
    package typealias Completion = (ServiceReply) -> Void

    /// The number of the sender's own shard if it is merged into the receiver. Nil for a split.
    private let mergedShard: UInt32?
    private let writeOwnShard: (Mutation, @escaping Completion) -> Void
    /// Reads this node's own table.
    let read: (Query, @escaping Completion) -> Void
    /// Has the table check whether it has lost these rows through damage. If it has, the table reports the damage and stops
    /// (`TablePort.checkForDamage`).
    let checkMissingRows: (MissingRows) -> Void
    private let executeAtReceiver: (Command, @escaping Completion) -> Void
    /// The time on the clock that the shard's replicas share, in Unix milliseconds; 0 if this replica does not know it yet.
    let time: () -> UInt64
    /// Whether a transaction across shards has locked one of these keys. One that is overdue to commit or abort does not count, since it
    /// may never release them.
    let hasLocks: (KeyBounds) -> Bool
    /// Whether a script is running that has earned at least a second beyond its normal time limit.
    let hasLongScript: () -> Bool

    package init(
        mergedShard: UInt32?, write: @escaping (Mutation, @escaping Completion) -> Void,
        read: @escaping (Query, @escaping Completion) -> Void, executeAtReceiver: @escaping (Command, @escaping Completion) -> Void,
        checkMissingRows: @escaping (MissingRows) -> Void, time: @escaping () -> UInt64, hasLocks: @escaping (KeyBounds) -> Bool,
        hasLongScript: @escaping () -> Bool
    ) {
        self.mergedShard = mergedShard
        writeOwnShard = write
        self.read = read
        self.executeAtReceiver = executeAtReceiver
        self.checkMissingRows = checkMissingRows
        self.time = time
        self.hasLocks = hasLocks
        self.hasLongScript = hasLongScript
    }

    var isMerge: Bool { mergedShard != nil }

    func write(_ step: TransferCommand, completion: @escaping Completion) { writeOwnShard(mutation(step), completion) }

    func writeToReceiver(_ step: TransferCommand, completion: @escaping Completion) {
        executeAtReceiver(.mutation(mutation(step)), completion)
    }

    func readReceiver(_ query: Query, completion: @escaping Completion) { executeAtReceiver(.query(query), completion) }

    private func mutation(_ step: TransferCommand) -> Mutation { .transfer(mergedShard.map { .merge(of: $0, step) } ?? step) }
}
