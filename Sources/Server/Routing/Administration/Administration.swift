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
    case verifySnapshot(shard: String, slot: UInt64)
    /// Asks the leader up to which slot the log is chosen. The reply is `.integerResult`, with that slot.
    case findLastChosenSlot(shard: String)
    /// Reads chosen log entries, starting at slot `from`. The reply is `.encodedResult`, with an encoded `LogPage`.
    case readLog(shard: String, from: UInt64)
    /// Replaces the group's member on `node` with the replica that the node has now, for example after it has lost its disk. The reply is
    /// `.done` once the change is proposed.
    case replaceMember(shard: String, node: String)
    /// Declares the data of the replica on `node` to be correct, when the replicas have diverged and no majority agrees on a checksum. The
    /// reply is `.done` once that decision is in the log.
    case declareTableAuthoritative(shard: String, node: String)
    /// Changes which nodes have replicas of a shard. The reply is `.done` even while the change is still in progress.
    case setMembers(shard: String, nodes: [String])
    /// Creates an empty replica on this node. The replica then waits until the group adds it as a member.
    case addReplica(shard: String, isWitness: Bool = false)
    /// Deletes this node's replica, if the group does not need it.
    case removeReplica(shard: String)
    /// Moves a new shard's keys into it, from the shard that is being split. The reply is `.done` once they have moved, and `.progressText`
    /// until then.
    case moveKeysIntoNewShard(shard: String)
    /// Moves all keys of a shard into the shard that the cluster file names as its merge target. The reply is `.done` once they have moved,
    /// and `.progressText` until then.
    case mergeShardIntoTarget(shard: String)
    /// Cancels the split that was to create this shard. The reply is `.done`.
    case cancelSplit(shard: String)
    /// Commits or aborts a shard's part of a two-phase commit whose other participants are lost for good. The reply is `.done`.
    case forceTransactionDecision(shard: String, TransactionID, commits: Bool)
    /// Copies the function libraries to a newly added shard. The reply is `.done` once it has them, and `.progressText` until then.
    case copyFunctionLibraries(shard: String)
    /// Sets each shard's clock, against which its keys expire, back to the wall-clock time if it has run ahead. The reply is
    /// `.integerResult`, with the number of shards that were set back.
    case resetShardClocks
    /// A request that concerns the whole node, and no single replica.
    case nodeWide(NodeAdminRequest)
}

/// An operator's request that concerns the whole node. It is handled outside the node's event loops.
package enum NodeAdminRequest: Hashable, Sendable {
    /// Makes the node switch to this cluster file. If that needs a restart, the node replies `.done` before it restarts.
    case adoptClusterFile(text: String)
    /// Runs `DECREE MAP`, which shows or changes the cluster's agreed list of nodes and shards, with these arguments.
    case clusterMapCommand([String])
    /// Finds the key that divides this node's replica of the shard into halves. The reply is `.encodedResult`, with that key.
    case findMedianKey(shard: String)
    /// Changes the cluster's ACL users. A nil request changes nothing: it tells this node that another node has changed the users.
    case changeUsers(ACLUserChangeRequest?)
    /// Records that a backup contains every write that was acknowledged at least `millisecondsAgo` before now.
    case recordBackupRecoveryPoint(millisecondsAgo: UInt32)
    /// For disaster recovery, makes the node restart as a cluster of only itself. It replies `.done` before it stops.
    case restartAsSingleNodeCluster
    /// Asks which data may be missing after the node's last restart as a single-node cluster. The reply is `.encodedResult`, with the
    /// report.
    case readRecoveryReport
}

package enum ACLUserChangeRequest: Hashable, Sendable {
    case set(name: String, rules: [String])
    /// Deletes these users. The reply is `.integerResult`, with the number deleted.
    case delete(names: [String])
    /// Discards all changes that commands have made to the users, so that the configuration files apply again.
    case reloadFromFiles
}

/// Carries out the operators' requests that change a running node. Each completion is called once, on the caller's thread.
package protocol NodeAdministrator: AnyObject {
    /// Creates an empty replica on this node. `ordinal` is the shard's index in the cluster map. An `ordinal` equal to the number of shards
    /// selects the Paxos group that stores the map itself.
    func addReplica(ofShard ordinal: Int, isWitness: Bool, completion: @escaping (AdministrationReply) -> Void)
    func removeReplica(ofShard ordinal: Int, completion: @escaping (AdministrationReply) -> Void)
    func removeReplica(ofRemovedShard shard: ShardDescription, completion: @escaping (AdministrationReply) -> Void)
    func perform(_ request: NodeAdminRequest, completion: @escaping (AdministrationReply) -> Void)
}

extension Router {
    package func clientAddress(ofNode name: String) -> Address? { cluster.node(named: name)?.client }

    package func administer(_ request: AdministrationRequest, completion: @escaping (AdministrationReply) -> Void) {
        switch request {
        case .makeSnapshot(let shard): administerShard(shard, .makeSnapshot, completion)
        case .verifySnapshot(let shard, let slot): administerShard(shard, .checkSnapshotForDamage(slot: Slot(slot)), completion)
        case .readSnapshot(let shard, let slot, let offset):
            administerShard(shard, .readSnapshot(slot: Slot(slot), offset: offset), completion)
        case .findLastChosenSlot(let shard): administerShard(shard, .findLogEnd, completion)
        case .readLog(let shard, let slot): administerShard(shard, .readLog(from: Slot(slot)), completion)
        case .replaceMember(let shard, let name):
            resolveNodeNames([name], completion) { administerShard(shard, .replaceMember($0[0]), completion) }
        case .declareTableAuthoritative(let shard, let name):
            resolveNodeNames([name], completion) { administerShard(shard, .trustTableOfNode($0[0]), completion) }
        case .setMembers(let shard, let names): resolveNodeNames(names, completion) { administerShard(shard, .setMembers($0), completion) }
        case .forceTransactionDecision(let shard, let id, let commits):
            administerShard(shard, .decideTransaction(id, commits: commits), completion)
        case .resetShardClocks: resetShardClocks(completion: completion)
        case .moveKeysIntoNewShard(let shard):
            administerSplitSourceShard(of: shard, completion) { .startKeyMove(.split(to: $0.rawValue)) }
        case .cancelSplit(let shard): administerSplitSourceShard(of: shard, completion) { .cancelSplit(split: $0) }
        case .mergeShardIntoTarget(let shard):
            resolveShardOrdinal(of: shard, completion) { ordinal in
                guard let target = paxosGroupDescription(ordinal).target else {
                    return completion(.error("the cluster file does not say into which shard \(shard) is merged: write into: NAME"))
                }
                administerShard(ordinal, shard, .startKeyMove(.mergeInto(target.rawValue)), completion)
            }
        case .copyFunctionLibraries(let shard):
            resolveShardOrdinal(of: shard, completion) { ordinal in
                let origin = cluster.history.initialShards.first.flatMap { cluster.ordinal(owning: cluster.history.firstKey(of: $0)) }
                guard let origin, paxosGroupDescription(ordinal).isAdded else {
                    return completion(.error("\(shard) does not stand under added:"))
                }
                FunctionLibraryCopier(from: executor(ofGroup: origin), to: executor(ofGroup: ordinal)).syncNextLibrary(
                    completion: completion)
            }
        case .addReplica(let shard, let isWitness):
            resolveShardOrdinal(of: shard, completion) {
                nodeAdministrator?.addReplica(ofShard: $0, isWitness: isWitness, completion: completion)
            }
        case .nodeWide(let request): nodeAdministrator?.perform(request, completion: completion)
        case .removeReplica(let shard):
            if let removed = cluster.removedShards.first(where: { $0.name == shard }) {
                nodeAdministrator?.removeReplica(ofRemovedShard: removed, completion: completion)
            } else {
                resolveShardOrdinal(of: shard, completion) { nodeAdministrator?.removeReplica(ofShard: $0, completion: completion) }
            }
        }
    }

    private func administerSplitSourceShard(
        of shard: String, _ completion: @escaping (AdministrationReply) -> Void, _ task: (ShardID) -> ShardOperatorTask
    ) {
        resolveShardOrdinal(of: shard, completion) { ordinal in
            guard let source = cluster.shards.firstIndex(where: { $0.id == paxosGroupDescription(ordinal).source }) else {
                let isRemoved = cluster.removedShards.contains { $0.id == paxosGroupDescription(ordinal).source }
                return completion(
                    .error(
                        isRemoved
                            ? "\(shard) has its keys already"
                            : "the cluster file does not say from which shard \(shard) gets its keys: write from: NAME"))
            }
            administerShard(source, cluster.shards[source].name, task(paxosGroupDescription(ordinal).id), completion)
        }
    }

    /// Looks up the named nodes, and passes their ids to `body`, sorted and without duplicates. An unknown name goes to `completion` as an
    /// error.
    private func resolveNodeNames(_ names: [String], _ completion: (AdministrationReply) -> Void, _ body: ([NodeID]) -> Void) {
        let nodes = names.compactMap { cluster.node(named: $0)?.id }
        guard nodes.count == names.count else {
            return completion(.error("there is no node of that name: the nodes are \(cluster.nodes.map(\.name).joined(separator: ", "))"))
        }
        body(Set(nodes).sorted())
    }

    private func resolveShardOrdinal(of name: String, _ completion: (AdministrationReply) -> Void, _ body: (Int) -> Void) {
        guard let ordinal = ordinal(ofGroup: name) else {
            let names = cluster.shards.prefix(16).map(\.name).joined(separator: ", ")
            return completion(.error("there is no shard of that name: the shards are \(names)"))
        }
        body(ordinal)
    }

    private func administerShard(_ name: String, _ task: ShardOperatorTask, _ completion: @escaping (AdministrationReply) -> Void) {
        resolveShardOrdinal(of: name, completion) { administerShard($0, name, task, completion) }
    }

    private func administerShard(
        _ ordinal: Int, _ name: String, _ task: ShardOperatorTask, _ completion: @escaping (AdministrationReply) -> Void
    ) {
        executor(ofGroup: ordinal).administer(task) { [cluster] reply in
            guard case .notLeader(let leader) = reply else { return completion(reply) }
            let leaderName = leader.flatMap { cluster.node($0)?.name }
            completion(
                .refused("NOTLEADER " + (leaderName.map { "\(name) is led by \($0): ask there" } ?? "\(name) has no leader; try again")))
        }
    }
}
