import DecreeSharding

/// Finds nodes whose replicas are so far behind that the loss of another node would pause their shards.
extension ClusterStatus {
    /// The lag from which a follower is reported, as in the alert `DecreeFollowerBehind`. Distance and bursts of writes cause far less.
    private static let lagMillisecondsMax = 10_000

    var lagFindings: [ClusterFinding] {
        let leaders = nodes.flatMap { $0.status?.shards ?? [] }.filter { $0.role == "leader" }
        return nodes.compactMap { node in
            let lags = leaders.compactMap { leader in excessiveLag(of: node.name, behind: leader).map { (shard: leader.name, time: $0) } }
            guard let longest = lags.map(\.time).max() else { return nil }
            return ClusterFinding(
                weight: .warning,
                text: "\(node.datacenter) (\(node.name)) is \(longest / 1000) s behind in \(NameList.text(lags.map(\.shard))).",
                advice: "Stop no other node until it has caught up. If the lag grows, its link or its machine is too slow for the load.")
        }
    }

    /// The follower's lag in milliseconds, if it is excessive. Nil for an unreachable node or a non-voting replica, which have their own
    /// findings.
    private func excessiveLag(of node: String, behind leader: StatusDocument.Shard) -> Int? {
        guard let time = leader.followers.first(where: { $0.node == node })?.lagMilliseconds, time >= Self.lagMillisecondsMax,
            leader.voters.contains(node), let own = replica(of: leader.name, on: node), own.role == "follower"
        else { return nil }
        // The follower's own report is newer than what the leader knows of it.
        return own.appliedUpTo < leader.appliedUpTo ? time : nil
    }
}
