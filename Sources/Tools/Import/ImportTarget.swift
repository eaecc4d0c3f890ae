package import DecreeClient
package import DecreeClusterFile
import DecreeCommands
import DecreeGateway
import DecreePaxos
import DecreeProcesses
import DecreeRESP
import DecreeRESPWriter
import DecreeRows
import DecreeSharding
import Foundation

/// The cluster that an import or a key restore writes to. When the current node fails, requests go to another node.
package final class ImportTarget {
    /// The error codes after which the same request may succeed.
    private static let transientErrors: Set<QueryError.Code?> = [
        .unavailable, .busy, .tryagain, .indeterminate, .diskfull, .readonly, .stale,
    ]

    private(set) var cluster: ClusterDescription
    let access: NodeAccess
    private let identity: ClusterIdentity
    let waitSeconds: Int
    private var address: Address
    private var clients: [NodeClient] = []
    private var failureCount: Int = 0

    package init(_ access: NodeAccess, waitSeconds: Int) throws(ExitFailure) {
        self.access = access
        self.waitSeconds = waitSeconds
        do { address = try Address(text: access.endpoint) } catch { throw .usage("--endpoint: \(error)") }
        do {
            let client = try NodeClient(address, access)
            cluster = try Self.cluster(client)
            identity = ClusterIdentity(try client.status(seconds: 10))
        } catch {
            throw error as? ExitFailure ?? .unavailable("\(error); name a node of Decree with --endpoint HOST:PORT")
        }
    }

    private static func cluster(_ client: NodeClient) throws -> ClusterDescription {
        try ParsedFile(text: try client.ask(["DECREE", "CONFIG"], timeoutSeconds: 10).text ?? "", name: "the node's cluster file").cluster
    }

    private var replyTimeoutSeconds: Int { 10 + 2 * Int(cluster.settings.requestTimeout.nanoseconds / 1_000_000_000) }

    /// A parser with the same limits as the cluster's nodes.
    var parser: CommandParser {
        var limits = GatewayLimits()
        limits.raiseToFitLargestValues(cluster.settings)
        return CommandParser(cluster.settings, limits, wallClockMicroseconds: { 0 }, random: { 0 })
    }

    func keyInEachShard(named name: Bytes) -> [Bytes] {
        cluster.owners.map(\.keys).map { range in
            // Use `key` only if the shard also owns every key that has `key` as a prefix.
            let key = range.lower + name
            return range.contains(key) && range.upper?.starts(with: key) != true ? key : range.lower + [0] + name
        }
    }

    /// Returns a key that ends with `name`, and belongs to the same shard as `key`.
    func key(named name: Bytes, inShardOf key: Key) -> Bytes {
        let names = keyInEachShard(named: name)
        let shard = cluster.ordinal(owning: key)
        return names.first { cluster.ordinal(owning: $0) == shard } ?? names[0]
    }

    func isNodeOfCluster(_ server: SourceServer) -> Bool { (try? identity.check(server.connect(), seconds: 10)) != nil }

    /// Returns connection number `index` to the current node, and opens it if needed.
    func client(_ index: Int) throws(QueryError) -> NodeClient {
        while clients.count <= index {
            let client = try NodeClient(address, access, replyBytesMax: 256 << 20)
            try identity.check(client, seconds: 10)
            clients.append(client)
        }
        return clients[index]
    }

    static func bytes(of requests: [[Bytes]], in database: Database) -> Bytes {
        var bytes = Reply.request(["SELECT", String(database.number)])
        for words in requests { bytes += Reply.strings(words).bytes(as: .resp2) }
        return bytes
    }

    /// Reads the replies to `count` requests that `bytes(of:in:)` encoded. Throws if one of them is a transient error.
    func replies(_ count: Int, from client: NodeClient, seconds: Int? = nil) throws -> [Reply] {
        let all = try (0...count).map { _ in try client.reply(by: .now() + .seconds(seconds ?? replyTimeoutSeconds)) }
        let errors = all.compactMap(\.errorText).map(QueryError.init(reply:))
        if let error = errors.first(where: { $0.code == .indeterminate }) { throw error }
        for error in errors {
            if Self.transientErrors.contains(error.code) { throw error }
            if error.code == .noperm || error.code == .noauth {
                throw ExitFailure.configuration("\(error): this command needs a user that may do everything")
            }
        }
        return Array(all.dropFirst())
    }

    /// Sends the requests once, without retrying.
    func attempt(_ requests: [[Bytes]], in database: Database) throws -> [Reply] {
        let client = try client(0)
        client.send(Self.bytes(of: requests, in: database))
        return try replies(requests.count, from: client)
    }

    /// Sends the requests, and retries after a failure. They must be idempotent.
    func ask(_ requests: [[Bytes]], in database: Database) throws -> [Reply] { try retrying { _ in try attempt(requests, in: database) } }

    /// Sends requests that no marker key protects from running late. If their outcome is unknown, it throws instead of failing over, since
    /// the old node could still execute them after newer writes.
    func attemptWithoutFailover(_ requests: [[Bytes]], in database: Database) throws -> [Reply] {
        let client = try client(0)
        client.send(Self.bytes(of: requests, in: database))
        do { return try replies(requests.count, from: client, seconds: max(waitSeconds, replyTimeoutSeconds)) } catch let error
            as QueryError
            where !error.serverReplied || error.code == .indeterminate
        {
            let problem = error.kind == .timeout ? "does not answer" : "the outcome is unknown (\(error))"
            throw ExitFailure.unavailable(
                "\(address) has got \(requests[0][0].uppercasedText), and \(problem). It could still carry that out: "
                    + "restart or stop that node, and then run the command again")
        }
    }

    func askWithoutFailover(_ words: [Bytes], in database: Database) throws -> Reply {
        try retrying { _ in try attemptWithoutFailover([words], in: database)[0] }
    }

    /// The cluster's time, in milliseconds since 1970. This machine's clock may be wrong, and must not make a key count as expired.
    package func time() throws -> Int64 {
        let reply = try ask([[Bytes(word: "TIME")]], in: .first)[0]
        let parts = reply.items.compactMap { $0.text.flatMap { UInt32($0) } }
        guard parts.count == 2 else { throw ExitFailure.unavailable("TIME is answered with \(reply)") }
        return Int64(parts[0]) * 1000 + Int64(parts[1]) / 1000
    }

    /// Calls `body` again after a `QueryError`, with new connections and the current shards. `body` is told whether it has failed before.
    func retrying<Value>(_ body: (_ isRetry: Bool) throws -> Value) throws -> Value {
        var failure: QueryError
        do { return try body(false) } catch let error as QueryError { failure = error }
        printNow("tries again after: \(failure)")
        let deadline = Deadline(Double(waitSeconds))
        while deadline.pause(milliseconds: 100) {
            clients = []
            let addresses = ((try? Address(text: access.endpoint)).map { [$0] } ?? []) + cluster.nodes.map(\.client)
            failureCount += 1
            address = addresses[failureCount % addresses.count]
            do {
                cluster = try Self.cluster(try client(0))
                return try body(true)
            } catch let error as QueryError { failure = error }
        }
        throw ExitFailure.unavailable("the cluster has failed for \(waitSeconds) s: \(failure). Run the command again to go on")
    }

    func deleteEverything() throws {
        for words in [["FLUSHALL"], ["FUNCTION", "FLUSH"]] {
            guard let error = try askWithoutFailover(words.map(Bytes.init(word:)), in: .first).errorText else { continue }
            throw ExitFailure.unavailable("\(words[0]) fails: \(error)")
        }
    }

    func keyCount() throws -> Int64 { try keyCountsByDatabase().reduce(0) { $0 + $1.count } }

    /// The databases that have keys, and how many.
    func keyCountsByDatabase() throws -> [(database: Database, count: Int64)] {
        try Database.all.compactMap { database in
            let reply = try ask([[Bytes(word: "DBSIZE")]], in: database)[0]
            guard case .integer(let count) = reply else { throw ExitFailure.unavailable("DBSIZE is answered with \(reply)") }
            return count > 0 ? (database, count) : nil
        }
    }

    /// Calls `body` with batches of key names, by database. The names are sorted, so that a batch touches few pages of a table.
    static func forEachPage(of keys: [Key], _ body: (_ names: [Bytes], Database) throws -> Void) throws {
        for (database, keys) in Dictionary(grouping: keys, by: Database.init(of:)) {
            let names = keys.map(Database.name).sorted { $0.precedes($1) }
            for start in stride(from: 0, to: names.count, by: 1000) { try body(Array(names[start...].prefix(1000)), database) }
        }
    }

    func forEachPageOfKeys(in database: Database, type: String? = nil, pattern: Bytes? = nil, _ body: ([Bytes]) throws -> Void) throws {
        var options = (["COUNT", "2000"] + (type.map { ["TYPE", $0] } ?? [])).map(Bytes.init(word:))
        if let pattern { options += [Bytes(word: "MATCH"), pattern] }
        var cursor = Bytes(word: 0)
        repeat {
            let reply = try ask([[Bytes(word: "SCAN"), cursor] + options], in: database)[0]
            guard reply.items.count == 2, let next = reply.items[0].bulk else {
                throw ExitFailure.unavailable("SCAN is answered with \(reply). Run the command again to go on")
            }
            try body(reply.items[1].items.compactMap(\.bulk))
            cursor = next
        } while cursor != Bytes(word: 0)
    }
}

extension Database {
    static let all: [Database] = (0..<Int64(count)).compactMap(Database.init)
}

extension Reply {
    var bulk: Bytes? { if case .bulk(let bytes) = self { bytes } else { nil } }
    var errorText: String? { if case .error(let text) = self { text } else { nil } }
}
