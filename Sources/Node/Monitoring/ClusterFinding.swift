/// A condition of the cluster that an operator should know about, with advice.
package struct ClusterFinding: Codable, Hashable, Sendable {
    /// Ascending: the worst is the last.
    package enum Weight: String, Codable, Hashable, Sendable, CaseIterable {
        /// The condition resolves by itself.
        case passing
        /// The cluster serves, but needs an operator's action.
        case warning
        /// Some commands fail or wait.
        case failure
    }

    package var weight: Weight
    package var text: String
    package var advice: String
}

extension [ClusterFinding] {
    var worstFirst: [ClusterFinding] { ClusterFinding.Weight.allCases.reversed().flatMap { weight in filter { $0.weight == weight } } }
}

extension ClusterFinding {
    /// A second is long, also between continents.
    private static let slowMilliseconds = 1000.0

    /// Nil if commands are fast enough. `traffic` is by the datacenter's name.
    static func slowness(_ traffic: [(datacenter: String, rate: NodeTraffic.Rate)]) -> ClusterFinding? {
        let slow = traffic.filter { ($0.rate.p99Milliseconds ?? 0) >= slowMilliseconds }
        guard !slow.isEmpty else { return nil }
        return ClusterFinding(
            weight: .warning, text: "Some commands take a second or longer in \(slow.map(\.datacenter).joined(separator: ", ")).",
            advice: "SLOWLOG GET shows which. The nodes' logs say whether leaders change or a disk is slow; the load may be too high.")
    }
}

extension ClusterStatus {
    /// The most severe finding comes first. `downSince` has the time at which each unreachable node stopped answering.
    package func findings(downSince: [String: String]) -> [ClusterFinding] {
        let all = shardNames.enumerated().flatMap { row($0).findingsOfShard($1) } + nodes.flatMap { findings(of: $0, downSince) }
        return (all + findingsOfChanges + findingsOfTransactions).worstFirst
    }

    /// One for each shard whose leader has transactions that wait for their decisions.
    package var findingsOfTransactions: [ClusterFinding] {
        let leaders: [StatusDocument.Shard] = nodes.flatMap { $0.status?.shards.filter { $0.role == "leader" } ?? [] }
        return leaders.compactMap { shard in
            guard let all = shard.undecided, let oldest = all.first, oldest.ageSeconds >= 2 else { return nil }
            let awaited: Set<String> = Set(all.flatMap { $0.waitingFor.isEmpty ? $0.participants : $0.waitingFor }).subtracting([shard.name]
            )
            let (names, count): (String, Int) = (awaited.sorted().joined(separator: ", "), shard.undecidedCount ?? all.count)
            let keys: String = all.flatMap(\.keys).prefix(8).joined(separator: ", ")
            return ClusterFinding(
                weight: .failure,
                text:
                    "\(shard.name): \(count == 1 ? "a transaction waits" : "\(count) transactions wait") for \(names), for \(oldest.ageSeconds) s, with locks on \(keys).",
                advice: "Bring \(names) back. If it is lost for good, send DECREE DECIDE \(shard.name) \(oldest.id) COMMIT, or ABORT: "
                    + "see \"A transaction that waits\" in docs/running.md.")
        }
    }

    // MARK: - Nodes

    private func findings(of node: Answer, _ downSince: [String: String]) -> [ClusterFinding] {
        let name = "\(node.datacenter) (\(node.name))"
        guard let status = node.status else {
            let reason = node.error ?? "no answer"
            guard let since = downSince[node.name] else {
                return [
                    .init(
                        weight: .warning, text: "\(name) runs, but its page can't be read from here: \(reason).",
                        advice: "Give each node http: HOST:PORT in the cluster file, and let the nodes reach these ports.")
                ]
            }
            return [
                .init(
                    weight: .warning, text: "\(name) does not answer since \(since): \(reason).",
                    advice: "Start it again if it is down. If it runs, look at the network between the datacenters.")
            ]
        }
        var findings: [ClusterFinding] = []
        if status.shards.contains(where: { $0.hasRoom == false }) {
            findings.append(
                .init(
                    weight: .warning, text: "The disk of \(name) has less room than its reserve.",
                    advice: "Make room there. Deletes are still accepted; writes go on by themselves once there is room."))
        }
        for peer in status.peers where nodes.contains(where: { $0.name == peer.node && $0.status != nil }) {
            let way = text(peer)
            guard way.contains(", no ") || peer.path == "down" else { continue }
            findings.append(
                .init(
                    weight: .warning, text: "Not everything passes between \(name) and its peer: \(way).",
                    advice: "Open the peer port between them, for UDP and TCP, in both directions."))
        }
        return findings + status.shards.compactMap { finding(of: $0, name, node) }
    }

    private func finding(of shard: StatusDocument.Shard, _ name: String, _ node: Answer) -> ClusterFinding? {
        if let text = shard.olderCopy {
            return .init(weight: .warning, text: "\(name), \(shard.name): this replica does not vote.", advice: "What to do: \(text).")
        }
        if shard.role == "stranger", !isMember(node.name, shard.name) {
            return .init(
                weight: .warning, text: "\(name) has a replica of \(shard.name) that the group does without.",
                advice: "Run decree apply: it gives the replica a place if the cluster file says so, and removes it otherwise.")
        }
        if shard.role == "stranger" {
            return .init(
                weight: .warning, text: "\(name) has lost its replica of \(shard.name), which does not vote any more.",
                advice: "Run decree replace --endpoint \(node.client) --node \(node.name).")
        }
        guard shard.fetching != nil else { return nil }
        return .init(
            weight: .passing, text: "\(name), \(shard.name): \(cell(node, shard.name)[0]).",
            advice: "Nothing: it takes part once it has caught up.")
    }

    // MARK: - Shards

    private func findingsOfShard(_ name: String) -> [ClusterFinding] {
        let replicas = nodes.compactMap { node in node.status?.shards.first { $0.name == name && $0.hasReplica } }
        var findings: [ClusterFinding] = []
        if let waiting = replicas.first(where: { $0.role == "unborn" }), !replicas.contains(where: { $0.role == "leader" }) {
            findings.append(
                .init(
                    weight: .failure, text: "\(name) does not serve yet: it waits for \(waiting.waitingFor.joined(separator: ", ")).",
                    advice: "Start all nodes: a new cluster begins once they have reached each other."))
        } else if !replicas.contains(where: { $0.role == "leader" }), !isLedElsewhere(replicas) {
            let voters = replicas.map(\.voters).max { $0.count < $1.count } ?? []
            findings.append(
                .init(
                    weight: .failure, text: "\(name) has no leader: its commands wait.",
                    advice: "More than half of its nodes (\(voters.joined(separator: ", "))) have to run and to reach each other."))
        }
        if let leader = replicas.first(where: { $0.role == "leader" }), leader.hasRoom == false {
            findings.append(
                .init(
                    weight: .failure, text: "\(name) refuses writes: the disk of its leader has no room, and no other node can take over.",
                    advice: "Make room on the disks of its nodes."))
        }
        if let dispute = dispute(in: name) {
            let names = dispute.tables.map(\.node).joined(separator: " and ")
            findings.append(
                .init(
                    weight: .warning, text: "\(name): the tables of \(names) differ, and no majority has the same.",
                    advice: "Start the other nodes, or run decree trust --node with the name of the node whose table is right."))
        }
        return findings
    }

    /// Whether replicas that answer follow a leader that does not answer here.
    private func isLedElsewhere(_ replicas: [StatusDocument.Shard]) -> Bool {
        replicas.contains { shard in nodes.contains { $0.name == shard.leader && $0.status == nil } }
    }
}
