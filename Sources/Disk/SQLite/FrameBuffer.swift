import DecreeCSQLite

/// Buffers a transaction's frames for one write to the write-ahead log, since the system calls cost more than the bytes do.
///
/// Only uncommitted frames stay buffered, and no other connection reads those. The commit frame flushes them all, before SQLite syncs the
/// commit or shows it to readers. The owner must `flush` before it syncs, measures or truncates the file.
struct FrameBuffer {
    typealias WriteFunction = (UnsafeRawBufferPointer, _ offset: Int64) -> Int32

    /// The buffer is flushed at this size. It is small because SQLite's own VFS can write only less than 128 KiB per call.
    private static let bufferedBytesMax: Int = 60 << 10

    private var bytes: [UInt8] = []
    private var startOffset: Int64 = 0

    private var endOffset: Int64 { startOffset + Int64(bytes.count) }

    mutating func write(_ chunk: UnsafeRawBufferPointer, at offset: Int64, isDue: Bool, _ write: WriteFunction) -> Int32 {
        if offset != endOffset {
            let code = flush(write)
            guard code == SQLITE_OK else { return code }
            startOffset = offset
        }
        bytes.append(contentsOf: chunk)
        guard isDue || bytes.count >= Self.bufferedBytesMax else { return SQLITE_OK }
        let code = flush(write)
        // If the write failed, drop this chunk from the buffer, so that a later flush does not write a commit that was reported as failed.
        if code != SQLITE_OK { bytes.removeLast(chunk.count) }
        return code
    }

    mutating func flushIfReadOverlaps(count: Int32, at offset: Int64, _ write: WriteFunction) -> Int32 {
        offset < endOffset && offset + Int64(count) > startOffset ? flush(write) : SQLITE_OK
    }

    /// Writes the buffered frames. After an error they stay buffered, since SQLite may continue the transaction.
    mutating func flush(_ write: WriteFunction) -> Int32 {
        guard !bytes.isEmpty else { return SQLITE_OK }
        let code = bytes.withUnsafeBytes { write($0, startOffset) }
        guard code == SQLITE_OK else { return code }
        startOffset = endOffset
        bytes.removeAll(keepingCapacity: true)
        return SQLITE_OK
    }
}
