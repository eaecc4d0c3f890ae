package import DecreePaxos
package import DecreeReplica
package import DecreeRouting
package import DecreeSQLite
package import DecreeSharding
import DecreeStorage

/// What a `ShardHost` needs from its process: timers, files and the parts of a server. `LoopReplicas` implements it for a real node, and
/// the simulator for a simulated one. Ordinals are those of `NodeGroups`. Completions run on the host's event loop.
package protocol ShardHostPort: AnyObject {
    /// The clock that `after` uses.
    var now: Instant { get }
    func after(_ span: TimeSpan, _ body: @escaping () -> Void)

    /// Creates the group's server. Returns nil unless the replica's files are open.
    func makeServer(_ ordinal: Int, settings: ShardServer.Settings, client: ClientPort.Factory) -> ShardServer?
    func makeShardAccess(settings: ShardServer.Settings) -> ShardAccess
    /// Returns the executor that the router uses for a shard of this loop. The simulator wraps it, so that a simulated crash disables it.
    func executor(for shard: ShardAccess) -> any CommandExecutor
    /// Runs `work` on the group's server, if there is one, after its pending storage completions.
    func withServer(_ ordinal: Int, _ work: (ShardServer) -> Void)

    /// Opens the files of an empty replica.
    func addReplica(_ ordinal: Int, of groups: NodeGroups, isWitness: Bool, completion: @escaping (Result<Void, StorageError>) -> Void)
    /// Stops the timers of a closed server, and closes its files.
    func closeReplica(_ ordinal: Int, of groups: NodeGroups, because cause: ReplicaReopenCause, completion: @escaping () -> Void)
    /// Reopens a closed replica's files. A failure that `ReopeningResult` does not cover ends the process, as it would at startup.
    func reopenReplica(_ ordinal: Int, of groups: NodeGroups, completion: @escaping (ReopeningResult) -> Void)
    /// Moves a replica that has yet to open ahead of others.
    func expediteOpening(_ ordinal: Int, for demand: OpeningOrder.Demand)
    func canQuarantine(_ shard: ShardDescription) -> Bool
    /// Stops the timers of a closed server. Deletes its files, or quarantines them if `keepsFiles` is set.
    func removeReplica(_ ordinal: Int, of groups: NodeGroups, keepsFiles: Bool, completion: @escaping (Result<Void, StorageError>) -> Void)
    /// Deletes the files of a shard that this process never opened.
    func removeFolder(of shard: ShardDescription, completion: @escaping (Result<Void, StorageError>) -> Void)

    func perform(_ request: NodeAdminRequest, completion: @escaping (AdministrationReply) -> Void)
    func report(_ notice: Notice, of server: ShardServer, at ordinal: Int)
    func report(_ problem: ShardProblem, of shard: ShardDescription)
    func log(_ text: String, about shard: ShardDescription)
}

/// Why a replica is closed and opened again while its node runs.
package enum ReplicaReopenCause {
    case damage(String)
    /// A batch of writes no longer fits on the disk. The files are intact. Reopening applies the entries again, in batches sized for the
    /// current free space.
    case oversizedBatch
}

package enum ReopeningResult: Sendable {
    case opened
    /// A lock or a full disk prevents reopening for now.
    case postponed
    /// The node can't repair the damage. The replica stays closed, and the node's other shards keep running.
    case stopped
}

/// How a `ShardHost` reaches the groups that other event loops own.
package protocol OtherLoopsPort: AnyObject {
    func makeProxyExecutor(_ ordinal: Int) -> any CommandExecutor
    /// Runs `work` on the loop that owns the group, and `completion` on the caller's loop.
    func runOnOwningLoop(
        of ordinal: Int, _ work: @escaping @Sendable (ShardHost, @escaping (AdministrationReply) -> Void) -> Void,
        completion: @escaping (AdministrationReply) -> Void)
}
