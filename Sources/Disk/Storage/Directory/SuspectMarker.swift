import DecreeSQLite

/// A marker file which says that a table or a ledger may be damaged. While it exists, a table must not be used before all of its rows are
/// checked, and a ledger not before it is repaired. Its text gives the reason. It is not synced: if a crash loses it, the damage is found
/// again.
struct SuspectMarker {
    private static let reasonBytesMax = 400

    private let path: String
    /// The path of the table's file of page checksums. Nil if the marker is for a ledger, which has no such file.
    private let pageChecksumsPath: String?
    private let fileSystem: any StorageFileSystem

    init(ofTable path: String, _ fileSystem: any StorageFileSystem) {
        self.path = path + TableFiles.damageMarkerFileSuffix
        pageChecksumsPath = path + TableFiles.pageChecksumsFileSuffix
        self.fileSystem = fileSystem
    }

    init(ofLedgerIn directory: String, _ fileSystem: any StorageFileSystem) {
        path = directory + "/DAMAGED"
        pageChecksumsPath = nil
        self.fileSystem = fileSystem
    }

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
            if let pageChecksumsPath { try fileSystem.delete(pageChecksumsPath) }
        }
    }

    func remove() throws(StorageError) { try fileSystem.delete(path) }
}
