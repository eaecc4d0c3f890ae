package import DecreeRows

/// The names of the temporary keys of one run of `decree restore --keys` or `decree undo`. A shard's prefix is put before each name.
package struct TemporaryKeyNames {
    private static let draftPrefix = "decree-restore:"
    private static let undoMarkerPrefix = "decree-undo:"
    private static let digitCount = 16
    package static let draftPattern: String = "*" + draftPrefix + String(repeating: "[0-9a-f]", count: digitCount)

    /// Random hexadecimal digits that make this run's key names unique.
    private let randomSuffix = String(UInt64.random(in: 1 << 63 ... .max), radix: 16)

    package init() {}

    /// A large value is built under this name, and then renamed.
    package var draft: Bytes { Bytes((Self.draftPrefix + randomSuffix).utf8) }
    /// Each transaction of an undo ends with a `DEL` of this key, which never exists. That distinguishes it from other writes in the log.
    package var undoMarker: Bytes { Bytes((Self.undoMarkerPrefix + randomSuffix).utf8) }

    package func isOwnMark(_ key: Key) -> Bool { Database.name(of: key).suffix(undoMarker.count).elementsEqual(undoMarker) }
    package static func isUndoMarker(_ key: Key) -> Bool { hasPrefixAndSuffix(undoMarkerPrefix, key) }
    package static func isDraft(_ key: Key) -> Bool { hasPrefixAndSuffix(draftPrefix, key) }

    private static func hasPrefixAndSuffix(_ label: String, _ key: Key) -> Bool {
        let name = Database.name(of: key)
        return name.dropLast(digitCount).suffix(label.utf8.count).elementsEqual(label.utf8)
            && name.suffix(digitCount).allSatisfy("0123456789abcdef".utf8.contains)
    }
}
