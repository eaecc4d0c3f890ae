/// Splits a reply that is already encoded, in either version of RESP.
package enum EncodedReplies {
    /// Returns an array's encoded items, or nil unless the bytes are one complete array.
    package static func items(of bytes: [UInt8]) -> [[UInt8]]? {
        var rest = bytes[...]
        guard let (type, count) = consumeLine(&rest), type == "*", count >= 0 else { return nil }
        var items: [[UInt8]] = []
        for _ in 0..<count {
            let start = rest.startIndex
            var missing = 1
            while missing > 0 {
                guard let (type, count) = consumeLine(&rest), count <= rest.count else { return nil }
                missing -= 1
                guard count >= 0 else { continue }
                if "$=!".contains(type) { rest = rest.dropFirst(count + 2) }
                if "*~>%".contains(type) { missing += type == "%" ? 2 * count : count }
            }
            items.append(Array(bytes[start..<rest.startIndex]))
        }
        return items
    }

    /// Consumes a line, and returns its type and count. The count is -1 for a line that has none.
    private static func consumeLine(_ rest: inout ArraySlice<UInt8>) -> (type: Character, count: Int)? {
        guard let first = rest.first, let end = rest.firstIndex(of: UInt8(ascii: "\n")) else { return nil }
        defer { rest = rest[(end + 1)...] }
        let type = Character(Unicode.Scalar(first))
        return (type, "$=!*~>%".contains(type) ? Int(String(decoding: rest[..<end].dropFirst().dropLast(), as: UTF8.self)) ?? -1 : -1)
    }
}
