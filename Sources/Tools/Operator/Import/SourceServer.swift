package import ClusterFile
import Foundation
import RESP
import Rows
import Sharding
import Synchronization

/// A running Redis or Valkey, to which an import connects as its replica.
package struct SourceServer: Sendable {
    let address: Address
    private let access: NodeAccess

    private static let systemAuthorities: String = "/etc/ssl/certs/ca-certificates.crt"
    /// A server sends a line feed each second while it saves, and a ping every ten seconds afterwards.
    static let silenceSecondsMax: Int = 60

    /// `redis://[user[:password]@]host[:port]`, or `rediss://` for TLS. Nil for a path.
    package init?(url text: String, password: String?, authorityPath: String?, certificate: ClientCertificate?) throws(ExitFailure) {
        guard text.contains("://") else { return nil }
        guard let url = URLComponents(string: text), let scheme = url.scheme?.lowercased(), let host = url.host,
            ["redis", "rediss", "valkey", "valkeys"].contains(scheme), let address = try? Address(text: "\(host):\(url.port ?? 6379)")
        else { throw .usage("--from: write redis://HOST:PORT or rediss://HOST:PORT, with USER@ before the host if there are users") }
        guard ["", "/", "/0"].contains(url.path) else { throw .usage("--from: all databases are imported, so name none after the port") }
        self.address = address
        let user: String? = url.user?.isEmpty == false ? url.user : nil
        access = NodeAccess(
            endpoint: address.description, user: user, password: url.password ?? password ?? (user == nil ? nil : ""),
            authorityPath: authorityPath ?? (scheme.hasSuffix("ss") || scheme == "valkeys" ? Self.systemAuthorities : nil),
            certificate: certificate)
    }

    private init(_ address: Address, _ access: NodeAccess) {
        self.address = address
        self.access = access.at(address.description)
    }

    private func connect() throws(QueryError) -> NodeClient {
        let client: NodeClient = try NodeClient(address, access, passwordHint: "Put the source's password into DECREE_SOURCE_PASSWORD.")
        do throws(QueryError) { _ = try client.ask(["PING"], timeoutSeconds: 10) } catch {
            guard !error.isAnswer, error.description.contains("certif") else { throw error }
            throw QueryError(
                "\(address) makes no encrypted connection: name its authority with --source-tls, and a certificate of that with --source-certificate"
            )
        }
        return client
    }

    private func info(_ section: String) throws(QueryError) -> [String: String] {
        let lines: [Substring] = try connect().ask(["INFO", section], timeoutSeconds: 10).text?.split(whereSeparator: \.isNewline) ?? []
        let pairs: [[Substring]] = lines.map { $0.split(separator: ":", maxSplits: 1) }.filter { $0.count == 2 }
        return Dictionary(pairs.map { (String($0[0]), String($0[1])) }) { $1 }
    }

    /// Whether `min-replicas-to-write` is set.
    var demandsReplicas: Bool { (try? info("replication"))?["min_slaves_good_slaves"] != nil }

    /// Nil unless the server is a replica that reaches its primary.
    private func primary() throws(QueryError) -> SourceServer? {
        let fields: [String: String] = try info("replication")
        guard fields["master_link_status"] == "up", let host = fields["master_host"], let port = UInt16(fields["master_port"] ?? "")
        else { return nil }
        return SourceServer(Address(host: host, port: Int(port)), access)
    }

    /// How often the server, or its primary, has run `MIGRATE`. The stream shows only a deletion.
    func migrationCount() throws(QueryError) -> Int {
        let primary: SourceServer? = try self.primary()
        let fields: [String: String] = try (primary ?? self).info("commandstats")
        let line: String = fields["cmdstat_migrate"] ?? ""
        return Int(line.dropFirst("calls=".count).prefix(while: \.isNumber)) ?? 0
    }

    /// Nil unless the server is a node of a Redis Cluster.
    func share() throws(ExitFailure) -> SlotShare? {
        guard var share = try ownShare() else { return nil }
        do {
            if try primary()?.ownShare()?.isMigrating == true { share.isMigrating = true }
        } catch {
            throw ExitFailure.unavailable("only the primary of \(address) knows whether slots are moving, and it has to answer: \(error)")
        }
        return share
    }

    private func ownShare() throws(ExitFailure) -> SlotShare? {
        let fields: [String: String]
        do throws(QueryError) { fields = try info("cluster") } catch { throw .unavailable("the source can't be asked: \(error)") }
        guard fields["cluster_enabled"] == "1" else { return nil }
        do throws(QueryError) {
            let text: String = try connect().ask(["CLUSTER", "NODES"], timeoutSeconds: 10).text ?? ""
            guard let share = SlotShare(nodes: text) else { throw QueryError("the answer to CLUSTER NODES has an unknown form") }
            return share
        } catch {
            throw .unavailable("\(address) is in a Redis Cluster, and does not name its slots: \(error). Its user needs +cluster|nodes")
        }
    }

    /// The offset that the server's replication stream has reached, and the name of that stream.
    func replication() throws(QueryError) -> ImportState.Replication {
        let fields: [String: String] = try info("replication")
        guard fields["master_link_status"] != "down" else { throw QueryError("it is a replica that has lost its primary", isAnswer: true) }
        guard let id = fields["master_replid"], let offset = fields["master_repl_offset"].flatMap({ Int($0) }) else {
            throw QueryError("INFO has no replication offset", isAnswer: true)
        }
        return ImportState.Replication(id: id, offset: offset)
    }

    /// Sends `PSYNC`, and returns the words of its answer.
    func synchronize(id: String, from offset: Int) throws(QueryError) -> (stream: ReplicationStream, answer: [Substring]) {
        let client: NodeClient = try connect()
        // Valkey sends the TTLs of hash fields only to a replica of version 9. Older servers refuse what they do not know.
        for options in [["capa", "eof", "capa", "psync2"], ["version", "9.1.0"]] {
            do throws(QueryError) { _ = try client.ask(["REPLCONF"] + options, timeoutSeconds: 10) } catch {
                guard error.isAnswer else { throw error }
            }
        }
        client.send(Reply.request(["PSYNC", id, String(offset)]))
        let stream: ReplicationStream = ReplicationStream(client)
        let line: String = try stream.line()
        guard line.hasPrefix("+") else {
            throw QueryError("PSYNC is refused: \(line.dropFirst()). If the server takes no replica, import its RDB file", isAnswer: true)
        }
        return (stream, line.dropFirst().split(separator: " "))
    }

    /// Writes a snapshot of the server into a file. The stream continues with the changes after it.
    func snapshot(to path: String, progress: (Int) -> Void) throws(ExitFailure) -> (ReplicationStream, ImportState.Replication) {
        do {
            let (stream, answer) = try synchronize(id: "?", from: -1)
            guard answer.count == 3, answer[0] == "FULLRESYNC", let offset = Int(answer[2]), 0..<1 << 62 ~= offset else {
                throw QueryError("PSYNC is answered with \(answer.joined(separator: " "))")
            }
            let file: OutputFile = try OutputFile(path, mode: 0o600)
            var byteCount: Int = 0
            try stream.readSnapshot {
                try file.write($0)
                byteCount += $0.count
                progress(byteCount)
            }
            try file.finish()
            return (stream, ImportState.Replication(id: String(answer[1]), offset: offset))
        } catch {
            throw error as? ExitFailure ?? .unavailable("the source gives no snapshot: \(error)")
        }
    }
}

/// What a server sends after `PSYNC`.
final class ReplicationStream: Sendable {
    let client: NodeClient
    /// What has come behind the last line, or behind the snapshot.
    private let pending: Mutex<Bytes> = Mutex([])

    init(_ client: NodeClient) { self.client = client }

    /// Nil if nothing comes in time.
    func bytes(within time: DispatchTimeInterval) throws(QueryError) -> Bytes? {
        let early: Bytes = pending.withLock { exchange(&$0, with: []) }
        return early.isEmpty ? try client.receive(by: .now() + time) : early
    }

    private func bytes() throws(QueryError) -> Bytes {
        guard let bytes = try bytes(within: .seconds(SourceServer.silenceSecondsMax)) else { throw QueryError("it has fallen silent") }
        return bytes
    }

    /// Skips empty lines.
    fileprivate func line() throws(QueryError) -> String {
        var line: Bytes = []
        var rest: ArraySlice<UInt8> = []
        defer { pending.withLock { $0 = Bytes(rest) } }
        while line.count < 1024 {
            if rest.isEmpty { rest = try bytes()[...] }
            guard let byte = rest.popFirst(), byte != UInt8(ascii: "\r") else { continue }
            if byte != UInt8(ascii: "\n") { line.append(byte) } else if !line.isEmpty { break }
        }
        return String(decoding: line, as: UTF8.self)
    }

    /// A snapshot comes after its length. One that is saved straight into the connection ends with a mark instead.
    fileprivate func readSnapshot(_ take: (Bytes) throws -> Void) throws {
        let header: String = try line()
        if header.hasPrefix("$EOF:") {
            let mark: Bytes = Bytes(header.utf8.dropFirst(5))
            var held: Bytes = []
            repeat {
                held += try bytes()
                try take(Bytes(held.dropLast(mark.count)))
                held = Bytes(held.suffix(mark.count))
            } while held != mark
            return
        }
        guard header.hasPrefix("$"), var left = Int(header.dropFirst()), left >= 0 else { throw QueryError("it answers '\(header)'") }
        while left > 0 {
            let bytes: Bytes = try bytes()
            try take(Bytes(bytes.prefix(left)))
            pending.withLock { $0 = Bytes(bytes.dropFirst(left)) }
            left -= min(left, bytes.count)
        }
    }
}
