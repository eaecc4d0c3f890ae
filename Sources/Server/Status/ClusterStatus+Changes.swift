import DecreeClusterFile
import DecreeReplica

extension ClusterStatus {
    /// The status with the map as one more shard, for code that treats all groups alike. A map that is not bootstrapped yet is left out.
    package var includingMapAsShard: ClusterStatus {
        guard nodes.contains(where: { $0.status?.map?.replica?.configuration ?? 0 > 0 }) else { return self }
        var status = self
        for index in nodes.indices {
            if let replica = nodes[index].status?.map?.replica { status.nodes[index].status?.shards.append(replica) }
        }
        return status
    }

    /// The newest map that any node reports. Of two with the same epoch, the one whose `decree apply` has finished counts as newer.
    package var newestMap: StatusDocument.Map? {
        nodes.compactMap { $0.status?.map }.max { ($0.epoch, $0.change == nil ? 1 : 0) < ($1.epoch, $1.change == nil ? 1 : 0) }
    }

    package var mapVoters: [String] {
        nodes.compactMap { $0.status?.map?.replica }.max { $0.configuration < $1.configuration }?.voters ?? []
    }

    /// Findings about the cluster map and the changes in progress. If `hasMajorities` is false, problems of the map's group are left out,
    /// since they have the same cause as the shards' lost majorities.
    func mapChangeFindings(hasMajorities: Bool) -> [ClusterFinding] {
        guard let map = newestMap else { return [] }
        var remainingSteps = shardsOfNewestMap.indices.flatMap { row($0).remainingSteps }
        if remainingSteps.count > Self.stepsShownMax {
            remainingSteps[Self.stepsShownMax...] = ["\(remainingSteps.count - Self.stepsShownMax) more"]
        }
        var findings = hasMajorities ? nodes.compactMap { finding(of: $0, newestEpoch: map.epoch) } : []
        if map.isRecovered == true, nodes.count == 1 {
            findings.append(
                ClusterFinding(
                    weight: .warning, text: "Since the recovery, \(nodes[0].name) has the only copy of each shard.",
                    advice:
                        "Start the other nodes with empty directories, and run decree apply. To stay with one node, apply the file of DECREE CONFIG."
                ))
        }
        let parts = [
            map.change.map { "A change is in progress: \($0)." },
            remainingSteps.isEmpty ? nil : "Still to do: \(remainingSteps.joined(separator: "; ")).",
        ].compactMap(\.self)
        if !parts.isEmpty {
            findings.append(.init(weight: .passing, text: parts.joined(separator: " "), advice: "Run decree apply, unless it is running."))
        }
        let voting = nodes.filter { ["leader", "follower"].contains($0.status?.map?.replica?.role) }
        if hasMajorities, !mapVoters.isEmpty, voting.allSatisfy({ $0.status?.map?.replica?.leader == nil }) {
            findings.append(
                .init(
                    weight: .warning, text: "Nobody leads the map, so decree apply has to wait.",
                    advice: "More than half of its nodes (\(mapVoters.joined(separator: ", "))) have to run and to reach each other."))
        }
        return findings
    }

    /// The advice for a node that lost replicas. It depends on the other nodes' `replace` setting, since the leaders do the replacing.
    func replacementAdvice(for node: Answer) -> String {
        let command = "decree replace --endpoint \(node.via ?? node.client) --node \(node.name)"
        let others = nodes.filter { $0.name != node.name }.compactMap(\.status)
        // Automatic replacement covers only empty replicas. A replica with data needs the command.
        let replicas = (node.status?.shards ?? []) + [node.status?.map?.replica].compactMap(\.self)
        let hasData = replicas.contains { $0.role == ShardReport.Role.notMember.rawValue && $0.chosenUpTo > 0 }
        guard !hasData, !others.isEmpty, others.allSatisfy({ $0.replacesAutomatically == true }) else { return "Run \(command)." }
        return "The cluster replaces it by itself. If this lasts, run \(command)."
    }

    private static let stepsShownMax = 8

    private func finding(of node: Answer, newestEpoch: Int) -> ClusterFinding? {
        guard let map = node.status?.map else { return nil }
        if let difference = map.difference {
            return .init(weight: .warning, text: "\(node.name) does not run as the map says.", advice: "The reason: \(difference).")
        }
        let leader = nodes.compactMap { $0.status?.map?.replica }.first { $0.role == "leader" }
        let isNew = map.replica.flatMap { leader?.hasLostMember(on: node.name, to: $0) } ?? false
        if isNew || map.replica?.role == ShardReport.Role.notMember.rawValue, mapVoters.contains(node.name) {
            return .init(
                weight: .warning, text: "\(node.name) has lost its replica of the map.",
                advice: replacementAdvice(for: node))
        }
        guard max(map.epoch, ClusterMap.firstEpoch) < newestEpoch else { return nil }
        return .init(weight: .passing, text: "\(node.name) is at epoch \(map.epoch) of the map.", advice: "It follows by itself.")
    }

    /// Describes the key moves and replica moves that one shard has yet to finish. This status must come from `row`.
    private var remainingSteps: [String] {
        guard let name = shardNames.first, let leader = leader(of: name), let view = replica(of: name, on: leader) else { return [] }
        var remainingSteps = (view.keyMoves ?? []).filter { !$0.isOver }.map {
            ($0.isMerge == true ? "\(name) is merged into \($0.shard)" : "\($0.shard) gets its keys from \(name)")
                + ", \($0.copiedCount) copied"
        }
        if let wanted = view.nodes, let members = view.members, Set(wanted) != Set(members.filter(\.isVoter).map(\.node)) {
            remainingSteps.append("\(name) moves from \(view.voters.joined(separator: ", ")) to \(wanted.joined(separator: ", "))")
        }
        return remainingSteps
    }
}
