import DecreePaxos
package import DecreeSharding
package import DecreeStatus

/// Decides for `/ready` whether a node can serve every key. If the node's status looks fine for a shard, that is enough. If not, the shard
/// gets a test read, since another node's replica may still answer, or the keys may have moved to another shard.
package enum Readiness {
    /// What keeps a node from serving some keys.
    package struct Failures: Sendable {
        /// The shards that did not answer the test read.
        let shards: [(name: String, suspicionReason: String)]
        let awaitsUsers: Bool

        package init(shards: [(name: String, suspicionReason: String)], awaitsUsers: Bool) {
            self.shards = shards
            self.awaitsUsers = awaitsUsers
        }

        var messages: [String] {
            shards.map { "\($0.name): \($0.suspicionReason)" }
                + (awaitsUsers ? ["this node has yet to learn the cluster's users and shards, or its files lack the users"] : [])
        }
    }

    static let readTimeout: TimeSpan = .milliseconds(1500)

    /// The reasons why the node might not reach each shard's leader, by shard name.
    package static func suspectShardReasons(_ status: StatusDocument, settings: ClusterSettings) -> [String: String] {
        // Allow at least 1 s. A shorter `staleness` setting suits individual reads, but a healthy cluster would exceed it now and then.
        let ageMax = max(Int64(settings.stalenessMax.milliseconds), 1000)
        return status.shards.reduce(into: [:]) { $0[$1.name] = suspicionReason($1, status, ageMax: ageMax) }
    }

    static func suspicionReason(_ shard: StatusDocument.Shard, _ status: StatusDocument, ageMax: Int64) -> String? {
        if let problem = shard.olderCopy { return problem }
        if let time = shard.unsyncedMilliseconds { return "its disk has not completed a sync for \(time) ms" }
        if let time = shard.tableStallMilliseconds { return "its table has made no progress for \(time) ms" }
        if shard.stoppedByDamage != nil { return "is damaged: see decree status" }
        if shard.isCheckingTable == true { return "checks its table" + (shard.checkProgress.map { ": \($0)" } ?? "") }
        if shard.rangeWaitMilliseconds != nil, shard.leader != nil, shard.fetching == nil {
            return "has begun empty, and serves nothing yet: see decree status"
        }
        switch shard.role {
        case "leader": return nil
        case StatusDocument.Shard.noReplicaRole: return "no leader answers this node"
        case "unborn":
            if let blocker = shard.bootstrapObstacle { return "can't begin: \(blocker); see decree status" }
            return "waits for \(shard.waitingFor.joined(separator: ", ")): a new cluster serves once all nodes have reached each other"
        case "stranger": return "this replica is not a member of its group: see decree replace"
        default: break
        }
        if shard.fetching != nil { return "catches up: it needs a snapshot from another node" }
        guard let leader = shard.leader else { return "no leader is known" }
        if status.peers.contains(where: { $0.node == leader && !$0.hasTwoWayTCP }) {
            return "its leader \(leader) does not answer this node"
        }
        guard let age = shard.stalenessMilliseconds else { return "catches up: the age of its table is not known yet" }
        return Int64(age) <= ageMax ? nil : "catches up: its table is \(Int64(age)) ms old"
    }
}

extension StatusDocument.Peer {
    /// Whether TCP works in both directions. Heartbeats can travel over UDP, but commands need TCP.
    var hasTwoWayTCP: Bool { path != "down" && reachesByTCP != false && hearsByTCP != false }
}
