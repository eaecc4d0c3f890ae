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
                lines.append("\(label)\(process.isPaused ? " (paused)" : "") \(server.report.text); \(server.load.text)")
            }
        }
        return lines.map { "\n    " + $0 }.joined()
    }
}

extension ShardReport {
    fileprivate var text: String {
        var parts: [String] = []
        switch role {
        case .leader: parts.append("leads\(holdsLease ? " with a lease" : "")\(isHandingOver ? ", handing over" : "")")
        case .follower: parts.append(leader.map { "follows \($0)" } ?? "knows no leader")
        case .bootstrapping: parts.append("is unborn, waits for \(awaitedMembers.map(\.description).joined(separator: ", "))")
        case .notMember: parts.append("is no member")
        }
        parts.append("promised \(promised), slots: applied \(appliedUpTo), chosen \(chosenUpTo), last \(lastSlot)")
        parts += peers.map { "\($0.node) acknowledged \($0.acknowledged), applied \($0.appliedUpTo)" }
        return parts.joined(separator: ", ")
    }
}

extension ShardLoad {
    fileprivate var text: String {
        let waiting = [
            ("commands of clients", writes), ("reads of clients", queries), ("local reads", localReads), ("proposals", proposals),
            ("reads", reads), ("reads of the ledger", ledgerReads), ("messages that wait for the ledger", group.pendingClaims),
            ("chosen entries on the table", group.unapplied), ("early runs", group.earlyRuns), ("handovers", handovers),
        ].filter { $0.1 > 0 }
        return waiting.isEmpty ? "nothing waits" : "waiting: " + waiting.map { "\($0.1) \($0.0)" }.joined(separator: ", ")
    }
}
