import DecreeReplica
import DecreeShardState

/// A test's shard that has no table, and in which nothing waits.
protocol StandInShard: CommandExecutor {}

extension StandInShard {
    var hasLocalTable: Bool { false }
    var waitingCommands: [WaitingCommand] { [] }
}

/// For a router whose test runs no script across shards.
final class NoCrossShardRuns: CrossShardPort {
    func run(_ command: Command, rows: any CrossShardRowSource, killCalls: Int, completion: @escaping (CrossShardResult?) -> Void) {}
}
