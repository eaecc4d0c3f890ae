package import DecreeClusterFile
import DecreePaxos
package import DecreeSharding
package import DecreeStatus

/// Keeps the cluster file fields that are new in this release out of the map, until every node supports them.
package struct ReleaseCheck {
    private let running: ClusterDescription
    private let runningRows: ClusterRows
    private let next: ParsedFile
    /// Whether `running` comes from one node's file instead of the map. If so, the other nodes have never had to parse it.
    private let isFromNodeFile: Bool

    package init(from running: ClusterDescription, rows: ClusterRows, isFromNodeFile: Bool, to next: ParsedFile) {
        self.running = running
        runningRows = rows
        self.isFromNodeFile = isFromNodeFile
        self.next = next
    }

    /// Why the file must not become the map yet: a node of an earlier release could not parse it. Nil if all nodes can.
    package func blocker(_ status: ClusterStatus) -> String? {
        guard let field = Self.fieldOfLevel4(in: next.cluster, next.rows) else { return nil }
        let level = FeatureLevel.v4.rawValue
        let need = "\(field) needs decree \(FeatureLevel.v4.release) on every node"
        let documents = status.withMap.nodes.compactMap(\.status)
        if let old = documents.first(where: { $0.supportedFeatureLevel ?? 1 < level }) {
            return "\(need), and \(old.node) runs \(old.version): upgrade it first"
        }
        guard isFromNodeFile || Self.fieldOfLevel4(in: running, runningRows) == nil else { return nil }
        // A group reaches a level only once all its members support it.
        let upgraded = Set<String>(documents.flatMap(\.shards).filter { $0.featureLevel ?? 1 >= level }.flatMap(\.voters))
        let unknown: String? = next.cluster.nodes.map(\.name).first {
            running.node(named: $0) != nil && !status.answers($0) && !upgraded.contains($0)
        }
        return unknown.map { "\(need), and \($0) does not answer: start it with that release first" }
    }

    private static func fieldOfLevel4(in cluster: ClusterDescription, _ rows: ClusterRows) -> String? {
        if cluster.settings.reads == .everywhere { return "reads: everywhere" }
        if let mode = rows.values["settings/replace"] { return "replace: \(mode)" }
        if let mode = rows.values["settings/cluster-mode"] { return "cluster-mode: \(mode)" }
        if let node = cluster.nodes.first(where: { $0.sentinel != nil }) { return "sentinel: in the line of \(node.name)" }
        if let node = cluster.nodes.first(where: { $0.socket != nil }) { return "socket: in the line of \(node.name)" }
        // Earlier releases know only KiB, MiB and GiB, without a blank.
        if let size = rows.values["settings/limits"]?.firstMatch(of: /\d+(?![KMG]iB) *[A-Za-z]+/) { return "the size \(size.output)" }
        if let node = cluster.nodes.first(where: \.isDrained) { return "drained: in the line of \(node.name)" }
        return (cluster.shards + cluster.removedShards).first { $0.reads != nil }.map { "reads: in the line of \($0.name)" }
    }
}
