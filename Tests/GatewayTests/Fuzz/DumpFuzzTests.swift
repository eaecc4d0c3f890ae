import DecreeFuzzing
import Testing

@Suite struct DumpFuzzTests {
    /// A checksum of 0 is not checked, so the mutated bytes reach the decoder.
    private static let footer: [UInt8] = Array(repeating: 0, count: 10)

    @Test func fuzzDumps() throws {
        try Fuzzer.run(.dumps, rounds: 2) { fuzzer in
            let node = FuzzedNode()
            defer { node.disconnect() }
            try node.fill(&fuzzer)
            for _ in 0..<100 {
                let key = Array(fuzzer.pick(["c0", "h0", "s0", "g0", "l0", "x0", "x0"]).utf8)
                let own = fuzzer.isTrue(oneIn: 2) ? try Self.dump(key, node, &fuzzer) : nil
                let valid = own ?? Self.packed(&fuzzer)
                let payload = fuzzer.isTrue(oneIn: 5) ? valid : fuzzer.mutated(valid)
                let target = [key[0], UInt8(ascii: "1")]
                guard try Self.restore(payload, at: target, node, &fuzzer) else { continue }
                if let again = try Self.dump(target, node, &fuzzer) {
                    try fuzzer.require(try Self.restore(again, at: target, node, &fuzzer), "a dump of what was restored can be restored")
                }
                for _ in 0..<5 { try node.send(request(CommandGrammar.request(from: CommandGrammar.data, &fuzzer)), &fuzzer) }
            }
        }
    }

    private static func restore(_ payload: [UInt8], at key: [UInt8], _ node: FuzzedNode, _ fuzzer: inout Fuzzer) throws -> Bool {
        let words: [[UInt8]] = [Array("RESTORE".utf8), key, Array("0".utf8), payload + footer, Array("REPLACE".utf8)]
        return try node.send(request(words), &fuzzer) == Array("+OK\r\n".utf8)
    }

    /// The key's dump, without its footer. Nil if the key is missing or empty.
    private static func dump(_ key: [UInt8], _ node: FuzzedNode, _ fuzzer: inout Fuzzer) throws -> [UInt8]? {
        let reply = try node.send(request([Array("DUMP".utf8), key]), &fuzzer)
        let payload = reply.drop { $0 != 0x0A }.dropFirst().dropLast(2 + footer.count)
        // A hash whose fields have all expired has an empty dump.
        return payload.count > 2 ? Array(payload) : nil
    }

    // MARK: Encodings that only Redis writes

    private static func packed(_ fuzzer: inout Fuzzer) -> [UInt8] {
        switch fuzzer.number(0...6) {
        case 0: return [fuzzer.pick([10, 12, 13])] + text(ziplist(&fuzzer))
        case 1: return [fuzzer.pick([16, 17, 20])] + text(listpack(&fuzzer))
        case 2: return fuzzer.isTrue(oneIn: 2) ? [14, 1] + text(ziplist(&fuzzer)) : [18, 1, 2] + text(listpack(&fuzzer))
        case 3:
            let width = fuzzer.pick([2, 4, 8] as [UInt8])
            return [11] + text([width, 0, 0, 0, 2, 0, 0, 0] + fuzzer.bytes(2 * Int(width)...2 * Int(width)))
        case 4:
            let header: [UInt8] = [24] + bytes(of: fuzzer.boundary()) + [1, 0x81]
            return header + bytes(of: fuzzer.boundary().byteSwapped) + text([1]) + text([2])
        case 5: return [25] + bytes(of: fuzzer.boundary()) + text(listpack(&fuzzer))
        default:
            // Compressed: two literal bytes, and a copy of three.
            let compressed: [UInt8] = [0xC3, 5, 5, 1, 0x61, 0x62, 0x20, 1]
            return fuzzer.pick([[0], [1, 1], [3, 1]]) + compressed + fuzzer.pick([[], [254], [1, 0x31]])
        }
    }

    private static func text(_ bytes: [UInt8]) -> [UInt8] { [0x40 | UInt8(bytes.count >> 8), UInt8(bytes.count & 0xFF)] + bytes }

    private static func bytes(of number: Int64) -> [UInt8] { withUnsafeBytes(of: number.littleEndian) { Array($0) } }

    private static func listpack(_ fuzzer: inout Fuzzer) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 6)
        for _ in 0..<6 {
            let number = Self.bytes(of: fuzzer.boundary())
            let entries: [[UInt8]] = [[7], [0x81, 0x31], [0xDF, 0xFF], [0xE0, 1, 0x32], [0xF0, 1, 0, 0, 0, 0x33], [0xF4] + number]
            let entry = fuzzer.pick(entries)
            bytes += entry + [UInt8(entry.count)]
        }
        return bytes + [0xFF]
    }

    private static func ziplist(_ fuzzer: inout Fuzzer) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 10)
        for _ in 0..<4 {
            let number = Self.bytes(of: fuzzer.boundary())
            let entries: [[UInt8]] = [[1, 0x31], [0x40, 1, 0x32], [0x80, 0, 0, 0, 1, 0x33], [0xF0, 1, 2, 3], [0xF5], [0xE0] + number]
            bytes += fuzzer.pick([[0], [0xFE, 0, 0, 0, 0]]) + fuzzer.pick(entries)
        }
        return bytes + [0xFF]
    }
}
