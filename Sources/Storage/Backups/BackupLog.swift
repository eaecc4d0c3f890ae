package import Paxos
import Replica
import Rows

/// The chosen entries behind a backup's copy of a table, in a temporary file. Only one page of them is in memory at a time.
///
/// The file is a row of `LogPage`s, each behind its size, u64.
package final class BackupLog {
    private let path: String
    private let fileSystem: any StorageFileSystem
    private var byteCount: UInt64 = 0
    /// The slot of the table, which the entries follow.
    package let start: Slot
    package private(set) var last: Slot

    private static let sizeByteCount: Int = MemoryLayout<UInt64>.size

    package init(path: String, after start: Slot, medium: StorageMedium) {
        (self.path, fileSystem, self.start, last) = (path, medium.fileSystem, start, start)
    }

    /// Adds an answer of `DECREE LOG READ`, and returns up to which slot that node has entries. Nil if the bytes are no page that follows `last`.
    package func append(page bytes: [UInt8]) throws(StorageError) -> Slot? {
        guard let page = try? LogPage(bytes: bytes) else { return nil }
        guard let first = page.entries.first, let end = page.entries.last else { return min(page.availableUpTo, last) }
        guard first.slot == last.next else { return nil }
        var writer: ByteWriter = ByteWriter(capacity: Self.sizeByteCount + bytes.count)
        writer.write(UInt64(bytes.count))
        writer.write(raw: bytes)
        try fileSystem.write(writer.bytes, to: path, at: byteCount)
        (byteCount, last) = (byteCount + UInt64(writer.count), end.slot)
        return page.availableUpTo
    }

    /// Passes the entries up to `end` to `body`, in their order.
    package func forEachPage(through end: Slot, _ body: ([SlottedEntry]) throws(StorageError) -> Void) throws(StorageError) {
        var (offset, reached): (UInt64, Slot) = (0, start)
        while reached < min(end, last) {
            let head: [UInt8] = try fileSystem.read(path, at: offset, count: Self.sizeByteCount)
            let size: UInt64 = head.reversed().reduce(0) { $0 << 8 | UInt64($1) }
            offset += UInt64(Self.sizeByteCount)
            guard size <= byteCount, let page = try? LogPage(bytes: try fileSystem.read(path, at: offset, count: Int(size))),
                page.entries.first?.slot == reached.next
            else { throw .damaged(path, "it is not what was written: check the disk, and take the backup again") }
            try body(page.entries.filter { $0.slot <= end })
            (offset, reached) = (offset + size, reached.advanced(by: page.entries.count))
        }
    }
}
