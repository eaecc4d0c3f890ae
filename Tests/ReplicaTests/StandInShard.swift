import DecreeReplica

/// A test's shard that has no table, and in which nothing waits.
protocol StandInShard: CommandExecutor {}

extension StandInShard {
    var hasLocalTable: Bool { false }
    var waitingCommands: [WaitingCommand] { [] }
}
