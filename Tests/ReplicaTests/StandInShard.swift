import DecreeReplica

/// A test's shard that has no table, and in which nothing waits.
protocol StandInShard: CommandExecutor {}

extension StandInShard {
    var hasTable: Bool { false }
    var waits: [Wait] { [] }
}
