package import DecreeClusterFile
import DecreeSharding

/// A node's copy of the map's identity (docs/internals/bootstrap.md, "The map's identity").
package enum MapIdentityCopy: Hashable, Sendable {
    case known(UInt64)
    /// The directory was restored from a backup. It starts a new cluster, which must not adopt the identity of an old node that still runs.
    case needsNewIdentity

    private static let needsNewIdentityText: String = "new"

    private static func path(_ directory: String) -> String { "\(directory)/\(ClusterDescription.mapName)/identity" }

    /// Reads the copy, or returns nil if it is missing or damaged. The file has the number twice to detect damage, since peers would refuse
    /// a node with a wrong identity.
    package static func read(_ directory: String) -> MapIdentityCopy? {
        let words = (try? FileText.read(path(directory)))?.split(whereSeparator: \.isWhitespace) ?? []
        guard words.count == 2, words[0] == words[1] else { return nil }
        return words[0] == needsNewIdentityText ? .needsNewIdentity : UInt64(words[0], radix: 16).map(Self.known)
    }

    package var number: UInt64? { if case .known(let number) = self { number } else { nil } }

    /// Stores the copy durably. The caller must hold the directory's lock.
    package func write(_ directory: String) throws(ExitFailure) {
        let word = number.map { String($0, radix: 16) } ?? Self.needsNewIdentityText
        try OutputFile.write("\(word) \(word)\n", to: Self.path(directory))
    }
}
