import DecreeClusterFile
import DecreeRows
import Foundation

/// What a scan has found, in enough detail for the next scan to tell what has changed.
struct SourceDigests {
    struct Digest {
        let checksum: UInt64
        /// The key's expiry time in milliseconds since 1970, or -1 if it has no TTL.
        let expiresAt: Int64
    }

    /// The server's `run_id`. Empty if it reports none.
    var runID: Bytes = []
    /// The ID of the scan's connection, or 0. A server numbers its connections from startup, so a lower ID reveals a restart.
    var clientID: Int64 = 0
    /// The source code of each function library, by library name.
    var libraries: [Bytes: Bytes] = [:]
    var databases: [UInt64: [Bytes: Digest]] = [:]

    var keyCount: Int { databases.values.reduce(0) { $0 + $1.count } }

    init() {}

    func hasRestarted(since earlier: SourceDigests) -> Bool {
        runID != earlier.runID || runID.isEmpty && clientID > 0 && clientID <= earlier.clientID
    }

    init(path: String) throws(ExitFailure) {
        let data = FileManager.default.contents(atPath: path) ?? Data()
        do { try data.withUnsafeBytes { try read($0) } } catch {
            throw .inputOutput("\(path) is missing or damaged: \(ImportState.startOverAdvice)")
        }
    }

    private mutating func read(_ bytes: UnsafeRawBufferPointer) throws {
        var reader = ByteReader(bytes)
        runID = try reader.readCounted()
        clientID = try reader.read()
        for _ in 0..<(try reader.readVarint()) {
            let name = try reader.readCounted()
            libraries[name] = try reader.readCounted()
        }
        for _ in 0..<(try reader.readVarint()) {
            let database = try reader.readVarint()
            let name = try reader.readCounted()
            databases[database, default: [:]][name] = try Digest(checksum: reader.read(), expiresAt: reader.read())
        }
        try reader.finish()
    }

    func save(to path: String) throws(ExitFailure) {
        var writer = ByteWriter()
        writer.write(counted: runID)
        writer.write(clientID)
        writer.writeVarint(UInt64(libraries.count))
        for (name, source) in libraries {
            writer.write(counted: name)
            writer.write(counted: source)
        }
        writer.writeVarint(UInt64(keyCount))
        for (database, keys) in databases {
            for (name, digest) in keys {
                writer.writeVarint(database)
                writer.write(counted: name)
                writer.write(digest.checksum)
                writer.write(digest.expiresAt)
            }
        }
        let file = try OutputFile(path, mode: 0o600)
        try file.write(writer.bytes)
        try file.finish()
    }
}
