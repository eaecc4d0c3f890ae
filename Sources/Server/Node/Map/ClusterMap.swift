package import ClusterFile
import Foundation
import Sharding

/// The cluster's agreed configuration (docs/adr/0018-the-map-is-the-cluster-file-as-rows.md).
package struct ClusterMap: Codable, Hashable, Sendable {
    /// Grows with each change of the rows.
    package var epoch: Int
    package var rows: ClusterRows
    /// Describes a `decree apply` that has not finished.
    package var change: String?

    /// The map begins with the file of any node. The files of others may differ on purpose, so this epoch changes no node.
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

/// A node's copy of the map, from which it starts.
package struct MapCopy: Codable, Hashable, Sendable {
    package var map: ClusterMap
    /// The node's cluster file when it adopted the map. Any later difference is an operator's edit.
    var file: ClusterRows
    /// True if a recovery has made this map.
    var isRecovered: Bool?

    package static func path(_ directory: String) -> String { "\(directory)/\(ClusterDescription.mapName)/copy.json" }

    /// Nil if the node has none.
    package static func read(_ directory: String) throws(ExitFailure) -> MapCopy? {
        let path = path(directory)
        guard FileManager.default.fileExists(atPath: path) else { return nil }
        guard let data = FileManager.default.contents(atPath: path), CheckedJSON.isSound(data),
            let copy = try? JSONDecoder().decode(MapCopy.self, from: data)
        else {
            throw .inputOutput(
                "\(path) is damaged, or can't be read as a copy of the map: rename it, and start with the cluster file that was applied last"
            )
        }
        return copy
    }

    /// The caller holds the directory's lock.
    func write(_ directory: String) throws(ExitFailure) {
        let file = try OutputFile(Self.path(directory))
        try file.write(Array((CheckedJSON.adding(to: JSONText.of(self)) + "\n").utf8))
        try file.finish()
    }
}
