import DecreeSQLite
import Glibc

/// Reads a file whose disk may have bad sectors. An unreadable sector reads as zeros, and so does anything beyond the end of the file.
final class RawFile {
    static let sectorBytes = 512

    let byteCount: Int
    private let path: String
    private let descriptor: Int32

    /// Opens the file for reading. Returns nil if it does not exist.
    init?(_ path: String) throws(StorageError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        if descriptor < 0, errno == ENOENT { return nil }
        guard descriptor >= 0 else { throw FileSystem.errnoError("open", path) }
        self.path = path
        self.descriptor = descriptor
        byteCount = lseek(descriptor, 0, SEEK_END)
        guard byteCount >= 0 else { throw FileSystem.errnoError("read", path) }
    }

    deinit { close(descriptor) }

    func read(at offset: Int, count: Int) throws(StorageError) -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: count)
        var done = 0
        var hasFailed = false
        while done < count {
            let wanted = hasFailed ? min(count - done, Self.sectorBytes - (offset + done) % Self.sectorBytes) : count - done
            let got = bytes.withUnsafeMutableBytes { pread(descriptor, $0.baseAddress?.advanced(by: done), wanted, offset + done) }
            if got == 0 { break }
            if got > 0 {
                done += got
            } else if errno != EINTR {
                // These errors mean a bad sector. File systems with checksums of their own differ in which of them they report.
                guard [EIO, EBADMSG, EUCLEAN, EILSEQ, ENODATA].contains(errno) else { throw FileSystem.errnoError("read", path) }
                if hasFailed { done += wanted }
                hasFailed = true
            }
        }
        return bytes
    }
}

extension [UInt8] {
    /// Reads a big-endian integer of `width` bytes. Bytes beyond the end count as zeros.
    func bigEndianInteger(at offset: Int, width: Int) -> Int {
        var number = 0
        for index in offset..<offset + width { number = number << 8 | (index < count ? Int(self[index]) : 0) }
        return number
    }

    /// Reads one of SQLite's variable-length integers, and advances `offset` past it. Returns nil if the bytes end within the integer.
    func varint(at offset: inout Int) -> Int? {
        let last = offset + 8
        var number = 0
        while offset < count {
            let byte = Int(self[offset])
            offset += 1
            if offset > last { return number << 8 | byte }
            number = number << 7 | byte & 0x7F
            if byte < 0x80 { return number }
        }
        return nil
    }
}
