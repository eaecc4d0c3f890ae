import Foundation

/// A Redis server that syncs each write before it answers. With replicas, each write also waits for one of them.
struct RedisDriver: SystemDriver {
    let program: String = "redis-server"
    let failsOver: Bool = false
    let port: Int
    let replicas: Int

    var name: String { replicas > 0 ? "Redis, WAIT 1" : "Redis" }
    var endpoints: [Endpoint] { (0...replicas).map { Endpoint(port: port + $0) } }
    var waitFor: Int { min(1, replicas) }

    func prepare(_ directory: String) throws {
        for node in endpoints.indices {
            try FileManager.default.createDirectory(atPath: "\(directory)/data\(node + 1)", withIntermediateDirectories: true)
        }
    }

    /// An empty replica fetches everything by itself.
    func replace(_ node: Int, in cluster: Cluster) throws { try cluster.start(node) }

    func command(_ node: Int, _ directory: String) -> [String] {
        let master = ["--replicaof", "127.0.0.1", String(endpoints[0].port)]
        let durability = ["--appendonly", "yes", "--appendfsync", "always", "--save", "", "--repl-diskless-sync-delay", "0"]
        return [program, "--port", String(endpoints[node].port), "--bind", "127.0.0.1", "--dir", "\(directory)/data\(node + 1)"]
            + durability
            + (node > 0 ? master : [])
    }

    func leader() -> Int? { position(0).map { _ in 0 } }

    func position(_ node: Int) -> UInt64? {
        guard var server = try? Server(endpoints[node], timeout: 1), let answer = try? server.ask(["INFO", "replication"]) else {
            return nil
        }
        var fields: [Substring: Substring] = [:]
        for line in String(decoding: answer, as: UTF8.self).split(whereSeparator: \.isNewline) {
            let words = line.split(separator: ":", maxSplits: 1)
            if words.count == 2 { fields[words[0]] = words[1] }
        }
        if node > 0, fields["master_link_status"] != "up" { return nil }
        return fields[node > 0 ? "slave_repl_offset" : "master_repl_offset"].flatMap { UInt64($0) }
    }
}
