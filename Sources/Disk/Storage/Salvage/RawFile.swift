import DecreeSQLite

/// Reads a file whose disk may have bad sectors. No SQLite connection of this process may have it open.
struct RawFile {
    let byteCount: Int
    private let path: String
    private let fileSystem: any StorageFileSystem

    /// Records the file's size. Returns nil if the file does not exist.
    init?(_ path: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        guard let byteCount = try fileSystem.byteCount(of: path) else { return nil }
        self.byteCount = Int(byteCount)
        self.path = path
        self.fileSystem = fileSystem
    }

    func read(at offset: Int, count: Int) throws(StorageError) -> [UInt8] {
        try fileSystem.readPastBadSectors(path, at: offset, count: count)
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
