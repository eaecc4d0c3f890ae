// Several modules include the headers of `timespec` and `stat`, and the compiler may attribute their fields to these modules.
import CDispatch
import CoreFoundation
import DecreeClient
import DecreeClusterFile
import DecreeRDB
import DecreeRows
import Foundation

/// An open file, with the size that it had when it was opened. It may be unlinked meanwhile, as when Redis saves again.
final class SourceFile: RDBSource {
    let name: String
    let byteCount: Int
    /// The size and modification time, which identify the file and its version.
    let identity: String
    /// The database that is selected where the replication stream begins. Known once the snapshot has been read.
    private(set) var replicationDatabase: Int64 = 0
    /// Whether this is the last file of an AOF. Only that one may have been truncated by a crash.
    private(set) var isLast: Bool = true
    /// Whether the expiry times are exact. False if they were computed from relative TTLs.
    var hasExactTimes: Bool = true
    private let descriptor: Int32

    /// Opens the file. `name` is used in messages, and defaults to `path`.
    init(_ path: String, name: String? = nil) throws(ExitFailure) {
        // Without `O_NONBLOCK`, opening a pipe would block.
        let descriptor = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK)
        guard descriptor >= 0 else { throw OutputFile.failure("open", path) }
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG else {
            close(descriptor)
            throw .usage("\(path) is not a regular file: an import reads its source twice, so save it as a file first")
        }
        self.name = name ?? path
        self.descriptor = descriptor
        byteCount = Int(status.st_size)
        identity = "\(status.st_size) bytes of \(status.st_mtim.tv_sec).\(status.st_mtim.tv_nsec)"
    }

    deinit { close(descriptor) }

    func bytes(at offset: Int, count: Int) throws -> Bytes {
        try Bytes(unsafeUninitializedCapacity: count) { buffer, filled in
            while filled < count {
                let more = pread(descriptor, buffer.baseAddress.map { $0 + filled }, count - filled, offset + filled)
                guard more != 0 else { throw ExitFailure.inputOutput("\(name) has shrunk while it was read: import a copy of it") }
                guard more > 0 else { throw OutputFile.failure("read", name) }
                filled += more
            }
        }
    }

    /// Calls `body` for each key and library of the RDB data at the start of the file. `body` must read each key's value. Returns the
    /// offset at which that data ends.
    @discardableResult
    func readSnapshot(verifies: Bool = false, _ body: (RDBFileReader.Item, _ offset: Int, inout RDBFileReader) throws -> Void) throws -> Int
    {
        do {
            var reader = try RDBFileReader(self)
            while case let offset = reader.offset, let item = try reader.next() { try body(item, offset, &reader) }
            let end = reader.offset + (reader.version >= 5 ? 8 : 0)
            replicationDatabase = reader.replicationDatabase
            if verifies { try reader.verifyChecksum() }
            return end
        } catch let problem as RDBFileError {
            throw ExitFailure.inputOutput("\(name) \(problem.text)")
        }
    }

    var hasSnapshot: Bool { get throws { RDBFileReader.hasMagicPrefix(try bytes(at: 0, count: min(byteCount, 6))) } }

    /// Whether commands follow the snapshot, which ends at `offset`. They do in an AOF. After a dump, Redis ignores whatever follows.
    func hasCommands(at offset: Int) throws -> Bool {
        guard offset < byteCount else { return false }
        if offset == 0 || name.hasSuffix(".aof") { return true }
        let start = String(decoding: try bytes(at: offset, count: min(byteCount - offset, 16)), as: UTF8.self)
        return start.hasPrefix("#TS:") || start.hasPrefix("*") && start.dropFirst().drop(while: \.isNumber).hasPrefix("\r\n$")
    }

    /// The files of a dump, of an AOF, or of an AOF's directory or manifest, in the order in which Redis loads them.
    static func all(at path: String) throws -> [SourceFile] {
        guard FileManager.default.fileExists(atPath: path) else {
            throw ExitFailure.inputOutput("\(path) is not there: name an RDB file, an AOF, or a running server as redis://HOST:PORT")
        }
        var manifest = path
        if let names = try? FileManager.default.contentsOfDirectory(atPath: path) {
            let found = names.filter { $0.hasSuffix(".manifest") && !$0.hasPrefix("temp-") && !MacMetadata.matches($0) }
            if found.isEmpty, let inner = ["appendonlydir", "dump.rdb"].first(where: names.contains) {
                throw ExitFailure.usage(
                    "\(path) is a directory without an AOF's manifest: name \(path)/\(inner), if that is the current data")
            }
            guard found.count == 1 else {
                throw ExitFailure.usage(
                    "\(path) has \(found.count) manifests of an AOF: name Redis's appendonlydir, a manifest, or an RDB file")
            }
            manifest = "\(path)/\(found[0])"
        }
        guard manifest.hasSuffix(".manifest") else { return [try singleFile(path)] }
        let folder = URL(fileURLWithPath: manifest).deletingLastPathComponent().path
        let files = try names(inManifest: manifest).map { try SourceFile("\(folder)/\($0)") }
        for file in files.dropLast() { file.isLast = false }
        return files
    }

    private static func singleFile(_ path: String) throws -> SourceFile {
        let file = try SourceFile(path)
        let start = try file.bytes(at: 0, count: min(file.byteCount, 4))
        guard try !file.hasSnapshot, start.first != UInt8(ascii: "*"), !start.starts(with: "#TS:".utf8) else { return file }
        let isPacked: Bool = [[0x1F, 0x8B], [0x28, 0xB5], [0xFD, 0x37], Bytes("PK".utf8), Bytes("BZh".utf8)].contains {
            start.starts(with: $0)
        }
        throw ExitFailure.inputOutput(
            "\(path) " + (isPacked ? "is compressed: unpack it first" : start.isEmpty ? "is empty" : "is neither an RDB file nor an AOF"))
    }

    /// Returns the file names in an AOF manifest. A line is `file NAME seq NUMBER type KIND`. Kind `b` (base) precedes `i` (increment).
    private static func names(inManifest path: String) throws -> [String] {
        let text: String
        do { text = try FileText.read(path) } catch { throw ExitFailure.inputOutput("\(error)") }
        var files: [(name: String, kind: String)] = []
        for line in text.split(whereSeparator: \.isNewline) where !line.hasPrefix("#") {
            let words = CommandReader.words(ofLine: line) ?? []
            let pairs = stride(from: 1, to: words.count, by: 2).map { (words[$0 - 1].lowercased(), words[$0]) }
            guard let name = pairs.first(where: { $0.0 == "file" })?.1, let kind = pairs.first(where: { $0.0 == "type" })?.1,
                ["b", "i", "h"].contains(kind), !name.contains("/")
            else { throw ExitFailure.inputOutput("\(path) is damaged: '\(line.prefix(80))' does not name a file and its type") }
            files.append((name, kind))
        }
        let names = ["b", "i"].flatMap { kind in files.filter { $0.kind == kind }.map(\.name) }
        guard !names.isEmpty else { throw ExitFailure.inputOutput("\(path) names no file") }
        return names
    }
}
