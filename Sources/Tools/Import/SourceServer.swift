package import DecreeClient
package import DecreeClusterFile
import DecreeRESP
import DecreeRESPWriter
import DecreeSharding
import Foundation

/// A running Redis or Valkey, to which an import connects as its replica or as a client.
package struct SourceServer: Sendable {
    let address: Address
    private let access: NodeAccess

    private static let systemCABundlePath: String = "/etc/ssl/certs/ca-certificates.crt"
    /// The timeout for a silent source. A server sends a line feed each second while it saves, and a ping every ten seconds afterwards.
    static let silenceSecondsMax: Int = 60

    /// `redis://[user[:password]@]host[:port]`, or `rediss://` for TLS. Nil for a path.
    package init?(url text: String, password: String?, authorityPath: String?, certificate: ClientCertificate?) throws(ExitFailure) {
        // Never treat an address with a login as a path: the error about the missing file would show the password.
        guard text.contains("://") || (text.contains(/:.*@|@.*:/) && !FileManager.default.fileExists(atPath: text)) else { return nil }
        guard let url = URLComponents(string: text), let scheme = url.scheme?.lowercased(), let host = url.host,
            ["redis", "rediss", "valkey", "valkeys"].contains(scheme), let address = try? Address(text: "\(host):\(url.port ?? 6379)")
        else { throw .usage("--from: write redis://HOST:PORT or rediss://HOST:PORT, with USER@ before the host if there are users") }
        guard ["", "/", "/0"].contains(url.path) else { throw .usage("--from: all databases are imported, so name none after the port") }
        self.address = address
        let user = url.user?.isEmpty == false ? url.user : nil
        access = NodeAccess(
            endpoint: address.description, user: user, password: url.password ?? password ?? (user == nil ? nil : ""),
            authorityPath: authorityPath ?? (scheme.hasSuffix("ss") || scheme == "valkeys" ? Self.systemCABundlePath : nil),
            certificate: certificate, serverName: address.hostName)
    }

    private init(_ address: Address, _ access: NodeAccess) {
        self.address = address
        self.access = access.at(address.description)
    }

    /// Returns the server for another primary of the Redis Cluster. TLS prefers its hostname, which a certificate is more likely to have.
    func server(of primary: SlotOwnership.Primary) throws(ExitFailure) -> SourceServer {
        guard let colon = primary.address.lastIndex(of: ":"), let port = UInt16(primary.address[colon...].dropFirst()), port > 0 else {
            throw .unavailable("\(address) knows no address for a primary of its Redis Cluster: see CLUSTER NODES")
        }
        let host = (access.authorityPath == nil ? nil : primary.hostname) ?? String(primary.address[..<colon])
        return SourceServer(Address(host: host.isEmpty ? address.host : host, port: Int(port)), access)
    }

    /// The server at the address `name`, with the same login. Nil if `name` is not an address.
    func server(at name: String) -> SourceServer? { (try? Address(text: name)).map { SourceServer($0, access) } }

    func connect() throws(QueryError) -> NodeClient {
        let client = try NodeClient(
            address, access, replyBytesMax: 1 << 30, passwordHint: "Put the source's password into DECREE_SOURCE_PASSWORD.")
        do throws(QueryError) { _ = try client.ask(["PING"], timeoutSeconds: 10) } catch {
            guard error.serverReplied else { throw HandshakeFailure(address: address, access: access).explain(error, client.channelError) }
            guard error.isForbidden else { throw error }
        }
        return client
    }

    /// The fields of one `INFO` section. Empty if the server forbids `INFO`.
    func info(_ section: String) throws(QueryError) -> [String: String] {
        let lines = try connect().askIfAllowed(["INFO", section])?.text?.split(whereSeparator: \.isNewline) ?? []
        let pairs = lines.map { $0.split(separator: ":", maxSplits: 1) }.filter { $0.count == 2 }
        return Dictionary(pairs.map { (String($0[0]), String($0[1])) }) { $1 }
    }

    /// Whether `min-replicas-to-write` is set.
    var hasMinReplicasToWrite: Bool { (try? info("replication"))?["min_slaves_good_slaves"] != nil }

    /// The server's primary. Nil unless the server is a replica that is connected to it.
    private func primary() throws(QueryError) -> SourceServer? {
        let fields = try info("replication")
        guard fields["master_link_status"] == "up", let host = fields["master_host"], let port = UInt16(fields["master_port"] ?? "")
        else { return nil }
        return SourceServer(Address(host: host, port: Int(port)), access)
    }

    /// The replicas that listen on a port. Each has a field such as `slave0:ip=10.0.0.2,port=6379,state=online`.
    func replicas() throws(QueryError) -> [SourceServer] {
        try info("replication").values.sorted().compactMap { line in
            let words = line.split { $0 == "," || $0 == "=" }
            guard words.count >= 4, words[0] == "ip", words[2] == "port", let port = UInt16(words[3]), port > 0 else { return nil }
            return SourceServer(Address(host: String(words[1]), port: Int(port)), access)
        }
    }

    /// Whether `id` is the server's replication ID, or was until a failover.
    func hasReplicationID(_ id: String) throws(QueryError) -> Bool {
        let fields = try info("replication")
        return fields["master_replid"] == id || fields["master_replid2"] == id
    }

    /// The offset at which a failover ended the stream with this replication ID. Nil if the server knows of no such failover.
    func failoverOffset(of id: String) -> Int? {
        guard let fields = try? info("replication"), fields["master_replid2"] == id else { return nil }
        return fields["second_repl_offset"].flatMap { Int($0) }
    }

    /// How often the server, or its primary, has run `MIGRATE`. The replication stream shows a migration only as a deletion.
    func migrationCount() throws(QueryError) -> Int {
        let primary = try self.primary()
        let fields = try (primary ?? self).info("commandstats")
        guard !fields.isEmpty else { throw QueryError("INFO has no counts of commands", .answer(nil)) }
        let line = fields["cmdstat_migrate"] ?? ""
        return Int(line.dropFirst("calls=".count).prefix(while: \.isNumber)) ?? 0
    }

    /// The server's slots. Nil unless it is a node of a Redis Cluster.
    func slotOwnership() throws(ExitFailure) -> SlotOwnership? {
        guard var share = try ownSlotOwnership() else { return nil }
        do {
            if try primary()?.ownSlotOwnership()?.isMigrating == true { share.isMigrating = true }
        } catch {
            throw ExitFailure.unavailable("only the primary of \(address) knows whether slots are moving, and it has to answer: \(error)")
        }
        return share
    }

    private func isInCluster() throws(QueryError) -> Bool {
        if let flag = try info("cluster")["cluster_enabled"] { return flag == "1" }
        // Fall back to `HELLO`, which no ACL rule can forbid.
        return try connect().askIfAllowed(["HELLO", "2"])?.items.contains { $0.text == "cluster" } ?? false
    }

    private func ownSlotOwnership() throws(ExitFailure) -> SlotOwnership? {
        do throws(QueryError) { guard try isInCluster() else { return nil } } catch {
            throw .unavailable("the source can't be asked: \(error)")
        }
        do throws(QueryError) {
            let text = try connect().ask(["CLUSTER", "NODES"], timeoutSeconds: 10).text ?? ""
            guard let share = SlotOwnership(nodes: text) else { throw QueryError("the answer to CLUSTER NODES has an unknown form") }
            return share
        } catch {
            throw .unavailable("\(address) is in a Redis Cluster, and does not name its slots: \(error). Its user needs +cluster|nodes")
        }
    }

    /// Returns `INFO replication`. Throws for a replica that has lost its primary, since it would look idle while clients write.
    @discardableResult func requirePrimaryLink() throws(QueryError) -> [String: String] {
        let fields = try info("replication")
        guard fields["master_link_status"] != "down" else { throw QueryError("it is a replica that has lost its primary", .answer(nil)) }
        return fields
    }

    /// The server's replication ID and current offset.
    func replication() throws(QueryError) -> ImportState.Replication {
        let fields = try requirePrimaryLink()
        guard let id = fields["master_replid"], let offset = fields["master_repl_offset"].flatMap({ Int($0) }) else {
            throw QueryError("INFO has no replication offset", .answer(nil))
        }
        return ImportState.Replication(id: id, offset: offset)
    }

    /// Sends `PSYNC`, and returns the words of its answer.
    func sendPSYNC(id: String, from offset: Int) throws(QueryError) -> (stream: ReplicationStream, answer: [Substring]) {
        let client = try connect()
        // Valkey sends the TTLs of hash fields only to a replica of version 9. Older servers refuse what they do not know.
        for options in [["capa", "eof", "capa", "psync2"], ["version", "9.1.0"]] {
            do throws(QueryError) { _ = try client.ask(["REPLCONF"] + options, timeoutSeconds: 10) } catch {
                guard error.serverReplied else { throw error }
            }
        }
        client.send(Reply.request(["PSYNC", id, String(offset)]))
        let stream = ReplicationStream(client)
        let line = try stream.line()
        guard line.hasPrefix("+") else {
            throw QueryError(reply: String(line.dropFirst()))
        }
        return (stream, line.dropFirst().split(separator: " "))
    }

    /// Writes a snapshot of the server into a file. The stream continues with the changes after it. Nil if the server forbids `PSYNC`.
    func snapshot(to path: String, progress: (Int) throws -> Void) throws(ExitFailure) -> (ReplicationStream, ImportState.Replication)? {
        printNow("asks \(address) for a snapshot")
        do {
            let (stream, answer) = try sendPSYNC(id: "?", from: -1)
            guard answer.count == 3, answer[0] == "FULLRESYNC", let offset = Int(answer[2]), 0..<1 << 62 ~= offset else {
                throw QueryError("PSYNC is answered with \(answer.joined(separator: " "))")
            }
            let file = try OutputFile(path, mode: 0o600)
            var byteCount = 0
            try stream.readSnapshot {
                try file.write($0)
                byteCount += $0.count
                try progress(byteCount)
            }
            try file.finish()
            return (stream, ImportState.Replication(id: String(answer[1]), offset: offset))
        } catch let error as QueryError where error.isForbidden {
            printNow("\(address) refuses PSYNC: \(error)")
            return nil
        } catch {
            throw error as? ExitFailure ?? .unavailable("the source gives no snapshot: \(error)")
        }
    }
}

extension QueryError {
    /// Whether this error means that the command is disabled. Hosted servers do that by an ACL rule, by renaming it, or in a proxy.
    var isForbidden: Bool {
        (code == .noperm || code == .err) && !["max number of clients", "password"].contains { description.contains($0) }
    }
}

extension NodeClient {
    /// Sends a command, and returns its reply. Nil if the server lacks or forbids the command.
    func askIfAllowed(_ words: [String]) throws(QueryError) -> Reply? {
        do throws(QueryError) { return try ask(words, timeoutSeconds: 10) } catch {
            guard error.isForbidden else { throw error }
            return nil
        }
    }
}
