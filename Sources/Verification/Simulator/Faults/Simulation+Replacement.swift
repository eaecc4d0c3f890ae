import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeVirtualWorld

/// Simulates an operator who repairs nodes. If a node lost its directory, the operator asks the group to replace it with its new
/// incarnation. If a node's table is wrong and too few others can outvote it, the operator names another node's table as the correct one.
extension Simulation {
    private static var attemptInterval: TimeSpan { .milliseconds(400) }
    /// The largest α with which nodes are replaced. A new configuration governs only slots that are α later, so with a larger one the run
    /// would end first.
    private static let alphaMax = 64

    var replacesLostNodes: Bool { limits.group.alpha <= Self.alphaMax }

    /// Whether the newest chosen configuration names this incarnation of the node as a voter.
    func isReplaced(_ node: SimulatedNode, shard ordinal: Int) -> Bool {
        !isOlderCopy(node, shard: ordinal) && votes[ordinal].isVoter(node.acceptors[ordinal].voter)
    }

    /// Whether any chosen configuration names this incarnation of the node.
    func isKnown(_ node: SimulatedNode, shard ordinal: Int) -> Bool {
        let voter = node.acceptors[ordinal].voter
        return !isOlderCopy(node, shard: ordinal)
            && votes[ordinal].configurations.contains { $0.configuration.member(voter.node)?.incarnation == voter.incarnation }
    }

    /// Whether the node runs on an older copy of its directory. It then has a member's incarnation, but no record of what that member sent
    /// since.
    private func isOlderCopy(_ node: SimulatedNode, shard ordinal: Int) -> Bool { node.damage?.olderCopies.contains(ordinal) ?? false }

    func loseDirectory(of node: SimulatedNode, shard ordinal: Int) {
        precondition(node.process == nil, "a directory is lost only while its node is down")
        node.removeReplica(ordinal)
        node.damage?.lost.insert(ordinal)
        after(faultRandom.milliseconds(300...2_000)) { [self] in replace(node, shard: ordinal) }
    }

    /// Asks the leader to replace the node, and retries: the leader may refuse for a while, or fail.
    func replace(_ node: SimulatedNode, shard ordinal: Int) {
        guard replacesLostNodes, !isReplaced(node, shard: ordinal) else { return }
        if cluster.settings.replacement == .automatic, !isOlderCopy(node, shard: ordinal) { return count("replacement left to the group") }
        if !isKnown(node, shard: ordinal) {
            administer(.replaceMember(node.id), ofShard: ordinal) { [self] reply in
                note("\(node.id)/\(cluster.shards[ordinal].name) is to be replaced: \(reply)")
                if reply == .done { count("replacement begun") }
            }
        }
        after(Self.attemptInterval) { [self] in replace(node, shard: ordinal) }
    }

    /// Simulates an operator who has compared the differing tables, and trusts another node's.
    func trustOthers(than node: SimulatedNode, shard ordinal: Int) {
        after(Self.attemptInterval) { [self] in
            guard node.damage?.wrongRows[ordinal] != nil else { return }
            defer { trustOthers(than: node, shard: ordinal) }
            for process in nodes.compactMap(\.process) where process.canTakeCommands {
                let table = process.shards[ordinal].server.report.tableHashDispute?.reportedHashes.first { $0.node != node.id }
                guard let right = table?.node else { continue }
                count("tables disputed")
                return process.perform { process.shards[ordinal].server.administer(.trustTableOfNode(right)) { _ in } }
            }
        }
    }
}
