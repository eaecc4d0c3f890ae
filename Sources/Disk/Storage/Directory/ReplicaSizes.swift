/// The disk usage of a replica's files, in bytes.
package struct ReplicaSizes: Hashable, Sendable {
    package var ledgerBytes: UInt64 = 0
    package var ledgerWALBytes: UInt64 = 0
    package var tableBytes: UInt64 = 0
    package var tableWALBytes: UInt64 = 0
    package var snapshotBytes: UInt64 = 0

    /// The sizes of the write-ahead logs that have grown beyond what regular checkpoints allow. The key is the path of the database.
    package private(set) var oversizedWALBytesByPath: [String: UInt64] = [:]

    private static let oversizedWALThresholdBytes: UInt64 = 16 << 20

    package var totalBytes: UInt64 { ledgerBytes + ledgerWALBytes + tableBytes + tableWALBytes + snapshotBytes }

    /// Measures the files in a replica's directory. It opens none of them, since closing one would drop a running replica's SQLite locks
    /// (docs/internals/files.md, rules 2 and 3). A file that is deleted meanwhile counts as empty.
    package init(of directory: String, _ fileSystem: any StorageFileSystem) {
        func size(_ path: String) -> UInt64 { ((try? fileSystem.byteCount(of: path)) ?? nil) ?? 0 }
        func names(_ directory: String) -> [String] { (try? fileSystem.names(in: directory)) ?? [] }
        let ledgerPath = ReplicaDirectory.ledgerPath(directory)
        ledgerBytes = size(ledgerPath)
        ledgerWALBytes = size(ledgerPath + "-wal")
        if ledgerWALBytes > Self.oversizedWALThresholdBytes { oversizedWALBytesByPath[ledgerPath] = ledgerWALBytes }
        // Add up all table files, since the old and the new one both exist for a moment after a snapshot has been installed.
        for name in names(directory) {
            let base = name.hasSuffix("-wal") ? name.dropLast(4) : name[...]
            guard ReplicaDirectory.tableGeneration(ofName: base) != nil else { continue }
            let byteCount = size("\(directory)/\(name)")
            if base == name { tableBytes += byteCount } else { tableWALBytes += byteCount }
            if base != name, byteCount > Self.oversizedWALThresholdBytes { oversizedWALBytesByPath["\(directory)/\(base)"] = byteCount }
        }
        let snapshotsPath = ReplicaDirectory.snapshotsPath(directory)
        for name in names(snapshotsPath) where !name.hasPrefix(".") { snapshotBytes += size("\(snapshotsPath)/\(name)") }
    }
}
