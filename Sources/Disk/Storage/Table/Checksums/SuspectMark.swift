import DecreeSQLite

/// The file `table-N.sqlite-suspect`, which says why a table must not be used before all of its rows are checked. It need not be durable,
/// since the damage would be found again.
struct SuspectMark {
    private static let reasonBytesMax = 400

    private let tablePath: String
    private let fileSystem: any StorageFileSystem

    init(ofTable path: String, _ fileSystem: any StorageFileSystem) {
        tablePath = path
        self.fileSystem = fileSystem
    }

    private var path: String { tablePath + TableFiles.suspectSuffix }

    /// Nil without a mark.
    func reason() throws(StorageError) -> String? {
        guard try fileSystem.byteCount(of: path) != nil else { return nil }
        // The text is only for the log, and another user's mark may be unreadable.
        let bytes = (try? fileSystem.read(path, at: 0, count: Self.reasonBytesMax))?.prefix { $0 >= UInt8(ascii: " ") } ?? []
        return bytes.isEmpty ? "it is marked as suspect" : String(decoding: bytes, as: UTF8.self)
    }

    func set(_ reason: String) throws(StorageError) {
        guard try fileSystem.byteCount(of: path) == nil else { return }
        do throws(StorageError) {
            try fileSystem.write(Array((reason + "\n").utf8), to: path, at: 0)
        } catch {
            guard error.kind == .full else { throw error }
            // A table without sums is checked too.
            try fileSystem.delete(tablePath + TableFiles.checksumsSuffix)
        }
    }

    func remove() throws(StorageError) { try fileSystem.delete(path) }
}
