import DecreeProcesses
import Foundation

/// A primary that syncs each write before it answers, and its replicas: Redis, or a server with the same kind of replication.
struct RedisDriver: SystemDriver {
    enum Kind {
        case redis
        case redisWithReplicas
        case valkey
        case kvrocks
    }

    let failoverLabel: String? = nil
    let kind: Kind
    let port: Int
    var memoryBytes: Int?

    private var isSingleServer: Bool { kind == .redis }
    var endpoints: [Endpoint] { (0..<(isSingleServer ? 1 : 3)).map { Endpoint(port: port + $0) } }
    var replicaWait: ReplicaWait? { ReplicaWait(replicas: isSingleServer ? 0 : 1, waitsForSync: kind == .valkey) }

    var name: String {
        switch kind {
        case .redis: "Redis"
        case .redisWithReplicas: "Redis, WAIT 1"
        case .valkey: "Valkey"
        case .kvrocks: "Kvrocks"
        }
    }

    var program: String {
        switch kind {
        case .redis, .redisWithReplicas: "redis-server"
        case .valkey: "valkey-server"
        case .kvrocks: "kvrocks"
        }
    }

    var guaranteeNote: String {
        let copies: String =
            switch kind {
            case .redis: "A write is synced on the only server (appendfsync always)."
            case .redisWithReplicas:
                "A write counts once the primary has synced it and one of two replicas has it in memory (appendfsync always, WAIT 1)."
            case .valkey:
                "A write counts once the primary and one of two replicas have synced it (appendfsync always, WAIT 1, WAITAOF 1 1)."
            case .kvrocks: "A write counts once the primary and one of two replicas have synced it (synced write-ahead log, WAIT 1)."
            }
        let reads = " There is no consensus: the primary answers reads alone, and can show a write that no replica has yet."
        return copies + (isSingleServer ? "" : reads) + (isLinkToValkey ? " On this machine, redis-server is a link to Valkey." : "")
    }

    var recovery: String {
        let restart: String =
            "There is no failover: the benchmark restarts a killed primary at once, from its own files. "
            + "The loss of its disk is not measured."
        let outage = " Writes then wait until a replica has reconnected and caught up."
        switch kind {
        case .redis: return restart
        case .redisWithReplicas, .valkey: return restart + outage + " A replica copies all data again if it or the primary was killed."
        case .kvrocks:
            return restart + outage + " It continues from the primary's write-ahead log, or copies a checkpoint if that log is too short."
        }
    }

    /// Some packages of Valkey install it under Redis' name too.
    private var isLinkToValkey: Bool {
        guard program == "redis-server", let path = Program.path(of: program) else { return false }
        return URL(fileURLWithPath: path).resolvingSymlinksInPath().lastPathComponent.hasPrefix("valkey")
    }

    func prepare(_ directory: String) throws {
        for node in endpoints.indices {
            try FileManager.default.createDirectory(atPath: "\(directory)/data\(node + 1)", withIntermediateDirectories: true)
        }
    }

    func command(_ node: Int, _ directory: String) -> [String] {
        let common = [program, "--port", "\(port + node)", "--bind", "127.0.0.1", "--dir", "\(directory)/data\(node + 1)"]
        guard kind == .kvrocks else {
            return common + ["--appendonly", "yes", "--appendfsync", "always", "--save", "", "--repl-diskless-sync-delay", "0"]
                + (node > 0 ? ["--replicaof", "127.0.0.1", "\(port)"] : [])
        }
        // With group sync, a replica syncs once before each acknowledgement, instead of once for each write.
        return common + ["--rocksdb.write_options.sync", "yes", "--replication-group-sync", "yes"] + cacheOptions
            + ["--log-dir", "stderr"] + (node > 0 ? ["--slaveof", "127.0.0.1 \(port)"] : [])
    }

    /// The cache sizes, in MiB. Kvrocks does not read its memory limit, so its cache is set to the same fraction of it as Decree's.
    private var cacheOptions: [String] {
        guard let limit = memoryBytes.map({ $0 >> 20 }) else { return ["--rocksdb.block_cache_size", "256"] }
        return ["--rocksdb.block_cache_size", "\(min(limit / 8, 256))", "--rocksdb.write_buffer_size", "\(min(limit / 16, 64))"]
    }

    func leader() -> Int? { position(0).map { _ in 0 } }

    func position(_ node: Int) -> UInt64? { position(node, isPrimary: node == 0) }

    func position(_ node: Int, isPrimary: Bool) -> UInt64? {
        guard let server = try? Server(endpoints[node], timeout: 1), let answer = try? server.ask(["INFO", "replication"]) else {
            return nil
        }
        // A server answers INFO while it loads its files, but not PING.
        guard (try? server.rawReply(to: ["PING"]))?.hasPrefix("+") == true else { return nil }
        var fields: [Substring: Substring] = [:]
        for line in String(decoding: answer, as: UTF8.self).split(whereSeparator: \.isNewline) {
            let words = line.split(separator: ":", maxSplits: 1)
            if words.count == 2 { fields[words[0]] = words[1] }
        }
        if !isPrimary, fields["master_link_status"] != "up" { return nil }
        return fields[isPrimary ? "master_repl_offset" : "slave_repl_offset"].flatMap { UInt64($0) }
    }
}
