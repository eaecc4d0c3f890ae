import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// A transaction, split into one independent transaction for each shard. That is possible if no shard's commands need another shard's keys.
struct SplitTransaction {
    private enum OutcomeSource {
        /// The command ran in one shard. Its outcome is at `index` among that shard's outcomes.
        case singleShard(shard: String, index: Int)
        /// The command was split over several shards. Its outcome is merged from those of its parts, each given by shard and index.
        case mergedFromShards(FanOutCommand, [(shard: String, index: Int)])
    }

    private var watchedKeysByShard: [String: [WatchedKey]] = [:]
    private var commandsByShard: [String: [Command]] = [:]
    /// For each command in `commandsByShard`, the index of its client request within the batch. Empty unless the transaction is a batch.
    private var batchPositionsByShard: [String: [UInt32]] = [:]
    /// The index, within the batch, of the client request whose command is currently being split among the shards.
    private var currentBatchPosition: UInt32?
    /// Where to find the outcome of each command of the original transaction.
    private var outcomeSources: [OutcomeSource] = []

    /// Returns nil if a command can't be split because it needs one shard's data in another, or if no shard owns one of the keys.
    init?(_ whole: Transaction, _ layout: ShardLayout) {
        for watched in whole.conditions {
            guard let shard = layout.servingShard(of: watched.key) else { return nil }
            watchedKeysByShard[shard, default: []].append(watched)
        }
        for (index, command) in whole.commands.enumerated() {
            if whole.isBatch { currentBatchPosition = whole.positions[index] }
            guard let source = distributeToShards(command, layout) else { return nil }
            outcomeSources.append(source)
        }
    }

    private mutating func distributeToShards(_ command: Command, _ layout: ShardLayout) -> OutcomeSource? {
        if command.write?.isFlush == true {
            return layout.rangesByShard.keys.sorted().map { append(command, to: $0) }.last.map(OutcomeSource.singleShard)
        }
        let keys = command.keys.all
        let holders = keys.compactMap(layout.servingShard)
        guard holders.count == keys.count, let first = holders.first, command.operation?.hasKeyPatterns != true else { return nil }
        guard holders.contains(where: { $0 != first }) else { return .singleShard(shard: first, index: append(command, to: first).index) }
        let names = Set(holders).sorted()
        if let set = command.operation as? SetStrings, !set.onlyIfAbsent {
            let pairs = Dictionary(grouping: zip(holders, set.pairs), by: \.0).mapValues { $0.map(\.1) }
            return names.map { append(.mutation(.write(SetStrings(pairs: pairs[$0] ?? []))), to: $0) }.last.map(OutcomeSource.singleShard)
        }
        let numbers = Dictionary(uniqueKeysWithValues: zip(names, names.indices))
        guard let split = FanOutCommand(command, keys: keys, ordinals: holders.compactMap { numbers[$0] }) else { return nil }
        return .mergedFromShards(split, split.shardParts.map { append($0.command, to: names[$0.shardOrdinal]) })
    }

    private mutating func append(_ command: Command, to shard: String) -> (shard: String, index: Int) {
        commandsByShard[shard, default: []].append(command)
        if let currentBatchPosition { batchPositionsByShard[shard, default: []].append(currentBatchPosition) }
        return (shard, (commandsByShard[shard]?.count ?? 1) - 1)
    }

    var transactionsByShard: [String: Transaction] {
        Dictionary(
            uniqueKeysWithValues: Set(watchedKeysByShard.keys).union(commandsByShard.keys).map {
                (
                    $0,
                    Transaction(
                        conditions: watchedKeysByShard[$0] ?? [], commands: commandsByShard[$0] ?? [],
                        positions: batchPositionsByShard[$0] ?? []
                    )
                )
            })
    }

    /// Merges the shards' outcomes into one for each command of the original transaction. Returns nil if a shard has returned the wrong
    /// number of outcomes.
    func mergeShardOutcomes(_ outcomes: [String: [Outcome]]) -> [Outcome]? {
        guard commandsByShard.allSatisfy({ outcomes[$0.key]?.count == $0.value.count }) else { return nil }
        func outcome(_ shard: String, _ index: Int) -> Outcome { outcomes[shard]?[index] ?? .done }
        return outcomeSources.map { source in
            switch source {
            case .singleShard(let shard, let index): return outcome(shard, index)
            case .mergedFromShards(let split, let parts):
                let all = parts.map(outcome)
                return if case .outcome(let merged) = split.mergeReplies(all.map(ServiceReply.outcome)) { merged } else { all[0] }
            }
        }
    }
}
