import DecreeCSQLite

/// Gathers the frames of a transaction for one write to the write-ahead log, since the calls cost the kernel more than the bytes do.
///
/// Only frames that commit nothing stay here, and no other connection reads those. The frame that commits takes them all to the file, before
/// SQLite syncs or shows it. The owner has to `flush` before it syncs, measures or truncates the file.
struct FrameBuffer {
    typealias Write = (UnsafeRawBufferPointer, _ offset: Int64) -> Int32

    /// SQLite's own VFS writes less than 128 KiB at once.
    private static let gatheredBytesMax: Int = 60 << 10

    private var bytes: [UInt8] = []
    private var start: Int64 = 0

    private var end: Int64 { start + Int64(bytes.count) }

    mutating func write(_ chunk: UnsafeRawBufferPointer, at offset: Int64, isDue: Bool, _ write: Write) -> Int32 {
        if offset != end {
            let code: Int32 = flush(write)
            guard code == SQLITE_OK else { return code }
            start = offset
        }
        bytes.append(contentsOf: chunk)
        guard isDue || bytes.count >= Self.gatheredBytesMax else { return SQLITE_OK }
        let code: Int32 = flush(write)
        // A commit that has failed must not reach the file later.
        if code != SQLITE_OK { bytes.removeLast(chunk.count) }
        return code
    }

    mutating func willRead(count: Int32, at offset: Int64, _ write: Write) -> Int32 {
        offset < end && offset + Int64(count) > start ? flush(write) : SQLITE_OK
    }

    /// After an error the frames stay, since SQLite may go on with the transaction.
    mutating func flush(_ write: Write) -> Int32 {
        guard !bytes.isEmpty else { return SQLITE_OK }
        let code: Int32 = bytes.withUnsafeBytes { write($0, start) }
        guard code == SQLITE_OK else { return code }
        start = end
        bytes.removeAll(keepingCapacity: true)
        return SQLITE_OK
    }
}
