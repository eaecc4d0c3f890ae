import DecreePaxos

/// A JSON object whose first field is a checksum of the text after it, ignoring line ends. A text without that field counts as intact,
/// since releases before 0.5.0 do not write it.
package enum ChecksummedJSON {
    /// The text before the checksum's value, in pretty-printed and in compact JSON.
    private static let checksumFieldPrefixes = ["{\n  \"checksum\" : \"", "{\"checksum\":\""]

    /// Inserts the checksum field. `object` must have at least one field.
    package static func addingChecksum(to object: String) -> String {
        let rest = "\"," + object.dropFirst()
        return checksumFieldPrefixes[object.hasPrefix("{\n") ? 0 : 1] + checksum(withoutLineEnds(rest.utf8)) + rest
    }

    package static func isIntact(_ text: some Sequence<UInt8>) -> Bool {
        let bytes = withoutLineEnds(text)
        guard let opening = checksumFieldPrefixes.map({ withoutLineEnds($0.utf8) }).first(where: { bytes.starts(with: $0) }) else {
            return true
        }
        let rest = bytes.dropFirst(opening.count)
        return rest.starts(with: checksum(Array(rest.dropFirst(16))).utf8)
    }

    private static func withoutLineEnds(_ text: some Sequence<UInt8>) -> [UInt8] {
        text.filter { $0 != UInt8(ascii: "\n") && $0 != UInt8(ascii: "\r") }
    }

    private static func checksum(_ bytes: [UInt8]) -> String {
        var stream = ChecksumStream()
        stream.add(bytes)
        return hexadecimal(stream.checksum)
    }
}
