import DecreeStorage
package import DecreeClusterFile
import DecreeSharding
import DecreeStatus
import Foundation

/// A node's copy of the map, from which it starts.
package struct MapCopy: Codable, Hashable, Sendable {
    package var map: ClusterMap
    /// The node's cluster file when it adopted the map. Any later difference is an operator's edit.
    package var file: ClusterRows
    /// True if a recovery made this map.
    package var isRecovered: Bool?

    package init(map: ClusterMap, file: ClusterRows, isRecovered: Bool? = nil) {
        (self.map, self.file, self.isRecovered) = (map, file, isRecovered)
    }

    package static func path(_ directory: String) -> String { "\(directory)/\(ClusterDescription.mapName)/copy.json" }

    /// Reads the node's copy. Returns nil if it has none.
    package static func read(_ directory: String) throws(ExitFailure) -> MapCopy? {
        let path = path(directory)
        guard FileLookup.mayExist(path) else { return nil }
        guard let data = FileManager.default.contents(atPath: path) else { throw OutputFile.failure("read", path) }
        guard ChecksummedJSON.isIntact(data),
            let copy = try? JSONDecoder().decode(MapCopy.self, from: data)
        else {
            throw .inputOutput(
                "\(path) is damaged, or can't be read as a copy of the map: rename it, and start with the cluster file that was applied last"
            )
        }
        return copy
    }

    /// Stores the copy durably. The caller must hold the directory's lock.
    package func write(_ directory: String) throws(ExitFailure) {
        let file = try OutputFile(Self.path(directory))
        try file.write(Array((ChecksummedJSON.addingChecksum(to: JSONText.of(self)) + "\n").utf8))
        try file.finish()
    }
}
