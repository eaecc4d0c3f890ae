package import DecreeShardState

/// The calls by which a `KeySender` reads and writes its own shard and the receiving one.
package struct KeyMoveOperations {
    package typealias Completion = (ServiceReply) -> Void

    /// The ID of the sending shard if it is merged into the receiver. Nil for a split.
    private let mergeSourceShardID: UInt32?
    private let executeAtOwnShard: (Mutation, @escaping Completion) -> Void
    let readOwnTable: (Query, @escaping Completion) -> Void
    /// Has the table check whether it has lost these rows through damage. If it has, the table reports the damage and stops
    /// (`TablePort.checkForDamage`).
    let checkMissingRowsForDamage: (MissingRows) -> Void
    private let executeAtReceiver: (Command, @escaping Completion) -> Void
    /// The time on the clock that the shard's replicas share, in Unix milliseconds; 0 if this replica does not know it yet.
    let groupClockMilliseconds: () -> UInt64
    /// Whether a transaction across shards has locked one of these keys. One that is overdue to commit or abort does not count, since it
    /// may never release them.
    let hasTransactionLocks: (KeyBounds) -> Bool
    /// Whether a script is running whose time limit has been extended by at least a second, because it reads many rows.
    let isScriptWithExtraTimeRunning: () -> Bool

    package init(
        mergeSourceShardID: UInt32?, write: @escaping (Mutation, @escaping Completion) -> Void,
        readOwnTable: @escaping (Query, @escaping Completion) -> Void, executeAtReceiver: @escaping (Command, @escaping Completion) -> Void,
        checkMissingRowsForDamage: @escaping (MissingRows) -> Void, groupClockMilliseconds: @escaping () -> UInt64,
        hasTransactionLocks: @escaping (KeyBounds) -> Bool,
        isScriptWithExtraTimeRunning: @escaping () -> Bool
    ) {
        self.mergeSourceShardID = mergeSourceShardID
        executeAtOwnShard = write
        self.readOwnTable = readOwnTable
        self.executeAtReceiver = executeAtReceiver
        self.checkMissingRowsForDamage = checkMissingRowsForDamage
        self.groupClockMilliseconds = groupClockMilliseconds
        self.hasTransactionLocks = hasTransactionLocks
        self.isScriptWithExtraTimeRunning = isScriptWithExtraTimeRunning
    }

    var isMerge: Bool { mergeSourceShardID != nil }

    func writeToOwnShard(_ step: TransferCommand, completion: @escaping Completion) { executeAtOwnShard(makeMutation(step), completion) }

    func writeToReceiver(_ step: TransferCommand, completion: @escaping Completion) {
        executeAtReceiver(.mutation(makeMutation(step)), completion)
    }

    func readReceiver(_ query: Query, completion: @escaping Completion) { executeAtReceiver(.query(query), completion) }

    private func makeMutation(_ step: TransferCommand) -> Mutation { .transfer(mergeSourceShardID.map { .merge(of: $0, step) } ?? step) }
}
