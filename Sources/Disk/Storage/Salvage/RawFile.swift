import DecreeSQLite
import Glibc

/// Reads a file whose disk may have bad sectors. These read as zeros, and so does all behind the file's end.
final class RawFile {
    static let sectorBytes = 512

    let byteCount: Int
    private let path: String
    private let descriptor: Int32

    /// Nil if there is no such file.
    init?(_ path: String) throws(StorageError) {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        if descriptor < 0, errno == ENOENT { return nil }
        guard descriptor >= 0 else { throw FileSystem.failure("open", path) }
        self.path = path
        self.descriptor = descriptor
        byteCount = lseek(descriptor, 0, SEEK_END)
        guard byteCount >= 0 else { throw FileSystem.failure("read", path) }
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
                // File systems with checksums of their own report a bad one in several ways.
                guard [EIO, EBADMSG, EUCLEAN, EILSEQ, ENODATA].contains(errno) else { throw FileSystem.failure("read", path) }
                if hasFailed { done += wanted }
                hasFailed = true
            }
        }
        return bytes
    }
}

extension [UInt8] {
    /// A big-endian number. Bytes beyond the end count as zeros.
    func number(at offset: Int, width: Int) -> Int {
        var number = 0
        for index in offset..<offset + width { number = number << 8 | (index < count ? Int(self[index]) : 0) }
        return number
    }

    /// Reads one of SQLite's variable-length integers, and moves `offset` behind it. Nil if the bytes end before it does.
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
