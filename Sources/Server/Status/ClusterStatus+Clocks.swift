import DecreeShardState
import DecreeSharding

extension ClusterStatus {
    package static let clockAdvice: String = "Check that the clocks of the nodes are right, then send DECREE RESETCLOCK to any node"

    /// How many milliseconds each shard's time is ahead of its replicas' clocks. It is the median, so that one wrong clock does not count.
    private var clockLeadMillisecondsByShard: [String: Int64] {
        var leads: [String: [Int64]] = [:]
        for replica in nodes.flatMap({ $0.status?.shards ?? [] }) {
            if let lead = replica.clockLeadMilliseconds { leads[replica.name, default: []].append(lead) }
        }
        return leads.mapValues { $0.sorted()[($0.count - 1) / 2] }
    }

    var clockFindings: [ClusterFinding] {
        let ahead = clockLeadMillisecondsByShard.filter { $0.value > ClockReset.toleratedLeadMilliseconds }
        guard let lead = ahead.values.max() else { return [] }
        let text = "The time of \(NameList.text(ahead.keys.sorted())) is \(Self.consequenceText(ofClockLead: lead))."
        return [ClusterFinding(weight: .warning, text: text, advice: Self.clockAdvice + ".")]
    }

    package static func consequenceText(ofClockLead milliseconds: Int64) -> String {
        "\(milliseconds / 1000) s ahead of the nodes' clocks: keys with EXAT or EXPIREAT expire that much too early, or are not stored"
    }

    /// Why two shards must not be merged yet, or nil if they may. The merged shard would keep the later time, so the other shard's keys
    /// would expire early.
    package func clockMergeBlocker(toMerging source: String, into target: String) -> String? {
        let leads = clockLeadMillisecondsByShard
        let first = max(leads[source] ?? 0, 0)
        let second = max(leads[target] ?? 0, 0)
        guard abs(first - second) > ClockReset.toleratedLeadMilliseconds else { return nil }
        return "waits: the time of \(first > second ? source : target) is ahead, so keys would expire early. \(Self.clockAdvice)"
    }
}
