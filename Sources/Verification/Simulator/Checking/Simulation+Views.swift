import DecreePaxos
import DecreeReplica
import DecreeSharding

/// Describes what each replica believes and waits for, to explain why a run makes no progress.
extension Simulation {
    var views: String {
        var lines: [String] = []
        for ordinal in cluster.shards.indices {
            for node in nodes {
                let label = "\(node.id)/\(cluster.shards[ordinal].name)"
                guard let process = node.process else {
                    lines.append("\(label) is down")
                    continue
                }
                guard let server = process.shards[ordinal].openServer else { continue }
                lines.append("\(label)\(process.isPaused ? " (paused)" : "") \(server.report.text); \(server.queueLengths.text)")
            }
        }
        return lines.map { "\n    " + $0 }.joined()
    }
}

extension ShardReport {
    fileprivate var text: String {
        var parts: [String] = []
        switch role {
        case .leader: parts.append("leads\(holdsLeaderLease ? " with a lease" : "")\(isHandingOverLeadership ? ", handing over" : "")")
        case .follower: parts.append(leader.map { "follows \($0)" } ?? "knows no leader")
        case .bootstrapping: parts.append("is unborn, waits for \(membersAwaitedForBootstrap.map(\.description).joined(separator: ", "))")
        case .notMember: parts.append("is no member")
        }
        parts.append("promised \(promisedBallot), slots: applied \(appliedUpTo), chosen \(chosenUpTo), last \(lastSlotInLog)")
        parts += peers.map { "\($0.node) acknowledged \($0.acknowledged), applied \($0.appliedUpTo)" }
        return parts.joined(separator: ", ")
    }
}

extension ShardQueueLengths {
    fileprivate var text: String {
        let waiting = [
            ("commands of clients", unansweredClientWrites), ("reads of clients", unansweredClientReads),
            ("local reads", pendingLocalReads), ("proposals", queuedProposals),
            ("reads", readsWaitingAtReplica), ("reads of the ledger", ledgerReadsForPeers),
            ("messages that wait for the ledger", paxosQueueLengths.pendingClaims),
            ("chosen entries on the table", paxosQueueLengths.unappliedSlotCount), ("early runs", paxosQueueLengths.outOfOrderAcceptCount),
            ("handovers", leaderHandoverWaiters),
        ].filter { $0.1 > 0 }
        return waiting.isEmpty ? "nothing waits" : "waiting: " + waiting.map { "\($0.1) \($0.0)" }.joined(separator: ", ")
    }
}
