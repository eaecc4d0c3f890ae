import DecreeSQLite

/// The marker file `table-N.sqlite-suspect`, which says that the table may be damaged. While it exists, the table must not be used before
/// all of its rows are checked. Its text gives the reason. It is not synced: if a crash loses it, the damage is found again.
struct SuspectTableMarker {
    private static let reasonBytesMax = 400

    private let tablePath: String
    private let fileSystem: any StorageFileSystem

    init(ofTable path: String, _ fileSystem: any StorageFileSystem) {
        tablePath = path
        self.fileSystem = fileSystem
    }

    private var path: String { tablePath + TableFiles.damageMarkerFileSuffix }

    /// Returns the reason that the marker file gives for suspecting damage, or nil if there is no such file.
    func readReason() throws(StorageError) -> String? {
        guard try fileSystem.byteCount(of: path) != nil else { return nil }
        // Ignore a read error: the text is only for a log message, and a marker file that another Unix user has written may be unreadable.
        let bytes = (try? fileSystem.read(path, at: 0, count: Self.reasonBytesMax))?.prefix { $0 >= UInt8(ascii: " ") } ?? []
        return bytes.isEmpty ? "it is marked as suspect" : String(decoding: bytes, as: UTF8.self)
    }

    func create(_ reason: String) throws(StorageError) {
        guard try fileSystem.byteCount(of: path) == nil else { return }
        do throws(StorageError) {
            try fileSystem.write(Array((reason + "\n").utf8), to: path, at: 0)
        } catch {
            guard error.kind == .full else { throw error }
            // The disk is too full for the marker file, so delete the file of page checksums instead. That also makes the next opening
            // check the table.
            try fileSystem.delete(tablePath + TableFiles.pageChecksumsFileSuffix)
        }
    }

    func remove() throws(StorageError) { try fileSystem.delete(path) }
}
