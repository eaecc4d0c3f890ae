import DecreePaxos
package import DecreeReplica
package import DecreeShardState
package import DecreeSharding

/// An operator's request to this node, usually for its replica of one shard. Shards and nodes are given by their names in the cluster file.
/// Each case's comment says which `AdministrationReply` reports success.
package enum AdministrationRequest: Hashable, Sendable {
    /// Makes a snapshot of the replica's present data. The reply is `.snapshot`.
    case makeSnapshot(shard: String)
    /// Reads a chunk of a finished snapshot. The reply is `.encodedResult`, which is empty past the snapshot's end.
    case readSnapshot(shard: String, slot: UInt64, offset: UInt64)
    /// Makes the node verify all rows of a snapshot, after the backup tool has found damage in it.
    case checkSnapshot(shard: String, slot: UInt64)
    /// Asks the leader up to which slot the log is chosen. The reply is `.integerResult`, with that slot.
    case findLogEnd(shard: String)
    /// Reads chosen log entries, starting at slot `from`. The reply is `.encodedResult`, with an encoded `LogPage`.
    case readLog(shard: String, from: UInt64)
    /// Replaces the group's member on `node` with the replica that the node has now, for example after it has lost its disk. The reply is
    /// `.done` once the change is proposed.
    case replaceMember(shard: String, node: String)
    /// Declares the data of the replica on `node` to be correct, when the replicas have diverged and no majority agrees on a checksum. The
    /// reply is `.done` once that decision is in the log.
    case trustTable(shard: String, node: String)
    /// Changes which nodes have replicas of a shard. The reply is `.done` even while the change is still in progress.
    case setMembers(shard: String, nodes: [String])
    /// Creates an empty replica on this node. The replica then waits until the group adds it as a member.
    case addReplica(shard: String, isWitness: Bool = false)
    /// Deletes this node's replica, if the group does not need it.
    case removeReplica(shard: String)
    /// Moves a new shard's keys into it, from the shard that is being split. The reply is `.done` once they have moved, and `.progressText`
    /// until then.
    case moveKeysFromSource(shard: String)
    /// Moves all keys of a shard into the shard that the cluster file names as its merge target. The reply is `.done` once they have moved,
    /// and `.progressText` until then.
    case merge(shard: String)
    /// Cancels the split that was to create this shard. The reply is `.done`.
    case cancelSplit(shard: String)
    /// Commits or aborts a shard's part of a two-phase commit whose other participants are lost for good. The reply is `.done`.
    case decideTransaction(shard: String, TransactionID, commits: Bool)
    /// Copies the function libraries to a newly added shard. The reply is `.done` once it has them, and `.progressText` until then.
    case copyLibraries(shard: String)
    /// Sets each shard's clock, against which its keys expire, back to the wall-clock time if it has run ahead. The reply is
    /// `.integerResult`, with the number of shards that were set back.
    case resetClocks
    /// A request that concerns the whole node, and no single replica.
    case node(NodeRequest)
}

/// An operator's request that concerns the whole node. It is handled outside the node's event loops.
package enum NodeRequest: Hashable, Sendable {
    /// Makes the node switch to this cluster file. If that needs a restart, the node replies `.done` before it restarts.
    case adoptClusterFile(text: String)
    /// Runs `DECREE MAP`, which shows or changes the cluster's agreed list of nodes and shards, with these arguments.
    case map([String])
    /// Finds the key that divides this node's replica of the shard into halves. The reply is `.encodedResult`, with that key.
    case findMiddleKey(shard: String)
    /// Changes the cluster's ACL users. Nil changes nothing, but tells this node that another node has changed them.
    case users(UsersRequest?)
    /// Records that a backup contains every write that was acknowledged at least `millisecondsAgo` before now.
    case recordBackup(millisecondsAgo: UInt32)
    /// For disaster recovery, makes the node restart as a cluster of only itself. It replies `.done` before it stops.
    case recover
    /// Asks which data may be missing after the node's last restart as a single-node cluster. The reply is `.encodedResult`, with the
    /// report.
    case reportRecovery
}

/// A change of the cluster's ACL users.
package enum UsersRequest: Hashable, Sendable {
    case set(name: String, rules: [String])
    /// Deletes these users. The reply is `.integerResult`, with the number deleted.
    case delete(names: [String])
    /// Discards all changes that commands have made to the users, so that the configuration files apply again.
    case reload
}

/// Carries out the operators' requests that change a running node. Each completion is called once, on the caller's thread.
package protocol NodeHost: AnyObject {
    /// Creates an empty replica on this node. `ordinal` is the shard's index in the cluster map. One past the last shard means the Paxos
    /// group that stores the map itself.
    func addReplica(ofShard ordinal: Int, isWitness: Bool, completion: @escaping (AdministrationReply) -> Void)
    func removeReplica(ofShard ordinal: Int, completion: @escaping (AdministrationReply) -> Void)
    func removeReplica(ofRemoved shard: ShardDescription, completion: @escaping (AdministrationReply) -> Void)
    func perform(_ request: NodeRequest, completion: @escaping (AdministrationReply) -> Void)
}

extension Router {
    package func clientAddress(ofNode name: String) -> Address? { cluster.node(named: name)?.client }

    package func administer(_ request: AdministrationRequest, completion: @escaping (AdministrationReply) -> Void) {
        switch request {
        case .makeSnapshot(let shard): administer(shard, .makeSnapshot, completion)
        case .checkSnapshot(let shard, let slot): administer(shard, .checkSnapshot(slot: Slot(slot)), completion)
        case .readSnapshot(let shard, let slot, let offset): administer(shard, .readSnapshot(slot: Slot(slot), offset: offset), completion)
        case .findLogEnd(let shard): administer(shard, .findLogEnd, completion)
        case .readLog(let shard, let slot): administer(shard, .readLog(from: Slot(slot)), completion)
        case .replaceMember(let shard, let name): withNodes([name], completion) { administer(shard, .replace($0[0]), completion) }
        case .trustTable(let shard, let name): withNodes([name], completion) { administer(shard, .trustTable($0[0]), completion) }
        case .setMembers(let shard, let names): withNodes(names, completion) { administer(shard, .setMembers($0), completion) }
        case .decideTransaction(let shard, let id, let commits): administer(shard, .decideTransaction(id, commits: commits), completion)
        case .resetClocks: resetClocks(completion: completion)
        case .moveKeysFromSource(let shard): administerSource(of: shard, completion) { .startKeyMove(.split(to: $0.rawValue)) }
        case .cancelSplit(let shard): administerSource(of: shard, completion) { .cancelSplit(split: $0) }
        case .merge(let shard):
            withOrdinal(of: shard, completion) { ordinal in
                guard let target = group(ordinal).target else {
                    return completion(.error("the cluster file does not say into which shard \(shard) is merged: write into: NAME"))
                }
                administer(ordinal, shard, .startKeyMove(.mergeInto(target.rawValue)), completion)
            }
        case .copyLibraries(let shard):
            withOrdinal(of: shard, completion) { ordinal in
                let origin: Int? = cluster.history.origins.first.flatMap { cluster.ordinal(owning: cluster.history.firstKey(of: $0)) }
                guard let origin, group(ordinal).isAdded else { return completion(.error("\(shard) does not stand under added:")) }
                LibraryCopy(from: executor(ofGroup: origin), to: executor(ofGroup: ordinal)).removeOneDifference(completion: completion)
            }
        case .addReplica(let shard, let isWitness):
            withOrdinal(of: shard, completion) { host?.addReplica(ofShard: $0, isWitness: isWitness, completion: completion) }
        case .node(let request): host?.perform(request, completion: completion)
        case .removeReplica(let shard):
            if let removed = cluster.removedShards.first(where: { $0.name == shard }) {
                host?.removeReplica(ofRemoved: removed, completion: completion)
            } else {
                withOrdinal(of: shard, completion) { host?.removeReplica(ofShard: $0, completion: completion) }
            }
        }
    }

    private func administerSource(of shard: String, _ completion: @escaping (AdministrationReply) -> Void, _ task: (ShardID) -> ShardTask) {
        withOrdinal(of: shard, completion) { ordinal in
            guard let source = cluster.shards.firstIndex(where: { $0.id == group(ordinal).source }) else {
                let isRemoved: Bool = cluster.removedShards.contains { $0.id == group(ordinal).source }
                return completion(
                    .error(
                        isRemoved
                            ? "\(shard) has its keys already"
                            : "the cluster file does not say from which shard \(shard) gets its keys: write from: NAME"))
            }
            administer(source, cluster.shards[source].name, task(group(ordinal).id), completion)
        }
    }

    /// Looks up the named nodes, and passes their ids to `body`, sorted and without duplicates. An unknown name goes to `completion` as an
    /// error.
    private func withNodes(_ names: [String], _ completion: (AdministrationReply) -> Void, _ body: ([NodeID]) -> Void) {
        let nodes = names.compactMap { cluster.node(named: $0)?.id }
        guard nodes.count == names.count else {
            return completion(.error("there is no node of that name: the nodes are \(cluster.nodes.map(\.name).joined(separator: ", "))"))
        }
        body(Set(nodes).sorted())
    }

    private func withOrdinal(of name: String, _ completion: (AdministrationReply) -> Void, _ body: (Int) -> Void) {
        guard let ordinal = ordinal(ofGroup: name) else {
            let names = cluster.shards.prefix(16).map(\.name).joined(separator: ", ")
            return completion(.error("there is no shard of that name: the shards are \(names)"))
        }
        body(ordinal)
    }

    private func administer(_ name: String, _ task: ShardTask, _ completion: @escaping (AdministrationReply) -> Void) {
        withOrdinal(of: name, completion) { administer($0, name, task, completion) }
    }

    private func administer(_ ordinal: Int, _ name: String, _ task: ShardTask, _ completion: @escaping (AdministrationReply) -> Void) {
        executor(ofGroup: ordinal).administer(task) { [cluster] reply in
            guard case .notLeader(let leader) = reply else { return completion(reply) }
            let leaderName = leader.flatMap { cluster.node($0)?.name }
            completion(
                .refused("NOTLEADER " + (leaderName.map { "\(name) is led by \($0): ask there" } ?? "\(name) has no leader; try again")))
        }
    }
}
