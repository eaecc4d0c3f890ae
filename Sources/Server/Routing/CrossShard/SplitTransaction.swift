import DecreeCommands
import DecreeReplica
import DecreeRows
import DecreeShardState

/// A transaction, split into one independent transaction for each shard. That is possible if no shard's commands need another shard's keys.
struct SplitTransaction {
    private enum OutcomeSource {
        /// The command ran in one shard. Its outcome is at `index` among that shard's outcomes.
        case one(shard: String, index: Int)
        /// The command was split over several shards. Its outcome is merged from those of its parts, each given by shard and index.
        case split(FanOutCommand, [(shard: String, index: Int)])
    }

    private var conditions: [String: [WatchedKey]] = [:]
    private var commands: [String: [Command]] = [:]
    /// Where to find the outcome of each command of the original transaction.
    private var outcomeSources: [OutcomeSource] = []

    /// Returns nil if a command can't be split because it needs one shard's data in another, or if no shard owns one of the keys.
    init?(_ whole: Transaction, _ layout: ShardLayout) {
        for watched in whole.conditions {
            guard let shard = layout.servingShard(of: watched.key) else { return nil }
            conditions[shard, default: []].append(watched)
        }
        for command in whole.commands {
            guard let source = add(command, layout) else { return nil }
            outcomeSources.append(source)
        }
    }

    private mutating func add(_ command: Command, _ layout: ShardLayout) -> OutcomeSource? {
        if command.write?.isFlush == true {
            return layout.rangesByShard.keys.sorted().map { append(command, to: $0) }.last.map(OutcomeSource.one)
        }
        let keys: [Key] = command.keys.all
        let holders: [String] = keys.compactMap(layout.servingShard)
        guard holders.count == keys.count, let first = holders.first, command.operation?.hasKeyPatterns != true else { return nil }
        guard holders.contains(where: { $0 != first }) else { return .one(shard: first, index: append(command, to: first).index) }
        let names: [String] = Set(holders).sorted()
        if let set = command.operation as? SetStrings, !set.onlyIfAbsent {
            let pairs: [String: [SetStrings.Pair]] = Dictionary(grouping: zip(holders, set.pairs), by: \.0).mapValues { $0.map(\.1) }
            return names.map { append(.mutation(.write(SetStrings(pairs: pairs[$0] ?? []))), to: $0) }.last.map(OutcomeSource.one)
        }
        let numbers: [String: Int] = Dictionary(uniqueKeysWithValues: zip(names, names.indices))
        guard let split = FanOutCommand(command, keys: keys, ordinals: holders.compactMap { numbers[$0] }) else { return nil }
        return .split(split, split.parts.map { append($0.command, to: names[$0.ordinal]) })
    }

    private mutating func append(_ command: Command, to shard: String) -> (shard: String, index: Int) {
        commands[shard, default: []].append(command)
        return (shard, (commands[shard]?.count ?? 1) - 1)
    }

    var transactions: [String: Transaction] {
        Dictionary(
            uniqueKeysWithValues: Set(conditions.keys).union(commands.keys).map {
                ($0, Transaction(conditions: conditions[$0] ?? [], commands: commands[$0] ?? []))
            })
    }

    /// Merges the shards' outcomes into one for each command of the original transaction. Returns nil if a shard has returned the wrong
    /// number of outcomes.
    func merged(_ outcomes: [String: [Outcome]]) -> [Outcome]? {
        guard commands.allSatisfy({ outcomes[$0.key]?.count == $0.value.count }) else { return nil }
        func outcome(_ shard: String, _ index: Int) -> Outcome { outcomes[shard]?[index] ?? .done }
        return outcomeSources.map { source in
            switch source {
            case .one(let shard, let index): return outcome(shard, index)
            case .split(let split, let parts):
                let all: [Outcome] = parts.map(outcome)
                return if case .outcome(let merged) = split.merged(all.map(ServiceReply.outcome)) { merged } else { all[0] }
            }
        }
    }
}
