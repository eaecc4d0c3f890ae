import Foundation

/// The cluster's agreed configuration (docs/adr/0018-the-map-is-the-cluster-file-as-rows.md).
package struct ClusterMap: Codable, Hashable, Sendable {
    /// The map's version number. It grows with each change of the rows.
    package var epoch: Int
    package var rows: ClusterRows
    /// Describes a `decree apply` that has not finished.
    package var change: String?

    /// The epoch of the first map, which any node may write from its own file. Nodes' files may differ on purpose, so no node adopts this
    /// map.
    package static let firstEpoch: Int = 1
    package static let conflict: ExitFailure = .configuration(
        "somebody else has changed the map meanwhile: see with decree apply --plan what your file would take back")

    package init(epoch: Int, rows: ClusterRows, change: String? = nil) {
        self.epoch = epoch
        self.rows = rows
        self.change = change
    }

    package init(json: String) throws(ExitFailure) {
        guard let map = try? JSONDecoder().decode(ClusterMap.self, from: Data(json.utf8)), Self.firstEpoch..<1 << 53 ~= map.epoch else {
            throw .configuration("this is no map as DECREE MAP returns it: use decree apply")
        }
        self = map
    }
}

/// The effect that a cluster file would have on a node: the reply to `DECREE MAP CHECK`.
package enum ClusterFileEffect: String {
    case same, live, restart
}
