/// The wording that `decree status` and the status page share.
extension ClusterStatus {
    /// The lines that describe a node's replica of a shard. The first has its role.
    package func replicaLines(_ node: Answer, _ name: String) -> [String] {
        guard let shard = node.status?.shards.first(where: { $0.name == name }), shard.hasReplica else {
            return [node.status == nil ? "down" : "no replica", "", "", ""]
        }
        let lag = highestChosenSlot(name) - min(shard.appliedUpTo, highestChosenSlot(name))
        let role =
            switch shard.role {
            case "leader": "★ leader" + (shard.isHandingOver ? ", hands over" : "")
            case "unborn": "waits for \(shard.waitingFor.joined(separator: ", "))"
            case "stranger" where shard.olderCopy != nil: "older copy: does not vote"
            case "stranger": isMember(node.name, name) ? "data lost: does not vote" : "spare: does not vote"
            default: isLearner(node.name, shard) ? "learner" : shard.hasKeys ? shard.role : "witness"
            }
        let marks: [String] = [
            shard.holdsReadLease == true ? "read lease" : nil, shard.fetching.map(text), shard.hasRoom == false ? "no room" : nil,
        ].compactMap { $0 }
        let lines = [
            ([role] + marks).joined(separator: ", "),
            shard.promised.round == 0 ? "no ballot yet" : "ballot \(shard.promised.round).\(shard.promised.node)",
            "applied \(shard.appliedUpTo)" + (lag > 0 ? ", lag \(lag)" : ""),
        ]
        return lines + [""]
    }

    /// The shard's read mode. Where nodes disagree, the leader's counts.
    package func readModeText(of shard: String) -> String? {
        let view: StatusDocument.Shard? =
            leader(of: shard).flatMap { replica(of: shard, on: $0) } ?? shardsOfNewestMap.first { $0.name == shard }
        return view?.reads.map { "reads: \($0)" }
    }

    private func isLearner(_ node: String, _ shard: StatusDocument.Shard) -> Bool {
        shard.members?.contains { $0.node == node && !$0.isVoter } ?? false
    }

    private func text(_ fetching: StatusDocument.Fetching) -> String {
        guard fetching.byteCount > 0 else { return "waits for a snapshot" }
        return "fetches a snapshot \(100 * fetching.storedBytes / fetching.byteCount) %"
    }

    /// Describes how the node reaches its peer, and which protocols or directions fail while another one works.
    package func text(_ peer: StatusDocument.Peer) -> String {
        let isSilent = peer.hearsByUDP != true && peer.hearsByTCP != true
        guard peer.path != "down" || !isSilent else { return "\(peer.node) down" }
        let missing = [
            brokenPathText("UDP", peer.node, isReceiving: peer.hearsByUDP, isSending: peer.reachesByUDP),
            brokenPathText("TCP", peer.node, isReceiving: peer.hearsByTCP, isSending: peer.reachesByTCP),
        ]
        let path = peer.path == "down" ? peer.path : peer.path.uppercased()
        return (["\(peer.node) \(path)"] + missing.compactMap { $0 }).joined(separator: ", ")
    }

    private func brokenPathText(_ name: String, _ peer: String, isReceiving: Bool?, isSending: Bool?) -> String? {
        switch (isReceiving ?? true, isSending ?? true) {
        case (true, true): nil
        case (false, true): "no \(name) from \(peer)"
        case (true, false): "no \(name) to \(peer)"
        case (false, false): "no \(name)"
        }
    }
}
