import DecreeClusterFile
import DecreeNodeDirectory
import DecreeSharding

/// A node's effective configuration: its copy of the map, later edits of its cluster file, and that file's `tls` and users.
struct NodeConfiguration: Sendable {
    let path: String
    let directory: String
    var file: ParsedFile
    var copy: MapCopy?
    private(set) var rows: ClusterRows
    private(set) var cluster: ClusterDescription
    private(set) var node: NodeDescription

    init(path: String, nodeName: String, directory: String) throws(ExitFailure) {
        self.path = path
        self.directory = directory
        file = try ParsedFile(path: path)
        copy = try MapCopy.read(directory)
        rows = file.rows
        cluster = file.cluster
        if let copy, copy.map.epoch > ClusterMap.firstEpoch {
            rows = copy.map.rows.applyingEdits(from: copy.file, to: file.rows)
            cluster = try rows.cluster(source: "\(MapCopy.path(directory)) with the edits of \(path)").withAccessSettings(of: file.cluster)
        }
        node = try ClusterFile.node(named: nodeName, in: cluster, of: path)
        try checkRemovals(in: cluster)
        try checkEditsFitMap()
    }

    /// Throws if the edits of the cluster file conflict with the map's shards. If an outdated file brought a shard back, that shard would
    /// start empty, and serve keys that live elsewhere. Peers would not notice a wrong range of a shard that was added later either.
    private func checkEditsFitMap() throws(ExitFailure) {
        guard let map = copy?.map, map.epoch > ClusterMap.firstEpoch, rows != map.rows,
            let agreed = try? map.rows.cluster(source: "the map"),
            agreed.history.hasMerges || !agreed.removedShards.isEmpty || (agreed.shards + cluster.shards).contains(where: \.isAdded),
            let blocker = agreed.blocker(to: cluster)
        else { return }
        throw .configuration("\(path) does not fit the map, since \(blocker)")
    }

    /// Throws if `next` removes a shard that has a replica here and that the map has not removed yet. Only `decree apply` verifies that a
    /// shard has no keys left.
    func checkRemovals(in next: ClusterDescription) throws(ExitFailure) {
        let kept = next.removedShards.filter { ReplicaPaths.isReplica("\(directory)/\($0.folder)") }
        guard !kept.isEmpty else { return }
        let agreed = (try? copy?.map.rows.cluster(source: "the map"))?.removedShards ?? []
        guard let shard = kept.first(where: { shard in !agreed.contains { $0.id == shard.id } }) else { return }
        throw .configuration(
            "\(shard.name) has a replica here, and may have keys: take its removed: out of this node's file, and let decree apply write it")
    }

    /// Returns a message if `map` has a split or merge that this node's configuration lacks. That can happen in a restored cluster: its map
    /// restarts at the first epoch, and a map at that epoch never overrides a node's cluster file.
    func missingSplitOrMergeMessage(of map: ClusterMap) -> String? {
        guard rows != map.rows, let agreed = try? map.rows.cluster(source: "the map") else { return nil }
        let own = Dictionary((cluster.shards + cluster.removedShards).map { ($0.id, $0) }) { $1 }
        let missing = (agreed.shards + agreed.removedShards).first { shard in
            guard let line = own[shard.id] else { return !shard.isSplitCancelled && (shard.source != nil || shard.target != nil) }
            return shard.target != nil && (line.target == nil || shard.isRemoved && !line.isRemoved)
        }
        return missing.map {
            "\(path) lacks a split or a merge of \($0.name), so no shard can begin here: "
                + "copy the shards that DECREE CONFIG shows at another node into it, and start this node again"
        }
    }

    /// The cluster file as `DECREE CONFIG` shows it.
    var redactedText: String { file.redactedText(with: rows) }

    /// The map that this node writes if the map's table is empty: its own copy if the map was lost, or else one made from its cluster file.
    var initialMap: ClusterMap {
        if let map = copy?.map, map.epoch > ClusterMap.firstEpoch { map } else { ClusterMap(epoch: ClusterMap.firstEpoch, rows: rows) }
    }

    /// Returns the configuration with other rows and the file as it is on disk now. Throws if the running node can't adopt it.
    func changed(to rows: ClusterRows) throws(ExitFailure) -> NodeConfiguration {
        var next = self
        next.rows = rows
        next.file = (try? ParsedFile(path: path)) ?? file
        next.cluster = try rows.cluster(source: "the map").withAccessSettings(of: next.file.cluster)
        next.node = try MapAdoption.checkTransition(from: cluster, to: next.cluster, at: node)
        try StartCheck.requireUseOfInheritedSockets(by: next.node)
        if let socket = next.node.socket, socket.path != node.socket?.path, let problem = PortCheck.problem(with: socket) {
            throw .configuration(problem)
        }
        for (_, address, networkProtocol) in next.ports {
            // If this node already listens on the port, binding it would fail. So test only the host, with port 0.
            let isHeld = ports.contains { $0.address.port == address.port && $0.networkProtocol == networkProtocol }
            if isHeld, ports.contains(where: { $0.address == address }) { continue }
            guard let problem = PortCheck.problem(with: isHeld ? Address(host: address.host, port: 0) : address, networkProtocol) else {
                continue
            }
            throw .configuration(
                "\(address) can't be opened: \(problem); name another address, or stop the node if it moves to another machine")
        }
        return next
    }

    /// Returns the configuration for a file that a client has sent.
    func changed(to sent: ParsedFile) throws(ExitFailure) -> NodeConfiguration {
        let next = try changed(to: sent.rows)
        // A client must not choose the users, or which local files the node reads. Compare with the file on disk, since its users may have
        // changed after the start.
        let own = try ParsedFile(path: path)
        if own.hasSameAccessSettings(of: sent) { return next }
        let lacksUsers = own.cluster.users != nil && sent.cluster.users == nil
        guard lacksUsers || (own.cluster.encryption != nil && sent.cluster.encryption == nil) else {
            throw .configuration("tls and users change only on the node's own machine: put the new file at \(path) there, and try again")
        }
        throw .configuration(
            "the new file lacks the \(lacksUsers ? "users" : "tls") of \(path), and would leave the cluster unprotected: copy that field "
                + "into it. Such fields change only on the node's own machine")
    }

    private var ports: [PortCheck.Port] { PortCheck.neededPorts(of: node, cluster.settings) }
}
