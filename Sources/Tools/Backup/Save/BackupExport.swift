import DecreeClient
import DecreeClusterFile
import DecreeCommands
import DecreeNodeDirectory
package import DecreeRDB
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStorage
import Foundation

/// `decree export`: makes one RDB file of a backup's shards.
package struct BackupExport {
    private let paths: [String]
    private let out: String
    private let dialect: RDBDialect
    private let includesLibraries: Bool

    /// Both paths may be `-`.
    package static func run(from backup: String, to out: String, dialect: RDBDialect, includesLibraries: Bool) throws {
        func export(to path: String) throws {
            try ScratchDirectory.withBackup(at: backup) {
                try BackupExport(backup: $0, out: path, dialect: dialect, includesLibraries: includesLibraries).write(
                    named: BackupOutput.name(of: out))
            }
        }
        guard out == StandardStream.path else { return try export(to: out) }
        let stream: StandardStream = try StandardStream.takeOutput()
        // Any key may be refused, and a stream can't be taken back.
        try ScratchDirectory.with { directory in
            try export(to: "\(directory)/dump.rdb")
            try stream.write(fileAt: "\(directory)/dump.rdb")
            try stream.finish()
        }
    }

    private init(backup: String, out: String, dialect: RDBDialect, includesLibraries: Bool) throws(ExitFailure) {
        self.includesLibraries = includesLibraries
        self.out = out
        self.dialect = dialect
        guard !FileManager.default.fileExists(atPath: out) else { throw .configuration("\(out) is there already: name a new file") }
        var isDirectory: ObjCBool = false
        guard FileManager.default.fileExists(atPath: backup, isDirectory: &isDirectory) else {
            _ = try failing { try FileLookup.exists(backup) }
            throw .configuration("\(backup) is not there: name the directory or the file that decree backup has made")
        }
        guard isDirectory.boolValue else {
            guard !BackupManifest.lacksItsLog(backup) else {
                throw .configuration("\(backup) lacks the writes of its log: export what decree backup or decree restore --out has made")
            }
            BackupManifest.whole(ofFile: backup).map(printWarning)
            paths = [backup]
            return
        }
        let manifest: BackupManifest = try BackupManifest.read(backup)
        let shards: [BackupManifest.Shard] = manifest.shards
        manifest.warning.map(printWarning)
        for shard in shards { try RestorePlan.check("\(backup)/\(shard.file)", shard) }
        paths = shards.map { "\(backup)/\($0.file)" }
    }

    private func write(named name: String) throws {
        let file: OutputFile = try OutputFile(out)
        var writer: RDBFileWriter = RDBFileWriter(dialect)
        var keyCount: Int = 0
        var libraries: Set<Bytes> = []
        var progress: PeriodicLine = PeriodicLine()
        do {
            for path in paths {
                let table: BackupRows = try BackupRows(path: path, scratchPath: out + ".sqlite.part")
                // Every shard has all libraries.
                for library in table.libraries where includesLibraries && libraries.insert(library.name).inserted {
                    writer.write(library: library.source)
                }
                try table.forEachKey { key, rows in
                    let isWritten: Bool = try KeyExport(rows).write(key, to: &writer) { writer in
                        try checkDialect(of: writer, key)
                        if writer.byteCount >= 1 << 20 { try file.write(writer.takeBytes()) }
                    }
                    keyCount += isWritten ? 1 : 0
                    progress.print("has written \(counted(keyCount, "key"))")
                }
            }
        } catch let error as StorageError {
            throw ExitFailure(error)
        }
        try file.write(writer.finish())
        try file.finish()
        printNow(
            "\(name) has \(counted(keyCount, "key")) and \(counted(libraries.count, "function library", plural: "function libraries"))")
        guard !libraries.isEmpty else { return }
        printNow("a server does not start with a library that it can't load: try that before you need it, or use --without-functions")
    }

    private func checkDialect(of writer: RDBFileWriter, _ key: Key) throws {
        guard !writer.fitsDialect else { return }
        throw ExitFailure.usage(
            "\(KeyText.quoted(Database.name(of: key))) has TTLs of fields, or a stream value of a length that servers store in different ways: "
                + "name the server with --for redis (8.8), valkey (9.1), redis7.4, or without such TTLs redis7.0")
    }
}
