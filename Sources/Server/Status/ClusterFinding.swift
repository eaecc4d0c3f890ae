import DecreeSharding

/// A condition of the cluster that an operator should know about, with advice.
package struct ClusterFinding: Codable, Hashable, Sendable {
    /// The severity, from least to most severe.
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

    package init(weight: Weight, text: String, advice: String) { (self.weight, self.text, self.advice) = (weight, text, advice) }
}

extension [ClusterFinding] {
    package var worstFirst: [ClusterFinding] {
        ClusterFinding.Weight.allCases.reversed().flatMap { weight in filter { $0.weight == weight } }
    }
}

extension ClusterFinding {
    /// The latency from which commands count as slow. A second is long even between continents.
    private static let slowLatencyMilliseconds = 1000.0

    /// A finding that the node's disk is slow or hangs. Nil if it is healthy.
    static func slowDisk(of node: String, _ status: StatusDocument) -> ClusterFinding? {
        let replicas = (status.shards + [status.map?.replica].compactMap(\.self)).filter(\.hasSlowDisk)
        let hang = replicas.filter(\.isDiskHung).compactMap(\.unsyncedMilliseconds).max()
        let slowness = replicas.compactMap(\.slowSyncMilliseconds).max().map { "is slow: a sync takes \($0) ms" }
        guard let state = hang.map({ "hangs: it has not completed a sync for \($0 / 1000) s" }) ?? slowness else { return nil }
        return ClusterFinding(
            weight: .warning, text: "The disk of \(node) \(state).",
            advice:
                "Look at the device of its data directory, and at what else writes there. Nodes with faster disks lead until it recovers.")
    }

    /// A finding that the node has reached 90 % of its client limit. Nil if it has not.
    static func nearClientLimit(at node: String, _ status: StatusDocument) -> ClusterFinding? {
        guard let limit = status.clientsMax, status.clients >= limit - limit / 10 else { return nil }
        // `clients` may exceed the limit, since it includes tools that connected beyond it.
        return ClusterFinding(
            weight: .warning, text: "\(node) has \(min(status.clients, limit)) of the \(limit) clients that it takes.",
            advice: "CLIENT LIST shows whose they are. If they are leaked, set idle-timeout in the cluster file.")
    }

    /// A finding about slow commands, given each datacenter's 99th percentile of latency. Nil if they are fast enough.
    package static func slowCommands(_ traffic: [(datacenter: String, p99Milliseconds: Double?)]) -> ClusterFinding? {
        let slow = traffic.filter { ($0.p99Milliseconds ?? 0) >= slowLatencyMilliseconds }
        guard !slow.isEmpty else { return nil }
        return ClusterFinding(
            weight: .warning, text: "Some commands take a second or longer in \(slow.map(\.datacenter).joined(separator: ", ")).",
            advice: "SLOWLOG GET shows which. The nodes' logs say whether leaders change or a disk is slow; the load may be too high.")
    }
}

extension StatusDocument.Certificate {
    private static let expiryWarningDays: Int64 = 30

    package func findings(of node: String) -> [ClusterFinding] {
        let all: [(seconds: Int64?, name: String, advice: String)] = [
            (expiresInSeconds, "\(node)'s certificate", "Make new ones with decree certificates, or with your own authority."),
            (authorityExpiresInSeconds, "the certificate of \(node)'s authority", "See \"A new authority\" in docs/security.md."),
        ]
        return all.compactMap { seconds, name, advice in
            guard let seconds, seconds < Self.expiryWarningDays * 86_400 else { return nil }
            let text: String =
                seconds < 0 ? "has expired, so peers and clients refuse new connections" : "expires in \(counted(seconds / 86_400, "day"))"
            return ClusterFinding(weight: seconds < 0 ? .failure : .warning, text: "\(name) \(text).", advice: advice)
        }
    }
}
