package import DecreeClient
import DecreeClusterFile
import DecreeCommands
package import DecreeRDB
import DecreeRows
import DecreeShardState
import DecreeSharding
import Foundation

/// `decree export`: writes a backup's shards into one RDB file.
package struct BackupExport {
    private let filter: KeyFilter
    private let dialect: RDBDialect
    private let includesLibraries: Bool

    package init(_ filter: KeyFilter, dialect: RDBDialect, includesLibraries: Bool) {
        self.filter = filter
        self.dialect = dialect
        self.includesLibraries = includesLibraries
    }

    /// Exports the keys as of `point`. The backup's path and `out` may each be `-`, for standard input or output.
    package func run(from backup: [String], at point: RestorePoint, requiring requiredKeys: KeyFilter?, to out: String) throws {
        var dataLossFailure: ExitFailure?
        func export(to path: String) throws {
            guard !FileManager.default.fileExists(atPath: path) else {
                throw ExitFailure.configuration("\(path) is there already: name a new file")
            }
            let folder = URL(fileURLWithPath: path).deletingLastPathComponent().path
            guard access(folder, W_OK) == 0 else { throw OutputFile.failure("write", path) }
            dataLossFailure = try PastKeys.with(backup, at: point, requiring: requiredKeys, in: folder) {
                try write($0, to: path, named: BackupOutput.name(of: out))
            }
        }
        if out == StandardStream.path {
            let stream = try StandardStream.reserveOutput()
            // Write a file first: any key may be refused, and output to a stream can't be undone.
            try ScratchDirectory.with { directory in
                try export(to: "\(directory)/dump.rdb")
                try stream.write(fileAt: "\(directory)/dump.rdb")
                try stream.finish()
            }
        } else {
            try export(to: out)
        }
        if let dataLossFailure { throw dataLossFailure }
    }

    private func write(_ keys: PastKeys, to path: String, named name: String) throws {
        let file = try OutputFile(path)
        var writer = RDBFileWriter(dialect)
        var keyCount = 0
        var libraries: Set<Bytes> = []
        var progress = ThrottledProgressLine()
        func write(_ all: [FunctionLibrary]) {
            for library in all where includesLibraries && libraries.insert(library.name).inserted { writer.write(library: library.source) }
        }
        try keys.forEachKey(in: filter, libraries: write) { key, rows in
            let isWritten: Bool = try KeyExport(rows).write(key, to: &writer) { writer in
                try checkDialect(of: writer, key)
                if writer.byteCount >= 1 << 20 { try file.write(writer.takeBytes()) }
            }
            keyCount += isWritten ? 1 : 0
            progress.print("has written \(counted(keyCount, "key"))")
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
