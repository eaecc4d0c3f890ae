package import Node
import Paxos
package import Sharding

/// What `decree apply` says and checks about the `reads` of a cluster file.
package struct ReadsChange {
    private let running: ClusterDescription
    private let next: ClusterDescription
    /// Whether `running` is only one node's file. The other nodes have not had to parse it.
    private let isOfFile: Bool

    package init(from running: ClusterDescription, isOfFile: Bool, to next: ClusterDescription) {
        self.running = running
        self.isOfFile = isOfFile
        self.next = next
    }

    /// A line for each mode to which shards change.
    package var plan: [String] {
        let former: [ShardID: ReadMode] = Dictionary(running.shards.map { ($0.id, running.reads(of: $0)) }) { $1 }
        // A shard that is split off does not inherit the `reads` of its source, so the split may change it for those keys.
        let changed: [ShardDescription] = next.shards.filter { shard in
            (former[shard.id] ?? shard.source.flatMap { former[$0] } ?? running.settings.reads) != next.reads(of: shard)
        }
        return ReadMode.allCases.compactMap { mode in
            let names: [String] = changed.filter { next.reads(of: $0) == mode }.map(\.name)
            return names.isEmpty ? nil : "\(NameList.text(names)): \(Self.effect(of: mode))"
        }
    }

    /// Why the file must not become the map yet: a node of an earlier release could not parse it. Nil if all nodes can.
    package func obstacle(_ status: ClusterStatus) -> String? {
        guard let field = Self.fieldOfLevel4(in: next) else { return nil }
        let level: UInt16 = FeatureLevel.v4.rawValue
        let need: String = "\(field) needs decree \(FeatureLevel.v4.release) on every node"
        let documents: [StatusDocument] = status.withMap.nodes.compactMap(\.status)
        if let old = documents.first(where: { $0.supportedFeatureLevel ?? 1 < level }) {
            return "\(need), and \(old.node) runs \(old.version): upgrade it first"
        }
        guard isOfFile || Self.fieldOfLevel4(in: running) == nil else { return nil }
        // A group reaches a level only once all its members support it.
        let upgraded: Set<String> = Set(documents.flatMap(\.shards).filter { $0.featureLevel ?? 1 >= level }.flatMap(\.voters))
        let unknown: String? = next.nodes.map(\.name).first {
            running.node(named: $0) != nil && !status.answers($0) && !upgraded.contains($0)
        }
        return unknown.map { "\(need), and \($0) does not answer: start it with that release first" }
    }

    private static func fieldOfLevel4(in cluster: ClusterDescription) -> String? {
        if cluster.settings.reads == .everywhere { return "reads: everywhere" }
        return (cluster.shards + cluster.removedShards).first { $0.reads != nil }.map { "reads: in the line of \($0.name)" }
    }

    private static func effect(of mode: ReadMode) -> String {
        switch mode {
        case .lease: "the leader will answer reads, under its lease"
        case .quorum: "the leader will ask a majority for each read"
        case .everywhere: "each full replica will answer reads, and writes will wait for the farthest"
        }
    }
}
