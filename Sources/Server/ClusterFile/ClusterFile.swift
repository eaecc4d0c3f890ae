import DecreePaxos
package import DecreeSharding
import Foundation
import Yams

/// The cluster file:
///
///     cluster: demo
///     nodes:
///       dc1: { datacenter: Datacenter1, peer: 127.0.0.1:7101, client: 127.0.0.1:7001 }
///     shards:
///       shard1: { keys: "a*", leader: dc1 }
///
/// Nodes:
/// - A removed node stays in the file as `dc1: removed`. A node with `drained: true` gets only the replicas that a shard's `nodes` give it.
/// - Optional: `http: HOST:PORT`, `sentinel: HOST:PORT`, `socket: PATH`, `socket-mode: 660` and `listen: HOST`.
///
/// Shards:
/// - `nodes: [NAME, …]` or `replicas: COUNT` places its replicas. A top-level `replicas: COUNT` applies to shards with neither.
/// - `witnesses: [NAME, …]` names the nodes whose replicas have no rows. `reads:` overrides the cluster's setting.
/// - `from: SHARD` takes keys from another shard, `into: SHARD` gives all keys away, and with `removed: true` it has no group.
///
/// Optional at the top level: `cluster-mode: standalone|emulated`, `reads: lease|quorum|everywhere`, `transport: udp|tcp`,
/// `request-timeout: 4s`, `staleness: 5s`, `idle-timeout: 5m`, `monitoring: open|tls|users`, `replace: manual|automatic`,
/// `tls: { certificates, plain, clients }`, `users` or `users-file`, and
/// `limits: { key-bytes, value-bytes, log-slots, log-bytes, snapshots, disk-reserve, cache-bytes }`. `decree apply` writes
/// `placed: { SHARD: [NAME, …] }` and `added: [SHARD, …]` (`ClusterRows.rowsAddedByApply`).
///
/// An unknown field is refused, since a typo would otherwise silently do nothing. `YAMLNormalization` has the values that count as an absent field.
package enum ClusterFile {
    /// What `decree apply` recorded about a shard.
    private struct RecordedPlacement {
        let placed: [NodeID]
        let isAdded: Bool
    }

    package static func load(path: String) throws(ConfigurationProblem) -> ClusterDescription {
        try parse(try FileText.read(path), file: path)
    }

    /// Parses and validates a cluster file's text. `file` is the name that error messages use.
    package static func parse(_ text: String, file: String) throws(ConfigurationProblem) -> ClusterDescription {
        do { return try cluster(from: text, file: file) } catch {
            throw InvisibleCharacters(in: text, file: file).addingHint(to: error)
        }
    }

    private static func cluster(from text: String, file: String) throws(ConfigurationProblem) -> ClusterDescription {
        let source = YAMLSource(file: file)
        var fields = try source.root(of: text)
        let name = try fields.text("cluster")
        var nodes: [NodeDescription] = []
        // A node's ID is its position in the file, so a removed node leaves its name there.
        for (number, fields) in try fields.mappings("nodes", or: "removed").enumerated() {
            guard var fields else { continue }
            nodes.append(try node(from: &fields, number: number + 1))
        }
        let replicas = try fields.number("replicas", within: 1...ClusterDescription.replicasMax)
        var shards: [ShardDescription] = []
        guard nodes.isEmpty || nodes.contains(where: { !$0.isDrained }) else {
            throw fields.problem("nodes", "every node is drained: remove drained: from a node's line")
        }
        var placement = ReplicaPlacement(nodes.filter { !$0.isDrained })
        // Ignore unknown names, which may belong to nodes that were removed since.
        let placed: [String: [NodeID]] = try fields.lists("placed").mapValues { names in nodes.filter { names.contains($0.name) }.map(\.id)
        }
        for ids in placed.values { placement.countReplicas(ids) }
        let added = try fields.optionalList("added") ?? []
        for case var fields? in try fields.mappings("shards") {
            let memory = RecordedPlacement(placed: placed[fields.name] ?? [], isAdded: added.contains(fields.name))
            shards.append(try shard(from: &fields, nodes: nodes, usualReplicas: replicas, memory, &placement))
        }
        let settings = try settings(from: &fields)
        let encryption = try encryption(from: &fields)
        let users = try users(from: &fields)
        try fields.rejectUnknownFields()
        let cluster = ClusterDescription(
            name: name, nodes: nodes, shards: shards, settings: settings, encryption: encryption, users: users)
        do {
            try cluster.validate()
        } catch {
            throw source.problem(at: error.field, error.text)
        }
        return cluster
    }

    /// Parses an address without a port, and strips the brackets of IPv6. Returns nil if the text is not such an address.
    package static func host(_ text: String) -> String? {
        let host = text.hasPrefix("[") && text.hasSuffix("]") ? String(text.dropFirst().dropLast()) : text
        // A single colon separates a port. An IPv6 address has at least two colons.
        return host.count(where: { $0 == ":" }) == 1 ? nil : (try? Address(text: "[\(host)]:1"))?.host
    }

    /// Whether the word turns something on or off in other programs' files.
    package static func isBooleanWord(_ word: String) -> Bool {
        isTrueWord(word) || YAMLNormalization.falseWords.contains(word.lowercased())
    }

    private static func isTrueWord(_ word: String) -> Bool { ["true", "yes", "on"].contains(word.lowercased()) }

    private static func node(from fields: inout YAMLFields, number: Int) throws(ConfigurationProblem) -> NodeDescription {
        guard number <= ClusterDescription.nodeNumberMax else {
            throw fields.problem("a cluster file lists at most \(ClusterDescription.nodeNumberMax) nodes, removed ones included")
        }
        let node = NodeDescription(
            id: NodeID(rawValue: UInt16(number)), name: fields.name, datacenter: try fields.text("datacenter"),
            peer: try fields.address("peer"), client: try fields.address("client"), http: try fields.optionalAddress("http"),
            listen: try fields.optionalHost("listen"), isDrained: try readFlag("drained", &fields),
            sentinel: try fields.optionalAddress("sentinel"), socket: try socket(from: &fields))
        try fields.rejectUnknownFields()
        return node
    }

    private static func socket(from fields: inout YAMLFields) throws(ConfigurationProblem) -> UnixSocket? {
        let mode = try fields.optionalText("socket-mode")
        if let mode, let problem = UnixSocket.problem(withMode: mode) { throw fields.problem("socket-mode", problem) }
        guard let path = try fields.optionalText("socket") else {
            guard mode == nil else { throw fields.problem("socket-mode", "the node has no socket: add socket: PATH") }
            return nil
        }
        if let problem = UnixSocket.problem(withPath: path) { throw fields.problem("socket", problem) }
        return UnixSocket(path: path, mode: mode.flatMap { UnixSocket.mode($0) } ?? UnixSocket.defaultMode)
    }

    private static func shard(
        from fields: inout YAMLFields, nodes: [NodeDescription], usualReplicas: Int?, _ memory: RecordedPlacement,
        _ placement: inout ReplicaPlacement
    ) throws(ConfigurationProblem) -> ShardDescription {
        let text = try fields.text("keys")
        let keys: KeyRange
        do {
            keys = try KeyRange(text: text)
        } catch {
            throw fields.problem("keys", "\(error)")
        }
        let leader = try fields.optionalText("leader").map { name throws(ConfigurationProblem) in try node(name, "leader", fields, nodes) }
        let witnesses = try readNodeList("witnesses", &fields, nodes) ?? []
        let ids = try replicas(
            from: &fields, nodes: nodes, leader: leader, witnesses: witnesses, usualReplicas: usualReplicas, placed: memory.placed,
            &placement)
        let source = try fields.optionalText("from").map { ShardID(name: $0) }
        let target = try fields.optionalText("into").map { ShardID(name: $0) }
        let isRemoved = try readFlag("removed", &fields)
        let reads = try fields.choice("reads", of: ReadMode.self)
        try fields.rejectUnknownFields()
        return ShardDescription(
            id: ShardID(name: fields.name), name: fields.name, keys: keys, preferredLeader: leader, nodes: ids, source: source,
            witnesses: witnesses, target: target, isRemoved: isRemoved, isAdded: memory.isAdded, reads: reads)
    }

    private static func node(
        _ name: String, _ field: String, _ fields: YAMLFields, _ nodes: [NodeDescription]
    ) throws(ConfigurationProblem) -> NodeID {
        guard let node = nodes.first(where: { $0.name == name }) else {
            let names = nodes.map(\.name).joined(separator: ", ")
            throw fields.problem(field, "there is no node '\(name)': the nodes are \(names)")
        }
        return node.id
    }

    private static func readFlag(_ field: String, _ fields: inout YAMLFields) throws(ConfigurationProblem) -> Bool {
        guard let text = try fields.optionalText(field) else { return false }
        guard isTrueWord(text) else { throw fields.problem(field, "write true or false") }
        return true
    }

    /// Reads a list of node names, and returns their sorted IDs. Nil if the field is absent.
    private static func readNodeList(_ field: String, _ fields: inout YAMLFields, _ nodes: [NodeDescription]) throws(ConfigurationProblem)
        -> [NodeID]?
    {
        guard let names = try fields.optionalList(field) else { return nil }
        var ids: Set<NodeID> = []
        for name in names {
            guard ids.insert(try node(name, field, fields, nodes)).inserted else {
                throw fields.problem(field, "'\(name)' stands there twice: a node has one replica of a shard")
            }
        }
        return ids.sorted()
    }

    /// The nodes of a shard's replicas, including witnesses. Nil means every node.
    private static func replicas(
        from fields: inout YAMLFields, nodes: [NodeDescription], leader: NodeID?, witnesses: [NodeID], usualReplicas: Int?,
        placed: [NodeID],
        _ placement: inout ReplicaPlacement
    ) throws(ConfigurationProblem) -> [NodeID]? {
        let named = try readNodeList("nodes", &fields, nodes)
        let count = try fields.number("replicas", within: 1...ClusterDescription.replicasMax)
        if let named {
            guard count == nil else { throw fields.problem("replicas", "the shard names its nodes already: keep one of the two") }
            let ids = Set(named + witnesses).sorted()
            placement.countReplicas(ids)
            return ids
        }
        let usable = nodes.filter { !$0.isDrained }.map(\.id)
        guard let wanted = count ?? usualReplicas else { return usable.count == nodes.count ? nil : usable }
        guard wanted <= usable.count else {
            let which = usable.count == nodes.count ? "" : " that are not drained"
            throw fields.problem("replicas", "there are only \(usable.count) nodes\(which) for \(wanted) replicas")
        }
        return placement.choose(wanted, leader: leader, witnesses: witnesses, keeping: placed)
    }
}
