import DecreeClusterFile
import DecreeRows
import DecreeStatus
import Foundation
import Synchronization

/// A server's replication stream on disk. The server would drop a replica that lets it wait during the copy. One thread appends, and another reads.
final class ChangeSpool: Sendable {
    private struct Files {
        /// The offset at which each file begins, ascending. The last one is open.
        var starts: [Int]
        var descriptor: Int32
        var end: Int
        /// When bytes have come that are not applied yet, at most ten times a second.
        var arrivals: [(end: Int, time: ContinuousClock.Instant)] = []
    }

    private static let fileBytesMax: Int = 32 << 20
    private static let prefix: String = "changes-"

    private let folder: String
    private let files: Mutex<Files>
    private let signal = DispatchSemaphore(value: 0)

    static func path(_ start: Int, in folder: String) -> String { "\(folder)/\(prefix)\(start)" }

    static func originPath(in folder: String) -> String { folder + "/origin.json" }

    static func starts(in folder: String) -> [Int] {
        let names: [String] = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
        return names.filter { $0.hasPrefix(prefix) }.compactMap { Int($0.dropFirst(prefix.count)) }.sorted()
    }

    /// Continues the files that are there. If they lack `offset`, as after a loss of power, they begin there anew.
    init(folder: String, from offset: Int) throws(ExitFailure) {
        var starts: [Int] = Self.starts(in: folder)
        var end: Int = 0
        if let last = starts.last { end = last + (try SourceFile(Self.path(last, in: folder)).byteCount) }
        if starts.first.map({ $0 > offset }) ?? true || end < offset {
            for start in starts { unlink(Self.path(start, in: folder)) }
            starts = [offset]
            end = offset
        }
        self.folder = folder
        files = Mutex(Files(starts: starts, descriptor: try Self.opened(starts[starts.count - 1], in: folder), end: end))
        files.withLock { $0.arrivals = [(end, .now)] }
    }

    deinit { files.withLock { _ = close($0.descriptor) } }

    private static func opened(_ start: Int, in folder: String) throws(ExitFailure) -> Int32 {
        let descriptor: Int32 = open(path(start, in: folder), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw OutputFile.failure("open", path(start, in: folder)) }
        // A later file must not outlive this one's name.
        try OutputFile.syncDirectory(of: path(start, in: folder))
        return descriptor
    }

    var end: Int { files.withLock { $0.end } }

    /// The stream's name and first offset since the last failover. They are saved before the new primary's bytes are appended.
    var newOrigin: ImportState.Replication? { try? ImportFolder.read(Self.originPath(in: folder)) }

    func save(origin: ImportState.Replication) throws(ExitFailure) {
        guard files.withLock({ fsync($0.descriptor) }) == 0 else { throw OutputFile.failure("sync", folder) }
        try OutputFile.write(JSONText.of(origin), to: Self.originPath(in: folder))
    }

    func append(_ bytes: Bytes) throws(ExitFailure) {
        try files.withLock { (files) throws(ExitFailure) in
            if files.end - files.starts[files.starts.count - 1] >= Self.fileBytesMax {
                // Only the last file may be cut short.
                guard fsync(files.descriptor) == 0 else { throw OutputFile.failure("sync", folder) }
                close(exchange(&files.descriptor, with: try Self.opened(files.end, in: folder)))
                files.starts.append(files.end)
            }
            try OutputFile.write(bytes, to: files.descriptor, named: folder)
            files.end += bytes.count
            if let last = files.arrivals.last, last.time.duration(to: .now) < .milliseconds(100) {
                files.arrivals[files.arrivals.count - 1].end = files.end
            } else {
                files.arrivals.append((files.end, .now))
            }
        }
        signal.signal()
    }

    /// Returns when more has come, or after a tenth of a second.
    func wait() {
        _ = signal.wait(timeout: .now() + .milliseconds(100))
        while signal.wait(timeout: .now()) == .success {}
    }

    /// Empty at the end.
    func bytes(at offset: Int) throws -> Bytes {
        let (start, end): (Int?, Int) = files.withLock { ($0.starts.last { $0 <= offset }, $0.end) }
        guard let start, offset < end else { return [] }
        let file = try SourceFile(Self.path(start, in: folder))
        let count: Int = min(start + file.byteCount, end, offset + 1 << 20) - offset
        guard count > 0 else { throw ExitFailure.inputOutput("\(file.name) has lost its end: \(ImportState.beginAnew)") }
        return try file.bytes(at: offset - start, count: count)
    }

    /// How long the byte at `offset` has been here.
    func age(of offset: Int) -> Duration {
        files.withLock { files in
            files.arrivals.removeFirst(files.arrivals.firstIndex { $0.end > offset } ?? files.arrivals.count)
            return files.arrivals.first?.time.duration(to: .now) ?? .zero
        }
    }

    func removeFiles(before offset: Int) {
        files.withLock { files in
            while files.starts.count > 1, files.starts[1] <= offset { unlink(Self.path(files.starts.removeFirst(), in: folder)) }
        }
    }
}
