import DecreeClusterFile
import Foundation
import Testing

/// A cluster file in the encodings that editors use.
@Suite struct ClusterFileTextTests {
    private static let text = """
        cluster: demo
        nodes:
          dc1: { datacenter: Zürich, peer: 127.0.0.1:7101, client: 127.0.0.1:7001 }
        shards:
          shard1: { keys: "a*", leader: dc1 }

        """

    private func load(_ bytes: [UInt8]) throws -> String {
        let path = FileManager.default.temporaryDirectory.appendingPathComponent("decree-text-\(UUID().uuidString).yaml").path
        defer { unlink(path) }
        try Data(bytes).write(to: URL(fileURLWithPath: path))
        do {
            return "\(try ClusterFile.load(path: path))"
        } catch {
            return error.text
        }
    }

    private static func bytes(_ units: [UInt16], isLittleEndian: Bool) -> [UInt8] {
        units.flatMap { isLittleEndian ? [UInt8($0 & 0xFF), UInt8($0 >> 8)] : [UInt8($0 >> 8), UInt8($0 & 0xFF)] }
    }

    @Test(arguments: ["\n", "\r\n"]) func allSupportedEncodingsAndLineEndingsParseAlike(lineEnd: String) throws {
        let usual = try load(Array(Self.text.utf8))
        #expect(usual.contains("Zürich"))
        let text = Self.text.replacing("\n", with: lineEnd)
        let units = Array(text.utf16)
        for (name, bytes) in [
            ("UTF-8", Array(text.utf8)), ("UTF-8 with a mark", [0xEF, 0xBB, 0xBF] + Array(text.utf8)),
            ("UTF-16 with a mark", Self.bytes([0xFEFF] + units, isLittleEndian: true)),
            ("UTF-16, the other way, with a mark", Self.bytes([0xFEFF] + units, isLittleEndian: false)),
        ] {
            #expect(try load(bytes) == usual, "\(name)")
        }
    }

    @Test func unsupportedEncodingIsReported() throws {
        let latin: [UInt8] = Array("cluster: Z".utf8) + [0xFC] + Array("rich\n".utf8)
        let unmarked = Self.bytes(Array(Self.text.utf16), isLittleEndian: true)
        let half: [UInt8] = Self.bytes([0xFEFF] + Array(Self.text.utf16), isLittleEndian: true).dropLast()
        let wide: [UInt8] = [0xFF, 0xFE, 0, 0] + Self.text.utf8.flatMap { (byte) -> [UInt8] in [byte, 0, 0, 0] }
        for bytes: [UInt8] in [latin, unmarked, half, wide, [0x1F, 0x8B, 8, 0, 0, 0], [0xFF, 0xFE, 0, 0xD8]] {
            #expect(try load(bytes) == "is not UTF-8 text: is it the right file? Then save it as UTF-8")
        }
    }
}
