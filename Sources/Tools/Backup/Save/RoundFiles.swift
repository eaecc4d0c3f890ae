import DecreeNodeDirectory
import DecreeSQLite
import DecreeStorage
import Foundation

/// A backup generation's `rounds.NUMBER.jsonl` files. Each has one line for each round of fetching logs, starting at round NUMBER.
///
/// A line is a full `GenerationManifest`, or a `Delta` from the previous line. Each file starts with a full manifest, since a copy of the
/// directory may lack the earlier files.
struct RoundFiles {
    private struct Delta: Codable {
        let until: UInt64
        /// The new ends of the shards whose logs grew.
        let ends: [String: UInt64]

        func applied(to former: GenerationManifest) -> GenerationManifest {
            var next = former
            next.round = former.round.map { $0 + 1 }
            next.until = until
            for (index, shard) in former.shards.enumerated() { next.shards[index].end = ends[shard.name] ?? shard.end }
            return next
        }
    }

    private struct OpenFile {
        let first: UInt64
        let copyCount: Int
        var byteCount: UInt64 = 0
        var last: GenerationManifest?
    }

    private let directory: String
    private let fileSystem: any StorageFileSystem
    /// The file being appended to. A file of an earlier process is never continued, since it may end in half a line.
    private var current: OpenFile?

    private static let roundsPerFileMax: UInt64 = 600
    private static let lineFeed = UInt8(ascii: "\n")

    init(in directory: String, _ fileSystem: any StorageFileSystem) {
        self.directory = directory
        self.fileSystem = fileSystem
    }

    /// Appends and syncs one round's manifest. Starts a new file if `copyCount` has changed, since the directory is then being copied.
    mutating func append(_ manifest: GenerationManifest, number: UInt64, copyCount: () -> Int) throws {
        // The names of new segments must be durable before a round refers to them.
        try fileSystem.syncDirectory(directory)
        var file = OpenFile(first: number, copyCount: copyCount())
        if let current, current.copyCount == file.copyCount, number < current.first + Self.roundsPerFileMax { file = current }
        let line = try Self.line(from: file.last, to: manifest)
        if file.byteCount == 0 { try fileSystem.delete(path(file.first)) }
        try fileSystem.write(line, to: path(file.first), at: file.byteCount)
        try fileSystem.sync(path(file.first))
        if file.byteCount == 0 { try fileSystem.syncDirectory(directory) }
        file.byteCount += UInt64(line.count)
        file.last = manifest
        current = file
    }

    func last(where isWanted: (GenerationManifest) -> Bool = { _ in true }) throws(StorageError) -> GenerationManifest? {
        for first in try firstRoundNumbers().reversed() {
            if let found = try read(first).rounds.last(where: isWanted) { return found }
        }
        return nil
    }

    /// Returns the paths of the damaged files that may have recorded a backup round later than `round`.
    func damagedPaths(after round: UInt64 = 0) throws -> [String] {
        let all = try firstRoundNumbers()
        return try all.dropFirst(all.lastIndex { $0 <= round } ?? 0).filter { try read($0).isDamaged }.map(path)
    }

    private func path(_ first: UInt64) -> String { "\(directory)/rounds.\(first).jsonl" }

    private func firstRoundNumbers() throws(StorageError) -> [UInt64] {
        let names = try fileSystem.names(in: directory).filter { $0.hasPrefix("rounds.") && $0.hasSuffix(".jsonl") }
        return names.compactMap { UInt64($0.dropFirst("rounds.".count).dropLast(".jsonl".count)) }.sorted()
    }

    /// Parses the file that starts at round `first`, up to any damage. A truncated last line does not count as damage.
    private func read(_ first: UInt64) throws(StorageError) -> (rounds: [GenerationManifest], isDamaged: Bool) {
        let bytes = try fileSystem.read(path(first), at: 0, count: Int(try fileSystem.byteCount(of: path(first)) ?? 0))
        let decoder = JSONDecoder()
        var rounds: [GenerationManifest] = []
        for line in bytes.split(separator: Self.lineFeed, omittingEmptySubsequences: false).dropLast() {
            guard ChecksummedJSON.isIntact(line) else { return (rounds, true) }
            let stepped = rounds.last.flatMap { try? decoder.decode(Delta.self, from: Data(line)).applied(to: $0) }
            guard let next = stepped ?? (try? decoder.decode(GenerationManifest.self, from: Data(line))), next.isValid, next.round != nil
            else {
                return (rounds, true)
            }
            rounds.append(next)
        }
        return (rounds, false)
    }

    private static func line(from former: GenerationManifest?, to manifest: GenerationManifest) throws -> [UInt8] {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .sortedKeys
        let before = former?.ends ?? [:]
        let step = Delta(until: manifest.until, ends: manifest.ends.filter { before[$0.key] != $0.value })
        let text = try former.map(step.applied) == manifest ? encoder.encode(step) : encoder.encode(manifest)
        return Array(ChecksummedJSON.addingChecksum(to: String(decoding: text, as: UTF8.self)).utf8) + [lineFeed]
    }
}
