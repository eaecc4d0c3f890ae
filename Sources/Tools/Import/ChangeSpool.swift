import DecreeClusterFile
import DecreeRows
import DecreeStatus
import Foundation
import Synchronization

/// Buffers a server's replication stream on disk, since the server would drop a replica that stops reading during the initial copy. One
/// thread appends, and another reads.
final class ChangeSpool: Sendable {
    private struct Files {
        /// The stream offset at which each file begins, in ascending order. The last file is open for appending.
        var fileStartOffsets: [Int]
        var descriptor: Int32
        var end: Int
        /// The arrival times of the bytes that are not applied yet, with at most ten entries a second.
        var arrivalTimes: [(end: Int, time: ContinuousClock.Instant)] = []
    }

    private static let fileBytesMax: Int = 32 << 20
    private static let fileNamePrefix: String = "changes-"

    private let folder: String
    private let files: Mutex<Files>
    private let appendSignal = DispatchSemaphore(value: 0)

    static func path(_ start: Int, in folder: String) -> String { "\(folder)/\(fileNamePrefix)\(start)" }

    static func originPath(in folder: String) -> String { folder + "/origin.json" }

    static func fileStartOffsets(in folder: String) -> [Int] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: folder)) ?? []
        return names.filter { $0.hasPrefix(fileNamePrefix) }.compactMap { Int($0.dropFirst(fileNamePrefix.count)) }.sorted()
    }

    /// Continues the existing files. If they do not reach `offset`, as after a power loss, they are replaced by an empty file at `offset`.
    init(folder: String, from offset: Int) throws(ExitFailure) {
        var fileStartOffsets = Self.fileStartOffsets(in: folder)
        var end = 0
        if let last = fileStartOffsets.last { end = last + (try SourceFile(Self.path(last, in: folder)).byteCount) }
        if fileStartOffsets.first.map({ $0 > offset }) ?? true || end < offset {
            for start in fileStartOffsets { unlink(Self.path(start, in: folder)) }
            fileStartOffsets = [offset]
            end = offset
        }
        self.folder = folder
        files = Mutex(
            Files(
                fileStartOffsets: fileStartOffsets, descriptor: try Self.openFile(fileStartOffsets[fileStartOffsets.count - 1], in: folder),
                end: end))
        files.withLock { $0.arrivalTimes = [(end, .now)] }
    }

    deinit { files.withLock { _ = close($0.descriptor) } }

    private static func openFile(_ start: Int, in folder: String) throws(ExitFailure) -> Int32 {
        let descriptor = open(path(start, in: folder), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        guard descriptor >= 0 else { throw OutputFile.failure("open", path(start, in: folder)) }
        // Make the name durable now, so that a crash can't keep a later file and lose this one.
        try OutputFile.syncDirectory(of: path(start, in: folder))
        return descriptor
    }

    var end: Int { files.withLock { $0.end } }

    /// The replication ID and base offset since the last failover. They are saved before the new primary's bytes are appended.
    var originSinceFailover: ImportState.Replication? { try? ImportFolder.read(Self.originPath(in: folder)) }

    func save(origin: ImportState.Replication) throws(ExitFailure) {
        guard files.withLock({ fsync($0.descriptor) }) == 0 else { throw OutputFile.failure("sync", folder) }
        try OutputFile.write(JSONText.of(origin), to: Self.originPath(in: folder))
    }

    func append(_ bytes: Bytes) throws(ExitFailure) {
        try files.withLock { (files) throws(ExitFailure) in
            if files.end - files.fileStartOffsets[files.fileStartOffsets.count - 1] >= Self.fileBytesMax {
                // Sync this file before starting the next, so that a crash can truncate only the last file.
                guard fsync(files.descriptor) == 0 else { throw OutputFile.failure("sync", folder) }
                close(exchange(&files.descriptor, with: try Self.openFile(files.end, in: folder)))
                files.fileStartOffsets.append(files.end)
            }
            try OutputFile.write(bytes, to: files.descriptor, named: folder)
            files.end += bytes.count
            if let last = files.arrivalTimes.last, last.time.duration(to: .now) < .milliseconds(100) {
                files.arrivalTimes[files.arrivalTimes.count - 1].end = files.end
            } else {
                files.arrivalTimes.append((files.end, .now))
            }
        }
        appendSignal.signal()
    }

    /// Waits until more bytes arrive, for at most a tenth of a second.
    func wait() {
        _ = appendSignal.wait(timeout: .now() + .milliseconds(100))
        while appendSignal.wait(timeout: .now()) == .success {}
    }

    /// Reads up to 1 MiB from `offset`. Empty at the end of the spool.
    func bytes(at offset: Int) throws -> Bytes {
        let (start, end): (Int?, Int) = files.withLock { ($0.fileStartOffsets.last { $0 <= offset }, $0.end) }
        guard let start, offset < end else { return [] }
        let file = try SourceFile(Self.path(start, in: folder))
        let count = min(start + file.byteCount, end, offset + 1 << 20) - offset
        guard count > 0 else { throw ExitFailure.inputOutput("\(file.name) is truncated: \(ImportState.startOverAdvice)") }
        return try file.bytes(at: offset - start, count: count)
    }

    /// How long ago the byte at `offset` arrived.
    func age(of offset: Int) -> Duration {
        files.withLock { files in
            files.arrivalTimes.removeFirst(files.arrivalTimes.firstIndex { $0.end > offset } ?? files.arrivalTimes.count)
            return files.arrivalTimes.first?.time.duration(to: .now) ?? .zero
        }
    }

    func removeFiles(before offset: Int) {
        files.withLock { files in
            while files.fileStartOffsets.count > 1, files.fileStartOffsets[1] <= offset {
                unlink(Self.path(files.fileStartOffsets.removeFirst(), in: folder))
            }
        }
    }
}
