import DecreePaxos
package import DecreeReplica
package import DecreeShardState
package import DecreeSharding

/// A request of an operator to one shard's replica on this node. It uses the names of the cluster file.
package enum AdministrationRequest: Hashable, Sendable {
    /// Makes a snapshot of the table as it is now; answered by `snapshot`.
    case makeSnapshot(shard: String)
    /// Reads a piece of a finished snapshot; answered by `bytes`, which are empty at the end.
    case readSnapshot(shard: String, slot: UInt64, offset: UInt64)
    /// Has the node read all rows of that snapshot, in which a backup has found damage.
    case checkSnapshot(shard: String, slot: UInt64)
    /// Asks the leader up to which slot the log is chosen; answered by `count`.
    case findLogEnd(shard: String)
    /// Reads chosen entries; answered by `bytes`, which are a `LogPage`.
    case readLog(shard: String, from: UInt64)
    /// Replaces a member with its node's newest known incarnation; answered by `done` once the change is proposed.
    case replace(shard: String, node: String)
    /// Declares the table of `node` right, where tables differ and no hash has a quorum; answered by `done` once the log says so.
    case trust(shard: String, node: String)
    /// Changes which nodes have replicas of a shard; answered by `done` while the leader works on it, and once it is done.
    case setMembers(shard: String, nodes: [String])
    /// Makes an empty replica on this node. It waits until the group adds it.
    case addReplica(shard: String, isWitness: Bool = false)
    /// Deletes this node's replica, if the group does not need it.
    case removeReplica(shard: String)
    /// Moves the keys of a shard from its source. Answered by `done` once they have moved, and by `progress` until then.
    case takeKeys(shard: String)
    /// Moves all keys of a shard to its target, with the same answers.
    case merge(shard: String)
    /// Ends the split that was to make a shard; answered by `done`.
    case callOff(shard: String)
    /// Commits or aborts a shard's part of a transaction whose other participants are lost; answered by `done`.
    case decide(shard: String, TransactionID, commits: Bool)
    /// Gives a shard that was added the libraries of the others. Answered by `done` once it has them, and by `progress` until then.
    case copyLibraries(shard: String)
    /// Sets the time of every shard back that is ahead of the wall clocks; answered by `count`, of those shards.
    case resetClocks
    /// Concerns the whole node.
    case node(NodeRequest)
}

/// A request of an operator that the node answers away from its event loops.
package enum NodeRequest: Hashable, Sendable {
    /// Answered by `done` before the node starts again, if it has to.
    case takeClusterFile(text: String)
    /// The arguments of `DECREE MAP`.
    case map([String])
    /// Answered by `bytes`: the key that halves this node's replica of the shard.
    case middle(shard: String)
    /// Nil says that another node has changed them.
    case users(UsersRequest?)
    /// A backup has all writes that were acknowledged so long ago.
    case noteBackup(millisecondsAgo: UInt32)
    /// Answered by `done` before the node stops, to start again as a cluster of its own.
    case recover
    /// Answered by `bytes`: what that has found.
    case reportRecovery
}

/// A change of the cluster's users.
package enum UsersRequest: Hashable, Sendable {
    case set(name: String, rules: [String])
    /// Answered by `count`.
    case delete(names: [String])
    /// Takes all changes back, so that the files hold.
    case reload
}

/// What an operator can change of a node while it runs. Each completion is called once, on the caller's thread.
package protocol NodeHost: AnyObject {
    /// `ordinal` is that of `Router.group`.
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
        case .replace(let shard, let name): withNodes([name], completion) { administer(shard, .replace($0[0]), completion) }
        case .trust(let shard, let name): withNodes([name], completion) { administer(shard, .trust($0[0]), completion) }
        case .setMembers(let shard, let names): withNodes(names, completion) { administer(shard, .setMembers($0), completion) }
        case .decide(let shard, let id, let commits): administer(shard, .decide(id, commits: commits), completion)
        case .resetClocks: resetClocks(completion: completion)
        case .takeKeys(let shard): askSource(of: shard, completion) { .giveKeys(.split(to: $0.rawValue)) }
        case .callOff(let shard): askSource(of: shard, completion) { .callOff(split: $0) }
        case .merge(let shard):
            withOrdinal(of: shard, completion) { ordinal in
                guard let target = group(ordinal).target else {
                    return completion(.error("the cluster file does not say into which shard \(shard) is merged: write into: NAME"))
                }
                administer(ordinal, shard, .giveKeys(.mergeInto(target.rawValue)), completion)
            }
        case .copyLibraries(let shard):
            withOrdinal(of: shard, completion) { ordinal in
                let origin: Int? = cluster.history.origins.first.flatMap { cluster.ordinal(owning: cluster.history.firstKey(of: $0)) }
                guard let origin, group(ordinal).isAdded else { return completion(.error("\(shard) does not stand under added:")) }
                LibraryCopy(from: executor(ofGroup: origin), to: executor(ofGroup: ordinal)).step(completion: completion)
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

    private func askSource(of shard: String, _ completion: @escaping (AdministrationReply) -> Void, _ task: (ShardID) -> ShardTask) {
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

    /// Passes the nodes to `body`, ascending and each once.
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
