import DecreeReplica

/// The errors that a `ShardClient` itself returns for a command, when the shard has refused it or has not answered.
struct ShardClientErrors {
    static let nodeStoppedError = ServiceFailure.unavailable("this node has stopped: nothing happened")

    let shardName: String
    /// The error when too many commands are waiting. It is built only once, because an overloaded shard returns it for every command.
    let queueFullError: ServiceFailure

    init(shardName: String) {
        self.shardName = shardName
        queueFullError = .busy("shard \(shardName) has as many commands waiting as may be; try again")
    }

    var indeterminate: ServiceFailure {
        .indeterminate("it was handed to shard \(shardName)'s leader, and no answer came: it may have happened")
    }

    var leaderBusy: ServiceFailure { .leaderBusy(in: shardName) }

    var repeatedScriptConflict: ServiceFailure {
        .busy("other commands have changed the keys of this script again and again: nothing happened")
    }

    var tooManySessions: ServiceFailure {
        .unavailable(
            "shard \(shardName) has too many sessions, since nodes have restarted too often; they expire within minutes: nothing happened")
    }

    var blockedByPreviousSession: ServiceFailure {
        .unavailable("an earlier write of this connection still waits in shard \(shardName): nothing happened")
    }

    var diskFull: ServiceFailure { .diskFull(in: shardName) }
}
