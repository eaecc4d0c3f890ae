import DecreeHashing
package import DecreeSQLite

extension StoredTable {
    private static let pagesPerRead = 256

    /// Throws if the table is damaged. It first verifies the page checksums in one sequential read, and checks all rows only if that fails.
    package func checkPagesOrRows() throws(StorageError) {
        // The read transaction keeps a running node from checkpointing later commits into the file meanwhile.
        let isIntact = try ReadOnlyAccess.withConnection(path, .table) { (connection) throws(StorageError) in
            try matchesPageChecksums(connection)
        }
        if isIntact != true { try verifyAllRows() }
    }

    /// Whether all pages match their checksums. False does not prove damage: the checksums may be missing, or be one commit ahead.
    private func matchesPageChecksums(_ connection: borrowing Connection) throws(StorageError) -> Bool {
        guard try SuspectMarker(ofTable: path, FileSystem()).readReason() == nil else { return false }
        let frames = try WriteAheadLog(path: path + "-wal", FileSystem()).committedFrames
        let bytes = try ChecksumFile.bytes(ofTable: path, FileSystem())
        guard let expected = bytes.withUnsafeBytes(ChecksumHistory.init)?.newestPageChecksums else { return false }
        let inLog = Dictionary(frames.map { (Int($0.page), $0.checksum) }) { $1 }
        let pageBytes = DatabaseKind.pageBytes
        for start in stride(from: 0, to: expected.count, by: Self.pagesPerRead) {
            let chunk = try connection.readMainFile(at: start * pageBytes, count: Self.pagesPerRead * pageBytes)
            for index in start..<min(start + Self.pagesPerRead, expected.count) where expected[index] != PageChecksum.unknown {
                let page = chunk.dropFirst((index - start) * pageBytes).prefix(pageBytes)
                let found = inLog[index + 1] ?? page.withUnsafeBytes { PageChecksum.of($0, page: index + 1) }
                guard found == expected[index] else { return false }
            }
        }
        return true
    }
}
