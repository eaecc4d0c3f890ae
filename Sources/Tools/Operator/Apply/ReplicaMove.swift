package import DecreeSharding
package import DecreeStatus

/// The remaining steps that move a shard's replicas to the nodes that the cluster file names. They depend only on the nodes' status, so
/// `decree apply` can be interrupted at any time, and run again from any machine.
package struct ReplicaMove: Hashable, Sendable {
    package enum Step: Hashable, Sendable {
        /// The node has to create an empty replica, which then waits to become a member.
        case addReplica(on: String)
        case addWitness(on: String)
        /// The group no longer needs the node's replica, so its files can be deleted.
        case removeReplica(on: String)
        /// Ask the leader to change the shard's members. A leader soon forgets the request, so each round repeats it.
        case setMembers(leader: String)
        /// Nothing can be done at the moment. The text says why.
        case wait(String)
    }

    package let shard: String
    /// The nodes that should have the shard's replicas, in the cluster file's order.
    package let wanted: [String]
    /// The members to ask the leader for. They differ from `wanted` while a member changes its role.
    package let next: [String]
    private let wantedWitnesses: [String]
    private let currentWitnesses: [String]
    /// The current members, according to the leader. Empty without a leader.
    package let currentMembers: [String]
    /// How many bytes a new replica has to copy. 0 if that is unknown.
    package let byteCount: UInt64
    /// The remaining steps. Empty once the shard's replicas are on the wanted nodes.
    package let steps: [Step]

    package init(_ shard: ShardDescription, of cluster: ClusterDescription, _ status: ClusterStatus) {
        let name = shard.name
        let wanted = cluster.nodes(of: shard).compactMap { cluster.node($0)?.name }
        self.shard = name
        self.wanted = wanted
        let witnesses = shard.witnesses.compactMap { cluster.node($0)?.name }
        wantedWitnesses = witnesses
        guard let leader = status.leader(of: name), let view = status.replica(of: name, on: leader) else {
            next = wanted
            currentWitnesses = []
            currentMembers = []
            byteCount = 0
            steps = [.wait("it has no leader at the moment")]
            return
        }
        let members = view.members ?? []
        let currentMembers = members.map(\.node)
        self.currentMembers = currentMembers
        byteCount = view.fileBytes ?? 0
        currentWitnesses = members.filter(\.isWitness).map(\.node)
        let next = Self.nextMembers(after: members, wanted: wanted, witnesses: witnesses) { status.replica(of: name, on: $0) != nil }
        self.next = next
        let missing = next.filter { !currentMembers.contains($0) }
        let left = status.nodes.map(\.name).filter { !wanted.contains($0) && !currentMembers.contains($0) }
        let isStored = status.majorityHasWholeLog(view, shard: name)
        let preparations = missing.compactMap {
            Self.preparationStep($0, name, status, isWitness: witnesses.contains($0), isStored: isStored)
        }
        let isSettled =
            missing.isEmpty && currentMembers.count == next.count && members.allSatisfy(\.isVoter) && view.isConfigurationPending != true
        let change: [Step] = isSettled ? [] : [.setMembers(leader: leader)]
        let open: [Step] =
            (preparations.isEmpty ? change : preparations) + left.compactMap { Self.cleanupStep($0, name, status, isStored: isStored) }
        steps =
            open.isEmpty
            ? status.membersLackingConfiguration(view).prefix(1).map { .wait("\($0) has yet to store who the members are") } : open
    }

    /// Returns the members to request from the leader next. A replica can't switch between witness and full replica, so a member that
    /// changes its role leaves the group and returns as a new replica, one member at a time. Witnesses change first, while all full
    /// replicas stay, so that the shard keeps as many copies of its data as possible.
    private static func nextMembers(
        after members: [StatusDocument.GroupMember], wanted: [String], witnesses: [String], answers: (String) -> Bool
    ) -> [String] {
        let changing = members.filter { wanted.contains($0.node) && $0.isWitness != witnesses.contains($0.node) }
        guard let leaving = changing.first(where: \.isWitness) else { return wanted.filter { $0 != changing.first?.node } }
        let staying = members.filter { wanted.contains($0.node) || !$0.isWitness && answers($0.node) }.map(\.node)
        let added = wanted.filter { !staying.contains($0) && !witnesses.contains($0) }
        return staying.filter { $0 != leaving.node } + added
    }

    /// The step that a node needs before it can become a member. Nil if it is ready.
    private static func preparationStep(_ node: String, _ shard: String, _ status: ClusterStatus, isWitness: Bool, isStored: Bool) -> Step?
    {
        guard let answer = status.nodes.first(where: { $0.name == node }), answer.status != nil else {
            return .wait("\(node) does not answer")
        }
        guard let replica = status.replica(of: shard, on: node), replica.hasReplica else {
            return isWitness ? .addWitness(on: node) : .addReplica(on: node)
        }
        guard replica.hasKeys != isWitness else { return cleanupStep(node, shard, status, isStored: isStored) }
        // A former member's replica can't rejoin the group, so remove it. An empty replica is added afterwards.
        return replica.isDispensable == true && replica.chosenUpTo > 0 ? removalStep(from: node, isStored: isStored) : nil
    }

    /// The step that removes a leftover replica from a node that is neither a current nor a future member.
    private static func cleanupStep(_ node: String, _ shard: String, _ status: ClusterStatus, isStored: Bool) -> Step? {
        if status.replica(of: shard, on: node)?.isCheckingTable == true { return .wait("\(node) checks its table") }
        if status.replica(of: shard, on: node)?.stoppedByDamage != nil { return removalStep(from: node, isStored: isStored) }
        guard let replica = status.replica(of: shard, on: node), replica.hasReplica else { return nil }
        guard replica.isDispensable == true else { return .wait("\(node) has not heard yet that it is no longer a member") }
        return removalStep(from: node, isStored: isStored)
    }

    private static func removalStep(from node: String, isStored: Bool) -> Step {
        isStored ? .removeReplica(on: node) : .wait("\(node) keeps its replica until most members have the whole log")
    }

    /// The line that describes this move in the plan of `decree apply`.
    package var description: String {
        guard !currentMembers.isEmpty else { return "\(shard): has no leader at the moment, so its current replicas are unknown" }
        let before = currentMembers.map { currentWitnesses.contains($0) ? "\($0) (witness)" : $0 }
        let after = wanted.map { wantedWitnesses.contains($0) ? "\($0) (witness)" : $0 }
        let added = wanted.filter { after.contains($0) && !before.contains($0) }
        let removed = currentMembers.filter { before.contains($0) && !after.contains($0) }
        var parts = [before.joined(separator: ", ") + " → " + after.joined(separator: ", ")]
        if !added.isEmpty { parts.append("copies \(Self.text(byteCount)) to \(added.joined(separator: ", "))") }
        if !removed.isEmpty { parts.append("frees as much on \(removed.joined(separator: ", "))") }
        return "\(shard): " + (Set(before) == Set(after) ? "finishes an earlier move" : parts.joined(separator: "; "))
    }

    private static func text(_ byteCount: UInt64) -> String {
        byteCount == 0 ? "its data" : byteCount < 10 << 20 ? "about \(max(1, byteCount >> 10)) KiB" : "about \(byteCount >> 20) MiB"
    }
}

extension ClusterStatus {
    /// Whether a majority of the current voters has stored every slot that former members voted on. Only then can the group recover without
    /// the former members' files.
    func majorityHasWholeLog(_ leader: StatusDocument.Shard, shard: String) -> Bool {
        let voters = (leader.members ?? []).filter(\.isVoter)
        let complete = voters.filter { replica(of: shard, on: $0.node)?.hasStoredConfiguration(of: leader) == true }
        // With witnesses, require this of every full replica: a new witness lacks the older slots, so it can't pass them on.
        if voters.contains(where: \.isWitness), !voters.allSatisfy({ $0.isWitness || complete.contains($0) }) { return false }
        return complete.count > voters.count / 2
    }

    /// The running voters that have not stored the leader's configuration. After a restart or failover they would need former members.
    func membersLackingConfiguration(_ leader: StatusDocument.Shard) -> [String] {
        (leader.members ?? []).filter { member in
            // Skip a member that has lost its directory, since it receives no entries until it is replaced.
            guard let own = replica(of: leader.name, on: member.node), own.incarnation == member.incarnation, own.role != "stranger"
            else { return false }
            return member.isVoter && !own.hasStoredConfiguration(of: leader)
        }.map(\.node)
    }
}

extension StatusDocument.Shard {
    /// Whether this replica has stored the leader's configuration.
    fileprivate func hasStoredConfiguration(of leader: StatusDocument.Shard) -> Bool {
        configuration == leader.configuration && isConfigurationPending == false && isConfigurationStored != false
    }
}
