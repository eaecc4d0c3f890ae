import DecreePaxos

/// Checks the cluster after the faults: the right node leads, and every replica applies everything that was proposed.
extension Cluster {
    /// Runs a whole simulation: a period with faults, then a calm one.
    func runThrough() throws {
        try run(until: 6000 * Faults.millisecond)
        try calm()
        try settle()
    }

    private func settle() throws {
        let limit = time + 90_000 * Faults.millisecond
        let start = checks.acknowledgedCount
        while time < limit {
            try run(until: time + 250 * Faults.millisecond)
            if checks.acknowledgedCount > start + 20, leadsWhereItBelongs { break }
        }
        try check(leadsWhereItBelongs, "90 s after the faults nobody, or the wrong node, leads: \(status)")
        try check(checks.acknowledgedCount > start + 20, "90 s after the faults hardly anything is acknowledged: \(status)")
        // Stops new commands, so that every replica can apply what was proposed.
        faults.commandInterval = 1_000_000 * Faults.millisecond...1_000_000 * Faults.millisecond
        // That takes a while over a slow link with one entry at a time.
        let end = time + 60_000 * Faults.millisecond
        while time < end {
            try run(until: time + 500 * Faults.millisecond)
            if nodes.allSatisfy({ $0.appliedUpTo == checks.chosenUpTo }), unanswered == 0, isWhole { break }
        }
        for node in nodes {
            try check(
                node.appliedUpTo == checks.chosenUpTo, "\(node.node) has applied \(node.appliedUpTo) of \(checks.chosenUpTo): \(status)")
        }
        try check(isWhole, "a member that was lost is not a voter again: \(status)")
        try check(unanswered == 0, "\(unanswered) commands proposed after the faults are not answered: \(status)")
    }

    /// The number of proposals that the current leader still has to answer. Those of a deposed leader may be lost.
    private var unanswered: Int {
        proposed.count { command in
            let group = nodes[index(command.node)].group
            return group?.promised == command.ballot && group?.isReadable ?? false
        }
    }

    private var leadsWhereItBelongs: Bool {
        let leaders = nodes.filter { $0.group?.isReadable ?? false }
        guard leaders.count == 1 else { return false }
        return preferred.map { $0 == leaders[0].node } ?? true
    }

    private var status: String {
        let lines = nodes.map { node in
            let group = node.group
            let status =
                "\(node.node) \(node.ledger.incarnation) promised \(group?.promised ?? .zero) chosen \(group?.chosenUpTo ?? .none) durably \(node.ledger.chosenUpTo)"
                + " applied \(node.appliedUpTo) leads \(group?.isReadable ?? false) lacks its table \(node.lacksTable) \(node.ledger.membership.stage)"
            let members = group?.configuration?.members.map { "\($0.node) \($0.incarnation) \($0.isVoter ? "votes" : "learns")" } ?? []
            let peers = group?.peerProgress.map { "\($0.node) \($0.incarnation) up to \($0.acknowledged)" } ?? []
            return "\(status) members \(members) peers \(peers)"
        }
        return lines.joined(separator: "\n")
            + "\npreferred \(String(describing: preferred)), chosen \(checks.chosenUpTo), α \(settings.alpha)"
    }
}
