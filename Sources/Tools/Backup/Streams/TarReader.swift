import DecreeClient
package import DecreeClusterFile
import Foundation

/// Unpacks a backup archived by `decree backup --out -` or `tar`. It creates only files and directories, and none outside its directory.
package struct TarReader {
    private let stream: StandardStream
    private let directory: String
    private var offset: Int = 0
    private var isTruncated = false
    /// The attributes that extension headers set for the next member.
    private var attributes: [String: String] = [:]

    private static let attributeBytesMax: UInt64 = 1 << 20
    private static let compressionFormats: [(name: String, magic: [UInt8])] = [
        ("gzip", [0x1F, 0x8B]), ("zstd", [0x28, 0xB5, 0x2F, 0xFD]), ("xz", [0xFD, 0x37, 0x7A, 0x58]), ("bzip2", [0x42, 0x5A, 0x68]),
        ("lz4", [0x04, 0x22, 0x4D, 0x18]),
    ]

    /// Unpacks into `directory`, which must be empty. Returns the path of the backup, which the archive may have nested in directories.
    /// With `salvages`, a truncated stream is unpacked as far as it goes.
    package static func unpack(_ stream: StandardStream, into directory: String, salvages: Bool = false) throws(ExitFailure) -> String {
        var reader = TarReader(stream: stream, directory: directory)
        do throws(ExitFailure) {
            while let header = try reader.nextHeader() { try reader.extractMember(header) }
            try reader.readEnd()
        } catch {
            guard salvages, reader.isTruncated else { throw error }
            printNow("THE REST OF THE BACKUP IS LOST: \(error)")
        }
        var path = directory
        while let names = try? FileManager.default.contentsOfDirectory(atPath: path), names.count == 1 { path += "/\(names[0])" }
        return path
    }

    /// Throws with advice if `path`, given as a single-file backup, is really an archive.
    static func refuseArchive(at path: String) throws(ExitFailure) {
        guard let start = try? FileHandle(forReadingAtPath: path)?.read(upToCount: TarHeader.blockBytes) else { return }
        guard TarHeader(Array(start)) == nil else {
            throw .usage("\(path) is a tar archive: unpack it, or for restore, export and verify write - in its place, and add < \(path)")
        }
        guard let name = compressionFormat(of: Array(start)) else { return }
        throw .usage(
            "\(path) is compressed: unpack it, or for restore, export and verify write - in its place, and pipe it in with \(name) -dc")
    }

    private init(stream: StandardStream, directory: String) {
        self.stream = stream
        self.directory = directory
    }

    private static func compressionFormat(of start: [UInt8]) -> String? { compressionFormats.first { start.starts(with: $0.magic) }?.name }

    /// Reads the next member's header. Nil at the first of the two empty blocks that end an archive.
    private mutating func nextHeader() throws(ExitFailure) -> TarHeader? {
        guard offset > 0 else { return try firstHeader() }
        let block = try read(TarHeader.blockBytes, in: "a header")
        if block.allSatisfy({ $0 == 0 }) { return nil }
        guard let header = TarHeader(block) else { throw damagedHeaderFailure }
        return header
    }

    private mutating func firstHeader() throws(ExitFailure) -> TarHeader {
        let block = try stream.read(TarHeader.blockBytes)
        offset = block.count
        if let header = TarHeader(block) { return header }
        guard !block.isEmpty else {
            throw .inputOutput("the stream is empty: check the command that writes it; docker and kubectl need -i")
        }
        if let name = Self.compressionFormat(of: block) { throw .inputOutput("the stream is compressed: pipe it through \(name) -d") }
        guard !block.starts(with: "SQLite format".utf8) else {
            throw .inputOutput("the stream is a SQLite file: name that file instead of -")
        }
        guard block.count == TarHeader.blockBytes else { throw recordTruncation(in: "a header") }
        throw .inputOutput("the stream is not a tar archive: pipe in what decree backup --out - has written")
    }

    private mutating func extractMember(_ listed: TarHeader) throws(ExitFailure) {
        var header = listed
        switch header.kind {
        case .file?, .directory?:
            header.name = attributes["path"] ?? header.name
            header.byteCount = attributes["size"].flatMap { UInt64($0) } ?? header.byteCount
            attributes = [:]
            guard header.kind == .file else { return }
            let isMetadata = header.name.split(separator: "/").contains { MacMetadata.matches($0) }
            if isMetadata { try readContents(of: header) { _ in } } else { try writeFile(header) }
        case .longName?: attributes["path"] = TarHeader.text(try readAttributes(header)[...])
        case .attributes?: try parsePaxRecords(try readAttributes(header).prefix(Int(header.byteCount)))
        case .globalAttributes?: _ = try readAttributes(header)
        case nil: throw .inputOutput("the stream has '\(header.name)', a link or a special file: pack only the files of a backup")
        }
    }

    /// Parses pax extended headers, each of the form `LENGTH NAME=VALUE\n`. The value of an extended attribute may contain any bytes.
    private mutating func parsePaxRecords(_ bytes: ArraySlice<UInt8>) throws(ExitFailure) {
        var rest = bytes
        while rest.first ?? 0 != 0 {
            let digits = rest.prefix { $0 != UInt8(ascii: " ") }
            guard let length = Int(TarHeader.text(digits)), length > digits.count, length <= rest.count else { throw damagedHeaderFailure }
            let record = rest.prefix(length - 1).dropFirst(digits.count + 1)
            let name = TarHeader.text(record.prefix { $0 != UInt8(ascii: "=") })
            guard !name.hasPrefix("GNU.sparse.") else {
                throw .inputOutput("the stream has a sparse file: unpack it with tar, and name that directory")
            }
            if name == "path" || name == "size" { attributes[name] = String(decoding: record.dropFirst(name.count + 1), as: UTF8.self) }
            rest = rest.dropFirst(length)
        }
    }

    private mutating func readAttributes(_ header: TarHeader) throws(ExitFailure) -> [UInt8] {
        guard header.byteCount <= Self.attributeBytesMax else { throw damagedHeaderFailure }
        return try read(Int(header.byteCount) + header.paddingBytes, in: "a header")
    }

    private mutating func writeFile(_ header: TarHeader) throws(ExitFailure) {
        let path = try makeParents(of: header.name)
        let file = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o600)
        guard file >= 0 else { throw OutputFile.failure("make", path) }
        defer { close(file) }
        try readContents(of: header) { (chunk) throws(ExitFailure) in try OutputFile.write(chunk, to: file, named: path) }
    }

    private mutating func readContents(of header: TarHeader, _ take: ([UInt8]) throws(ExitFailure) -> Void) throws(ExitFailure) {
        var rest = header.byteCount
        while rest > 0 {
            let chunk = try stream.read(Int(min(rest, UInt64(StandardStream.chunkBytes))))
            guard !chunk.isEmpty else { throw recordTruncation(in: header.name) }
            offset += chunk.count
            try take(chunk)
            rest -= UInt64(chunk.count)
        }
        _ = try read(header.paddingBytes, in: header.name)
    }

    /// Creates the member's parent directories, and returns its path. It splits on bytes, as the kernel does, since a slash followed by a
    /// combining mark is a single `Character`.
    private func makeParents(of name: String) throws(ExitFailure) -> String {
        let slash = UInt8(ascii: "/")
        let parts = name.utf8.split(separator: slash).map { String(decoding: $0, as: UTF8.self) }
        guard name.utf8.first != slash, !name.utf8.contains(0), !parts.contains(".."), let last = parts.last else {
            throw .inputOutput("the stream has '\(name)', which leads out of its directory: pack a backup with tar -C DIRECTORY -c .")
        }
        var path = directory
        for part in parts.dropLast() {
            path += "/\(part)"
            guard mkdir(path, 0o700) == 0 || errno == EEXIST else { throw OutputFile.failure("make", path) }
        }
        return "\(path)/\(last)"
    }

    /// Reads the end mark and all padding after it, so that the process that writes the archive does not fail on a closed pipe.
    private mutating func readEnd() throws(ExitFailure) {
        var chunk = try read(TarHeader.blockBytes, in: "its end mark")
        while !chunk.isEmpty {
            guard chunk.allSatisfy({ $0 == 0 }) else {
                throw .inputOutput("the stream goes on behind its end mark: pipe in only one backup")
            }
            chunk = try stream.read(StandardStream.chunkBytes)
        }
    }

    private mutating func read(_ count: Int, in part: String) throws(ExitFailure) -> [UInt8] {
        let bytes = try stream.read(count)
        offset += bytes.count
        guard bytes.count == count else { throw recordTruncation(in: part) }
        return bytes
    }

    private mutating func recordTruncation(in part: String) -> ExitFailure {
        isTruncated = true
        return .inputOutput("the stream is truncated after \(offset) bytes, in \(part): fetch it again, or take another backup")
    }

    private var damagedHeaderFailure: ExitFailure {
        .inputOutput("the stream has a damaged header at byte \(offset - TarHeader.blockBytes): fetch it again, or take another backup")
    }
}
