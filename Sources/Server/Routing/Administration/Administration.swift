import DecreePaxos
package import DecreeReplica
package import DecreeShardState
package import DecreeSharding

/// An operator's request to this node, usually for its replica of one shard. Shards and nodes have the names of the cluster file. "Answered
/// by" names the case of `AdministrationReply` that reports success.
package enum AdministrationRequest: Hashable, Sendable {
    /// Makes a snapshot of the table as it is now; answered by `snapshot`.
    case makeSnapshot(shard: String)
    /// Reads a chunk of a finished snapshot; answered by `bytes`, which are empty at the end.
    case readSnapshot(shard: String, slot: UInt64, offset: UInt64)
    /// Makes the node verify all rows of a snapshot in which a backup has found damage.
    case checkSnapshot(shard: String, slot: UInt64)
    /// Asks the leader up to which slot the log is chosen; answered by `count`.
    case findLogEnd(shard: String)
    /// Reads chosen entries; answered by `bytes`, which are a `LogPage`.
    case readLog(shard: String, from: UInt64)
    /// Replaces a member with its node's newest known incarnation; answered by `done` once the change is proposed.
    case replaceMember(shard: String, node: String)
    /// Declares the table of `node` to be the correct one, when the replicas' tables differ and no hash has a quorum; answered by `done`
    /// once that is in the log.
    case trustTable(shard: String, node: String)
    /// Changes which nodes have replicas of a shard; answered by `done` both while the change is in progress and after it has finished.
    case setMembers(shard: String, nodes: [String])
    /// Creates an empty replica on this node. The replica then waits until the group adds it as a member.
    case addReplica(shard: String, isWitness: Bool = false)
    /// Deletes this node's replica, if the group does not need it.
    case removeReplica(shard: String)
    /// Moves the keys of a new shard to it, from the shard that is being split. Answered by `done` once they have moved, and by `progress`
    /// until then.
    case moveKeysFromSource(shard: String)
    /// Moves all keys of a shard into its merge target. Answered by `done` once they have moved, and by `progress` until then.
    case merge(shard: String)
    /// Cancels the split that was to create this shard; answered by `done`.
    case cancelSplit(shard: String)
    /// Commits or aborts a shard's part of a transaction whose other participants are lost; answered by `done`.
    case decideTransaction(shard: String, TransactionID, commits: Bool)
    /// Copies the function libraries to a newly added shard. Answered by `done` once it has them, and by `progress` until then.
    case copyLibraries(shard: String)
    /// Sets back the time of every shard that is ahead of the wall clocks; answered by `count`, the number of those shards.
    case resetClocks
    /// A request that concerns the whole node, and no single replica.
    case node(NodeRequest)
}

/// A request of an operator that the node answers away from its event loops.
package enum NodeRequest: Hashable, Sendable {
    /// Makes the node adopt this cluster file. If that needs a restart, the node answers `done` first.
    case adoptClusterFile(text: String)
    /// The arguments of `DECREE MAP`.
    case map([String])
    /// Finds the key that divides this node's replica of the shard into halves; answered by `bytes`.
    case findMiddleKey(shard: String)
    /// Changes the cluster's users. Nil is no change, but the notice that another node has made one.
    case users(UsersRequest?)
    /// Records that a backup holds all writes that were acknowledged up to `millisecondsAgo`.
    case recordBackup(millisecondsAgo: UInt32)
    /// Makes the node restart as a cluster of its own. It answers `done` before it stops.
    case recover
    /// Asks for the report of the last `recover`; answered by `bytes`.
    case reportRecovery
}

/// A change of the cluster's users.
package enum UsersRequest: Hashable, Sendable {
    case set(name: String, rules: [String])
    /// Deletes these users; answered by `count`.
    case delete(names: [String])
    /// Discards all changes that commands have made to the users, so that the configuration files apply again.
    case reload
}

/// Carries out the operators' requests that change a running node. Each completion is called once, on the caller's thread.
package protocol NodeHost: AnyObject {
    /// Creates an empty replica on this node. `ordinal` identifies a shard or the map's group, as in `Router.group`.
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
