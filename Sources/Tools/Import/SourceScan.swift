import DecreeClient
import DecreeClusterFile
import DecreeHashing
import DecreeRDB
import DecreeRESP
import DecreeRESPWriter
import DecreeRows
import Foundation

/// Reads a server that forbids replication, with `SCAN` and `DUMP`.
///
/// It writes what has changed since an earlier scan as an AOF: the new and changed keys in RDB form, and then commands that delete the
/// removed ones. So the file of a first scan is a plain snapshot, though not a point-in-time one.
final class SourceScan {
    private static let caveat: String =
        "reads by SCAN and DUMP instead. That sees each key at a different moment, and no change as it happens: "
        + "only a scan during which no client writes is exact"

    /// Limits for one round trip. The source keeps its replies in memory, and may evict keys for them.
    private static let batchKeysMax: Int = 500
    private static let batchBytesMax: Int = 4 << 20
    /// The most keys per round trip if `MEMORY USAGE` is unavailable. Value sizes can then only be guessed from the previous batch.
    private static let unmeasuredKeysMax: Int = 32

    private(set) var digests = SourceDigests()
    /// The number of changed keys and libraries. Keys that expired are not counted.
    private(set) var changeCount: Int = 0

    private let server: SourceServer
    private let client: NodeClient
    private let previousDigests: SourceDigests?
    /// Writes the RDB data. Nil until a `DUMP` payload has revealed the server's RDB version.
    private var writer: RDBFileWriter?
    /// Whether the server reports absolute expiry times. False if it lacks `PEXPIRETIME`, which came with Redis 7.0.
    private(set) var hasExactTimes: Bool = true
    private var supportsMemoryUsage: Bool = true
    private var progress = ThrottledProgressLine()

    /// Runs the scan, and writes its file to `path`. Throws `QueryError` if another attempt may succeed.
    init(_ server: SourceServer, since previousDigests: SourceDigests?, to path: String) throws {
        self.server = server
        self.previousDigests = previousDigests
        client = try server.connect()
        digests.runID = Bytes(word: try server.info("server")["run_id"] ?? "")
        // Get the connection's ID from `HELLO`, which no ACL rule can forbid.
        let hello = try client.askIfAllowed(["HELLO", "2"])?.items ?? []
        if case .integer(let id)? = hello.drop(while: { $0.text != "id" }).dropFirst().first { digests.clientID = id }
        // Send `READONLY`, since a replica in a Redis Cluster would otherwise redirect each read.
        _ = try client.askIfAllowed(["READONLY"])
        let file = try OutputFile(path, mode: 0o600)
        try readDatabases(into: file)
        try readLibraries()
        var writer = self.writer.take() ?? RDBFileWriter(.common)
        for (name, source) in digests.libraries where previousDigests?.libraries[name] != source {
            writer.write(library: source)
            changeCount += 1
        }
        try file.write(writer.finish())
        if let previousDigests { try file.write(try deletionCommands(since: previousDigests)) }
        try file.finish()
    }

    static func first(of server: SourceServer, to path: String) throws -> SourceScan {
        printNow(caveat)
        do { return try SourceScan(server, since: nil, to: path) } catch let error as QueryError {
            throw ExitFailure.unavailable("the source can't be scanned: \(error)")
        }
    }

    private func readDatabases(into file: borrowing OutputFile) throws {
        let listed = try server.info("keyspace").keys.compactMap { $0.hasPrefix("db") ? UInt64($0.dropFirst(2)) : nil }
        try read(0, into: file)
        // Without `INFO`, only a refused `SELECT` tells where the databases end.
        for database in listed.isEmpty ? Array(1..<1024) : listed.sorted() where database > 0 {
            let reply = try replies(to: [[Bytes(word: "SELECT"), Bytes(word: database)]])[0]
            if listed.isEmpty, let error = reply.errorText.map(QueryError.init(reply:)), error.isForbidden {
                if previousDigests == nil, error.code == .noperm { printNow("can't see the databases from \(database) on: \(error)") }
                return
            }
            try requireSuccess(reply, of: "SELECT")
            try read(database, into: file)
        }
    }

    private func read(_ database: UInt64, into file: borrowing OutputFile) throws {
        let names = try names()
        var rest = names[...]
        var count = 1
        while !rest.isEmpty {
            var byteCount = 0
            for round in try batches(of: rest.prefix(count)) {
                byteCount += try read(round, in: database)
                try file.write(writer?.takeBytes() ?? [])
            }
            rest = rest.dropFirst(count)
            count = max(
                1,
                min(
                    2 * count, count * Self.batchBytesMax / max(byteCount, 1),
                    supportsMemoryUsage ? Self.batchKeysMax : Self.unmeasuredKeysMax
                ))
            progress.print("has scanned \(names.count - rest.count) of the \(names.count) keys of database \(database)")
        }
    }

    /// Splits the names into batches whose values fit one round trip.
    private func batches(of names: ArraySlice<Bytes>) throws -> [ArraySlice<Bytes>] {
        guard supportsMemoryUsage else { return [names] }
        let command = ["MEMORY", "USAGE"].map(Bytes.init(word:))
        let sizes = try replies(to: names.map { command + [$0] })
        supportsMemoryUsage = sizes[0].errorText == nil
        var batches: [ArraySlice<Bytes>] = []
        var start = names.startIndex
        var byteCount = 0
        for case (let index, .integer(let size)) in zip(names.indices, sizes) {
            if byteCount >= Self.batchBytesMax {
                batches.append(names[start..<index])
                start = index
                byteCount = 0
            }
            byteCount += min(max(Int(size), 0), Self.batchBytesMax)
        }
        return batches + [names[start...]]
    }

    /// Returns the selected database's key names, without `SCAN`'s duplicates. They are sorted, which speeds up writing them.
    private func names() throws -> [Bytes] {
        var names: Set<Bytes> = []
        var cursor = Bytes(word: 0)
        repeat {
            let reply = try replies(to: [[Bytes(word: "SCAN"), cursor, Bytes(word: "COUNT"), Bytes(word: 2000)]])[0]
            try requireSuccess(reply, of: "SCAN")
            guard reply.items.count == 2, let next = reply.items[0].bulk else { throw QueryError("the answer to SCAN has an unknown form") }
            names.formUnion(reply.items[1].items.compactMap(\.bulk))
            cursor = next
        } while cursor != Bytes(word: 0)
        return names.sorted { $0.precedes($1) }
    }

    /// Reads the keys' values and expiry times. Returns the size of the payloads.
    private func read(_ names: ArraySlice<Bytes>, in database: UInt64) throws -> Int {
        let timeCommand = hasExactTimes ? "PEXPIRETIME" : "PTTL"
        let now = ValueComparison.now
        let requests = [timeCommand, "DUMP"].map(Bytes.init(word:)).flatMap { command in names.map { [command, $0] } }
        let replies = try replies(to: requests)
        if hasExactTimes, replies[0].errorText != nil {
            hasExactTimes = false
            return try read(names, in: database)
        }
        for (name, (time, dump)) in zip(names, zip(replies, replies[names.count...])) {
            try requireSuccess(dump, of: "DUMP")
            try requireSuccess(time, of: timeCommand)
            guard case .integer(let number) = time, number >= -1, let payload = dump.bulk else { continue }
            add(name, payload, expiresAt: hasExactTimes || number == -1 ? number : min(number, .max - now) + now, in: database)
        }
        return replies.reduce(0) { $0 + $1.byteCount }
    }

    private func add(_ name: Bytes, _ payload: Bytes, expiresAt: Int64, in database: UInt64) {
        var digest = SourceDigests.Digest(checksum: Checksum.of(payload), expiresAt: expiresAt)
        defer { digests.databases[database, default: [:]][name] = digest }
        if let old = previousDigests?.databases[database]?[name], old.checksum == digest.checksum,
            (Int128(old.expiresAt) - Int128(expiresAt)).magnitude <= (hasExactTimes ? 0 : 1000)
        {
            return digest = old
        }
        if writer == nil { writer = RDBFileWriter(forDumpsLike: payload) }
        writer?.write(dump: payload, named: name, in: database, expiresAt: UInt64(exactly: expiresAt))
        changeCount += 1
    }

    private func readLibraries() throws {
        let reply = try replies(to: [["FUNCTION", "LIST", "WITHCODE"].map(Bytes.init(word:))])[0]
        if let error = reply.errorText, QueryError(reply: error).isForbidden {
            if previousDigests == nil { printNow("can't see function libraries, if there are any: \(error)") }
            return digests.libraries = previousDigests?.libraries ?? [:]
        }
        try requireSuccess(reply, of: "FUNCTION")
        for library in reply.items {
            if let name = library.items.dropFirst().first?.bulk { digests.libraries[name] = library.items.last?.bulk }
        }
    }

    private func deletionCommands(since previousDigests: SourceDigests) throws -> Bytes {
        let now = ValueComparison.now
        var bytes: Bytes = []
        var lostCount = 0
        for database in Database.all {
            let number = UInt64(database.number)
            let gone = (previousDigests.databases[number] ?? [:]).filter { digests.databases[number]?[$0.key] == nil }
            bytes += ImportTarget.bytes(of: gone.keys.map { [Bytes(word: "DEL"), $0] }, in: database)
            lostCount += gone.values.count { $0.expiresAt < 0 || $0.expiresAt > now }
        }
        guard !digests.hasRestarted(since: previousDigests) || 2 * lostCount <= previousDigests.keyCount else {
            throw ExitFailure.unavailable(
                "\(server.address) has restarted, and lacks \(lostCount) of its \(previousDigests.keyCount) keys. "
                    + "Keep the changes received so far with --cut-over --without-source, or \(ImportState.startOverAdvice)")
        }
        let libraries = previousDigests.libraries.keys.filter { digests.libraries[$0] == nil }
        changeCount += lostCount + libraries.count
        return bytes + ImportTarget.bytes(of: libraries.map { [Bytes(word: "FUNCTION"), Bytes(word: "DELETE"), $0] }, in: .first)
    }

    private func replies(to requests: [[Bytes]]) throws -> [Reply] {
        client.send(requests.flatMap { Reply.strings($0).bytes(as: .resp2) })
        return try requests.map { _ in try client.reply(by: .now() + .seconds(SourceServer.silenceSecondsMax)) }
    }

    private func requireSuccess(_ reply: Reply, of command: String) throws {
        guard let error = reply.errorText.map({ QueryError(reply: $0) }) else { return }
        guard error.isForbidden else { throw error }
        throw ExitFailure.unavailable(
            "\(server.address) refuses \(command) too: \(error). Allow its user ~* +\(command.lowercased()), or import its RDB file")
    }
}
