import DecreeBackup
import Foundation
import Testing

@Suite final class TarTests {
    private let root = NSTemporaryDirectory() + "/tar-\(UUID())"
    private let end = [UInt8](repeating: 0, count: 1024)

    deinit { try? FileManager.default.removeItem(atPath: root) }

    private func member(_ name: String, _ text: String = "text") -> [UInt8] {
        let header = TarHeader(file: name, byteCount: UInt64(text.utf8.count)).fileBlock(mode: 0o644, modifiedAt: 0)
        return header + (Array(text.utf8) + end).prefix(512)
    }

    /// Unpacks the stream, and returns the backup's path or the error's text.
    private func unpack(_ bytes: [UInt8]) throws -> String {
        try? FileManager.default.removeItem(atPath: root)
        try FileManager.default.createDirectory(atPath: root + "/in", withIntermediateDirectories: true)
        try Data(bytes).write(to: URL(fileURLWithPath: root + "/stream"))
        let descriptor = open(root + "/stream", O_RDONLY | O_CLOEXEC)
        defer { close(descriptor) }
        do { return try TarReader.unpack(StandardStream(descriptor: descriptor), into: root + "/in") } catch { return "\(error)" }
    }

    @Test(arguments: [0, 8_589_934_591, 8_589_934_592, UInt64.max]) func headerRoundTripsAnyFileSize(byteCount: UInt64) {
        let header = TarHeader(file: "a.sqlite", byteCount: byteCount)
        #expect(TarHeader(header.fileBlock(mode: 0o600, modifiedAt: 1)) == header)
    }

    @Test func truncatedOrMalformedStreamIsRefused() throws {
        let bytes = member("./nightly/a") + member("./nightly/b", "last") + end
        #expect(try String(contentsOfFile: unpack(bytes) + "/b", encoding: .utf8) == "last")
        for count in stride(from: 0, to: bytes.count, by: 512).flatMap({ [$0, $0 + 1, $0 + 511] }).dropFirst() {
            #expect(try unpack(Array(bytes.prefix(count))).contains("truncated after \(count) bytes"))
        }
        #expect(try unpack(bytes + bytes).contains("only one backup"))
        #expect(try unpack(member("a") + [1] + bytes).contains("damaged header at byte 1024"))
        #expect(try unpack(member("a") + member("a") + end).contains("File exists"))
        #expect(try unpack([]).contains("is empty") && unpack([0x1F, 0x8B, 8]).contains("gzip -d"))
    }

    @Test func pathThatEscapesDirectoryIsRefused() throws {
        for name in ["../out", "a/../../out", "../\u{301}out", root + "/out", ""] {
            #expect(try unpack(member(name) + end).contains("leads out"))
            #expect(try FileManager.default.contentsOfDirectory(atPath: root).sorted() == ["in", "stream"])
        }
    }

    @Test func macOSMetadataEntriesAreSkipped() throws {
        var attributes = member("PaxHeader/b", "28 SCHILY.xattr.a=\n9 size=1\n" + "20 path=./nightly/b\n")
        // Change the entry's type to `x`. The opposite change to the name keeps the checksum valid.
        attributes[156] += 72
        attributes[0] -= 72
        let added = ["./._nightly", ".DS_Store", "__MACOSX/nightly/._a", "./nightly/._a"].flatMap { member($0) }
        let path = try unpack(added + member("./nightly/a") + attributes + member("short", "last") + end)
        #expect(try FileManager.default.contentsOfDirectory(atPath: path).sorted() == ["a", "b"])
        #expect(try String(contentsOfFile: path + "/b", encoding: .utf8) == "last")
    }
}
