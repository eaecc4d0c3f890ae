/// The disk usage of a replica's files, in bytes.
package struct ReplicaSizes: Hashable, Sendable {
    package var ledger: UInt64 = 0
    package var ledgerLog: UInt64 = 0
    package var table: UInt64 = 0
    package var tableLog: UInt64 = 0
    package var snapshots: UInt64 = 0

    /// The files whose write-ahead logs are longer than checkpoints leave them, with those lengths.
    package private(set) var longLogs: [String: UInt64] = [:]

    private static let usualLogBytesMax: UInt64 = 16 << 20

    package var total: UInt64 { ledger + ledgerLog + table + tableLog + snapshots }

    /// Looks at the directory of a replica that may be open. It opens no file: see rules 2 and 3 of docs/internals/files.md. A file that is gone by
    /// then counts as empty.
    package init(of directory: String, _ fileSystem: any StorageFileSystem) {
        func size(_ path: String) -> UInt64 { ((try? fileSystem.byteCount(of: path)) ?? nil) ?? 0 }
        func names(_ directory: String) -> [String] { (try? fileSystem.names(in: directory)) ?? [] }
        let ledgerPath = ReplicaDirectory.ledgerPath(directory)
        ledger = size(ledgerPath)
        ledgerLog = size(ledgerPath + "-wal")
        if ledgerLog > Self.usualLogBytesMax { longLogs[ledgerPath] = ledgerLog }
        // After a snapshot has been installed, there are two tables for a moment.
        for name in names(directory) {
            let base = name.hasSuffix("-wal") ? name.dropLast(4) : name[...]
            guard ReplicaDirectory.tableGeneration(ofName: base) != nil else { continue }
            let byteCount = size("\(directory)/\(name)")
            if base == name { table += byteCount } else { tableLog += byteCount }
            if base != name, byteCount > Self.usualLogBytesMax { longLogs["\(directory)/\(base)"] = byteCount }
        }
        let snapshotsPath = ReplicaDirectory.snapshotsPath(directory)
        for name in names(snapshotsPath) where !name.hasPrefix(".") { snapshots += size("\(snapshotsPath)/\(name)") }
    }
}
