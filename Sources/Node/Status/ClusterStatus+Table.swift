import Sharding

/// The status as a table, with a row for each shard, a column for each datacenter, and a star at each leader.
extension ClusterStatus {
    package func table() -> String {
        var table = TextTable()
        table.append(
            [["cluster \(cluster)", ""]]
                + nodes.map { [$0.datacenter, "\($0.name) \($0.client)", $0.status.map { "decree \($0.version)" } ?? ""] })
        for shard in shardNames {
            table.append([[shard, "keys: \(keys(of: shard))", "level \(level(of: shard))", ""]] + nodes.map { cell($0, shard) })
        }
        table.append([["peers"]] + nodes.map(peers))
        let silent = nodes.compactMap { node in node.error.map { "\(node.datacenter) (\(node.name)) does not answer: \($0)" } }
        let lines = [mapLine, upgrade].compactMap(\.self) + findingsOfChanges.map { "\($0.text) \($0.advice)" }
        return table.text() + (lines + withMap.disputes + silent + withMap.olderCopies).map { PrintableText.line($0) + "\n" }.joined()
    }

    /// One line for each replica whose directory is an older copy, with what to do.
    private var olderCopies: [String] {
        nodes.flatMap { node in
            (node.status?.shards ?? []).compactMap { shard in shard.olderCopy.map { "\(node.name), \(shard.name): \($0)" } }
        }
    }

    private var disputes: [String] {
        shardNames.compactMap { shard in
            guard let dispute = dispute(in: shard) else { return nil }
            let names = dispute.tables.map(\.node).joined(separator: " and ")
            return "\(shard): the tables of \(names) differ, and no majority has the same: run decree trust --node with the right one"
        }
    }

    func dispute(in shard: String) -> StatusDocument.Dispute? {
        nodes.lazy.compactMap { $0.status?.shards.first { $0.name == shard }?.dispute }.first
    }

    /// The shard's feature level, as its replicas report it. Release 0.1.0 reports none, and knows only level 1.
    private func level(of shard: String) -> UInt16 {
        nodes.compactMap { $0.status?.shards.first { $0.name == shard }?.featureLevel }.max() ?? 1
    }

    /// What an upgrade still waits for; nil if none is under way.
    private var upgrade: String? {
        let answers = nodes.compactMap(\.status)
        guard let newest = answers.max(by: { $0.supportedLevel < $1.supportedLevel }) else { return nil }
        let old = answers.filter { $0.supportedLevel < newest.supportedLevel }
        if !old.isEmpty {
            let names = old.map { "\($0.node) (\($0.version))" }.joined(separator: ", ")
            return "half upgraded: \(names) still to come; what is new in \(newest.version) is used once every node has it"
        }
        guard shardNames.contains(where: { level(of: $0) < newest.supportedLevel }) else { return nil }
        return "upgraded to \(newest.version); shards use what is new in it once every node has answered their leaders"
    }

    /// Shards are only ever added.
    var newestShards: [StatusDocument.Shard] { nodes.compactMap { $0.status?.shards }.max { $0.count < $1.count } ?? [] }

    var shardNames: [String] { newestShards.map(\.name) }

    func keys(of shard: String) -> String { nodes.lazy.compactMap { $0.status?.shards.first { $0.name == shard }?.keys }.first ?? "" }

    /// Lines about a node's replica of a shard. The first says what it does.
    func cell(_ node: Answer, _ name: String) -> [String] {
        guard let shard = node.status?.shards.first(where: { $0.name == name }), shard.hasReplica else {
            return [node.status == nil ? "down" : "no replica", "", "", ""]
        }
        let lag = chosenMax(name) - min(shard.appliedUpTo, chosenMax(name))
        let role =
            switch shard.role {
            case "leader": "★ leader" + (shard.isHandingOver ? ", hands over" : "")
            case "unborn": "waits for \(shard.waitingFor.joined(separator: ", "))"
            case "stranger" where shard.olderCopy != nil: "older copy: does not vote"
            case "stranger": hasPlace(node.name, name) ? "stranger: does not vote" : "spare: does not vote"
            default: isLearner(node.name, shard) ? "learner" : shard.hasKeys ? shard.role : "witness"
            }
        let marks = [shard.fetching.map(text), shard.hasRoom == false ? "no room" : nil].compactMap { $0 }
        let lines = [
            ([role] + marks).joined(separator: ", "), "ballot \(shard.promised.round).\(shard.promised.node)",
            "applied \(shard.appliedUpTo)" + (lag > 0 ? ", lag \(lag)" : ""),
        ]
        return lines + [""]
    }

    /// Whether the group has a place for the node, perhaps for an earlier replica of it. Whoever leads knows.
    func hasPlace(_ node: String, _ shard: String) -> Bool {
        leader(of: shard).flatMap { replica(of: shard, on: $0) }?.members?.contains { $0.node == node } ?? true
    }

    private func isLearner(_ node: String, _ shard: StatusDocument.Shard) -> Bool {
        shard.members?.contains { $0.node == node && !$0.isVoter } ?? false
    }

    private func text(_ fetching: StatusDocument.Fetching) -> String {
        guard fetching.byteCount > 0 else { return "waits for a snapshot" }
        return "fetches a snapshot \(100 * fetching.storedBytes / fetching.byteCount) %"
    }

    private func peers(_ node: Answer) -> [String] {
        guard let status = node.status else { return [""] }
        return status.peers.map(text)
    }

    /// How the node reaches its peer, and which ways fail although another one works.
    func text(_ peer: StatusDocument.Peer) -> String {
        let isSilent = peer.hearsByUDP != true && peer.hearsByTCP != true
        guard peer.path != "down" || !isSilent else { return "\(peer.node) down" }
        let missing = [
            missing("UDP", peer.node, isHeard: peer.hearsByUDP, isReached: peer.reachesByUDP),
            missing("TCP", peer.node, isHeard: peer.hearsByTCP, isReached: peer.reachesByTCP),
        ]
        let path = peer.path == "down" ? peer.path : peer.path.uppercased()
        return (["\(peer.node) \(path)"] + missing.compactMap { $0 }).joined(separator: ", ")
    }

    private func missing(_ name: String, _ peer: String, isHeard: Bool?, isReached: Bool?) -> String? {
        switch (isHeard ?? true, isReached ?? true) {
        case (true, true): nil
        case (false, true): "no \(name) from \(peer)"
        case (true, false): "no \(name) to \(peer)"
        case (false, false): "no \(name)"
        }
    }
}

extension StatusDocument {
    fileprivate var supportedLevel: UInt16 { supportedFeatureLevel ?? 1 }
}
