import DecreeHashing
import DecreeSQLite

/// One record of a table's file of page checksums (`-sums`). All numbers are little-endian:
///
///     kind u32, page count u32, word count u32, words u32…, checksum u64
///
/// Each record's checksum is seeded with that of the record before it, so a record is valid only at its own position in the file.
enum ChecksumRecord {
    /// Record kind 1, which begins the file: the checksum of every page of the table.
    case allPageChecksums([UInt32])
    /// Record kind 3: the number and checksum of each page that a transaction writes. It is recorded before the commit, so a crash can
    /// leave a record whose transaction was never committed.
    case commit([PageVersion], pageCount: Int)
    /// Record kind 4: a checkpoint has made all earlier commits durable in the table's main file.
    case checkpoint

    /// A position between two records: the byte offset, and the checksum of the preceding record, which seeds that of the next one.
    struct FilePosition: Sendable {
        var offset = 0
        var previousRecordChecksum: UInt64 = 0
    }

    /// Release 0.6.0 wrote a first record of this kind if it had computed the checksums before checking the table's rows. They may come
    /// from damaged pages, so such a file is treated as missing.
    static let legacyUnverifiedRecordKind: UInt8 = 2

    private static let headerWordCount = 3

    /// Returns the bytes to write at `position`, and advances `position` past them.
    func encode(at position: inout FilePosition) -> [UInt8] {
        let (kind, pageCount, body): (UInt32, Int, [UInt32]) =
            switch self {
            case .allPageChecksums(let checksums): (1, checksums.count, checksums)
            case .commit(let versions, let pageCount): (3, pageCount, Self.encodedWords(of: versions))
            case .checkpoint: (4, 0, [])
            }
        let words = [kind, UInt32(pageCount), UInt32(body.count)] + body
        var bytes = words.map(\.littleEndian).withUnsafeBytes(Array.init)
        position.previousRecordChecksum = Checksum.of(bytes, seed: position.previousRecordChecksum)
        withUnsafeBytes(of: position.previousRecordChecksum.littleEndian) { bytes += $0 }
        position.offset += bytes.count
        return bytes
    }

    /// Returns the record at `position`, and advances `position` past it. Returns nil if there is no intact record.
    static func decode(_ file: UnsafeRawBufferPointer, at position: inout FilePosition) -> ChecksumRecord? {
        let start = position.offset
        func word(_ index: Int) -> UInt32 { file.loadUnaligned(fromByteOffset: start + 4 * index, as: UInt32.self).littleEndian }
        guard start + 4 * headerWordCount <= file.count else { return nil }
        let body = headerWordCount..<headerWordCount + Int(word(2))
        let end = start + 4 * body.upperBound
        guard end + 8 <= file.count else { return nil }
        let checksum = Checksum.of(UnsafeRawBufferPointer(rebasing: file[start..<end]), seed: position.previousRecordChecksum)
        guard checksum == file.loadUnaligned(fromByteOffset: end, as: UInt64.self).littleEndian else { return nil }
        position = FilePosition(offset: end + 8, previousRecordChecksum: checksum)
        switch word(0) {
        case 1: return .allPageChecksums(body.map(word))
        case 3:
            let starts = stride(from: body.lowerBound, to: body.upperBound - 1, by: 2)
            return .commit(starts.map { PageVersion(page: word($0), checksum: word($0 + 1)) }, pageCount: Int(word(1)))
        case 4: return .checkpoint
        default: return nil
        }
    }

    private static func encodedWords(of versions: [PageVersion]) -> [UInt32] {
        (0..<2 * versions.count).map { $0.isMultiple(of: 2) ? versions[$0 / 2].page : versions[$0 / 2].checksum }
    }
}
