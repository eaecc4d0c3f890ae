import DecreeSQLite

/// A temporary file in which startup tries a repair before it changes any real file. It is deleted with this object, unless it was renamed.
final class RepairScratchFile: Sendable {
    enum Kind: String, CaseIterable {
        case ledger = "ledger.sqlite.copying"
        case table = "table.copying"
    }

    let path: String
    private let directory: String
    private let kind: Kind
    private let fileSystem: any StorageFileSystem

    init(_ kind: Kind, in directory: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        try Self.delete([kind], in: directory, fileSystem)
        path = directory + "/" + kind.rawValue
        self.directory = directory
        self.kind = kind
        self.fileSystem = fileSystem
    }

    deinit { try? Self.delete([kind], in: directory, fileSystem) }

    /// Deletes the copies with their journals, such as those that a crash has left.
    static func delete(_ kinds: [Kind], in directory: String, _ fileSystem: any StorageFileSystem) throws(StorageError) {
        for name in try fileSystem.names(in: directory).sorted() where kinds.contains(where: { name.hasPrefix($0.rawValue) }) {
            try fileSystem.delete(directory + "/" + name)
        }
    }
}
