import DecreeClient
import DecreeClusterFile
import DecreeProcesses
import DecreeRESP
import DecreeSharding
import DecreeStatus
import Foundation

/// The first part of `decree apply`: writes the cluster file into the map, and waits until the running nodes have adopted it.
struct MapChange {
    /// The nodes' configuration when the command began.
    let running: ClusterDescription
    /// The map to write. Equal to `former` if the map already has the file.
    let next: ClusterMap
    let former: ClusterMap
    /// The operator's file, plus the rows that `RememberedRows` adds.
    let file: ParsedFile
    private let path: String
    private let access: NodeAccess
    private let waitSeconds: Int
    /// The file's effect on each node that answered, by name.
    private let effectByNode: [String: ClusterFileEffect]
    private let reads: ReadsChange

    /// How long to retry reading the map. A new cluster needs time to create it, and an election takes time too.
    private static let readTimeoutSeconds = 10
    private static let timeoutSeconds = 30
    private static let endpointAdvice: String =
        "if the file changes addresses, or they are out of reach, name a present one with decree apply --endpoint HOST:PORT"

    /// Reads the map, and asks the nodes. Throws if a node rejects the file.
    init(_ given: ParsedFile, path: String, access: NodeAccess, waitSeconds: Int) throws(ExitFailure) {
        self.path = path
        self.access = access
        self.waitSeconds = waitSeconds
        var present: [String: Address] = [:]
        var endpointFailure: ExitFailure?
        do throws(ExitFailure) { present = try Self.currentAddresses(access, given.cluster, path) } catch {
            // Tolerate an unreachable endpoint, since an interrupted run may have already given its node a new address.
            guard error.isUnavailable else { throw error }
            endpointFailure = error
        }
        func gather() -> ClusterStatus { .gather(given.cluster, access, at: present) }
        do throws(ExitFailure) { try Self.checkNodes(gather(), path) } catch { throw endpointFailure ?? error }
        let (node, json) = try Self.sendMapCommand([], access, seconds: min(waitSeconds, Self.readTimeoutSeconds), status: gather)
        let former = try ClusterMap(json: json.text ?? "")
        let running =
            if former.epoch > ClusterMap.firstEpoch { try former.rows.cluster(source: "the map") } else {
                try Self.cluster(of: node, gather(), access)
            }
        if let endpointFailure {
            // If the endpoint was a tunnel that has closed, the file's addresses may lead to another cluster of the same name.
            let isOwn = running.nodes.contains { $0.client.description == access.endpoint }
            guard isOwn || given.rows.keys(changedSince: former.rows).allSatisfy(ClusterRows.rowsAddedByApply.contains) else {
                throw endpointFailure
            }
            printNow("\(access.endpoint) gives no status (\(endpointFailure)): going on with the addresses of \(path)")
        }
        let status = Self.status(given.cluster, running, access)
        reads = ReadsChange(from: running, to: given.cluster)
        let file = try RememberedRows.add(of: running, to: given, name: path)
        self.file = file
        var effectByNode: [String: ClusterFileEffect] = [:]
        for node in status.nodes where node.status != nil {
            effectByNode[node.name] = try Self.effect(of: file, path, on: node.name, status, access)
        }
        // After a recovery, write the map even if it is unchanged, since only a new epoch clears the recovery warning.
        let isInMap =
            former.rows == file.rows && status.newestMap?.isRecovered != true
            && (former.change != nil || effectByNode.values.allSatisfy { $0 == .same })
        // Take the highest known epoch. If the map was lost and recreated, a node may remember a higher epoch than the map has.
        let newestEpoch = max(former.epoch, status.newestMap?.epoch ?? 0)
        let keys = file.rows.keys(changedSince: former.rows)
        let subject = keys.isEmpty ? "the nodes' own files" : keys.prefix(8).joined(separator: ", ") + (keys.count > 8 ? " and more" : "")
        let change = "\(subject), since \(Date().formatted(.iso8601))"
        next = isInMap && newestEpoch == former.epoch ? former : ClusterMap(epoch: newestEpoch + 1, rows: file.rows, change: change)
        self.former = former
        self.running = running
        self.effectByNode = effectByNode
    }

    /// The plan's lines. Empty if the map and all nodes already have the file.
    var plan: [String] {
        guard let change = next.change else { return [] }
        var lines = ["map: epoch \(former.epoch) " + (next == former ? "goes on with \(change)" : "→ \(next.epoch)")]
        if next != former, let other = former.change { lines.append("map: this takes the place of an unfinished change: \(other)") }
        for key in next.rows.keys(changedSince: former.rows) where key != "settings/placed" {
            lines += [former.rows.values[key].map { "- \(key): \($0)" }, next.rows.values[key].map { "+ \(key): \($0)" }].compactMap(\.self)
        }
        lines += reads.plan
        let live = nodeNames(.live).joined(separator: ", ")
        let restarted = nodeNames(.restart).joined(separator: ", ")
        if !live.isEmpty { lines.append("\(live): will load \(path) while their clients stay connected") }
        if !restarted.isEmpty {
            lines.append("\(restarted): will start again for new settings, one after the other; their clients have to reconnect")
        }
        return lines
    }

    func status() -> ClusterStatus { Self.status(file.cluster, running, access) }

    func run() throws(ExitFailure) {
        guard next.change != nil else { return }
        // Before writing the map, wait until each node that needs a restart can be restarted safely.
        for name in nodeNames(.restart) { try wait { status().blocker(toRestartOf: name) } }
        let json = JSONText.of(next)
        if next != former { _ = try Self.sendMapCommand(["SET", "\(former.epoch)", json], access, seconds: waitSeconds, status: status) }
        // Push the map to the nodes now. They poll for it every second, but its new addresses could disconnect them before their next poll.
        let before = status()
        for node in file.cluster.nodes { _ = try sendMapTake(node.name, [json], before) }
        var current = status()
        for name in file.cluster.nodes.map(\.name) {
            if try sendMapAndAwaitRestart(json, to: name, &current) { continue }
            // Wait until some node answers. With a broken tunnel all nodes look down, and if all were skipped, they would restart together.
            try wait {
                current = status()
                return current.nodes.contains { $0.status != nil } ? nil : "no node answers any more: run this again"
            }
            if try !sendMapAndAwaitRestart(json, to: name, &current) {
                printNow("\(name): does not answer, and follows the map once it runs")
            }
        }
    }

    /// Gives a node the file, and waits for its restart if it needs one. Returns false if the node does not answer.
    private func sendMapAndAwaitRestart(_ json: String, to name: String, _ current: inout ClusterStatus) throws(ExitFailure) -> Bool {
        guard current.hasAnswered(name), let effect = try Self.effect(of: file, path, on: name, current, access) else { return false }
        if effect == .restart { try wait { status().blocker(toRestartOf: name) } }
        guard let reply = try sendMapTake(name, [json, file.text], current) else { return false }
        if case .simple(let text) = reply, reply != .ok { printNow("\(name): \(text)") }
        if effect == .restart {
            let advice: String =
                "its log says why" + (name == access.routes.entry?.status.node ? ", unless a tunnel at \(access.endpoint) has ended" : "")
            try wait {
                current = status()
                let effect = try? Self.effect(of: file, path, on: name, current, access)
                return effect == .same ? nil : "\(name) has not started with \(path): \(advice)"
            }
        }
        if effectByNode[name] != .same { printNow("\(name): runs with the new cluster file") }
        return true
    }

    func finish() throws(ExitFailure) {
        guard next.change != nil else { return }
        _ = try Self.sendMapCommand(["FINISH", "\(next.epoch)"], access, seconds: waitSeconds, status: status)
        let status = status()
        let json = JSONText.of(ClusterMap(epoch: next.epoch, rows: next.rows))
        for node in status.nodes { _ = try sendMapTake(node.name, [json], status) }
    }

    func wait(while blocker: () throws(ExitFailure) -> String?) throws(ExitFailure) {
        try Deadline(Double(waitSeconds)).require(no: blocker)
    }

    private func nodeNames(_ effect: ClusterFileEffect) -> [String] { file.cluster.nodes.map(\.name).filter { effectByNode[$0] == effect } }

    /// Sends `DECREE MAP TAKE` to a node. Nil if the node does not answer.
    private func sendMapTake(_ node: String, _ arguments: [String], _ status: ClusterStatus) throws(ExitFailure) -> Reply? {
        guard status.hasAnswered(node) else { return nil }
        do throws(QueryError) { return try status.ask(node, ["MAP", "TAKE"] + arguments, access, seconds: Self.timeoutSeconds) } catch {
            guard error.serverReplied, error.code != .busy else { return nil }
            throw .unavailable("\(node) has not loaded \(path): \(error.reason)")
        }
    }

    /// Asks a node what effect the new cluster file would have on it. Nil if the node does not answer.
    private static func effect(
        of file: ParsedFile, _ path: String, on node: String, _ status: ClusterStatus, _ access: NodeAccess
    ) throws(ExitFailure) -> ClusterFileEffect? {
        do throws(QueryError) {
            return try status.ask(node, ["MAP", "CHECK", file.text], access, seconds: timeoutSeconds).text.flatMap(ClusterFileEffect.init)
        } catch {
            guard error.isPermanent else { return nil }
            throw .configuration("\(path) does not fit \(node): \(error.reason)")
        }
    }

    static func currentMap(_ status: ClusterStatus, _ access: NodeAccess) throws(ExitFailure) -> ClusterMap {
        try ClusterMap(json: sendMapCommand([], access, seconds: readTimeoutSeconds, status: { status }).reply.text ?? "")
    }

    static func cluster(of node: String, _ status: ClusterStatus, _ access: NodeAccess) throws(ExitFailure) -> ClusterDescription {
        let text: String?
        do throws(QueryError) { text = try status.ask(node, ["CONFIG"], access).text } catch {
            throw .unavailable("\(node): \(error); run this again")
        }
        return try ParsedFile(text: text ?? "", name: "the cluster file of \(node)").cluster
    }

    /// The nodes' client addresses, as the node at the endpoint knows them.
    static func currentAddresses(_ access: NodeAccess, _ cluster: ClusterDescription, _ path: String) throws(ExitFailure)
        -> [String: Address]
    {
        guard !access.endpoint.isEmpty else { return [:] }
        let status = try ClusterStatus.gather(from: access)
        guard status.cluster == cluster.name else {
            throw .configuration("\(access.endpoint) belongs to cluster \(status.cluster), and \(path) describes \(cluster.name)")
        }
        var addresses: [String: Address] = [:]
        for node in status.nodes where node.status != nil { addresses[node.name] = try? Address(client: node.client) }
        return addresses
    }

    /// Gathers the status. A node that does not answer at its new address is tried at its former one.
    private static func status(_ cluster: ClusterDescription, _ running: ClusterDescription, _ access: NodeAccess) -> ClusterStatus {
        let status = ClusterStatus.gather(cluster, access)
        let moved = running.nodes.filter { !status.hasAnswered($0.name) && cluster.node(named: $0.name)?.client ?? $0.client != $0.client }
        return moved.isEmpty ? status : .gather(cluster, access, at: Dictionary(uniqueKeysWithValues: moved.map { ($0.name, $0.client) }))
    }

    private static func checkNodes(_ status: ClusterStatus, _ path: String) throws(ExitFailure) {
        guard status.nodes.contains(where: { $0.status != nil }) else {
            throw .unavailable("no node of \(path) answers: \(status.nodes.first?.error ?? "it names none"); \(endpointAdvice)")
        }
        try status.requireSupportedReleases()
        try status.requireSingleCluster()
        for node in status.nodes {
            guard let document = node.status else { continue }
            guard document.cluster == status.cluster else {
                throw .configuration("\(node.client) belongs to cluster \(document.cluster), and \(path) describes \(status.cluster)")
            }
            guard document.map != nil else { throw .unavailable("\(node.name) runs decree \(document.version): upgrade all nodes first") }
        }
    }

    /// Sends `DECREE MAP` to the map's leader, or else to any node that has received a map, until there is a definite answer.
    private static func sendMapCommand(
        _ arguments: [String], _ access: NodeAccess, seconds: Int, status gather: () -> ClusterStatus
    ) throws(ExitFailure) -> (node: String, reply: Reply) {
        let deadline = Deadline(Double(seconds))
        var reason = "the cluster has no map yet: all nodes have to run this release, and to reach each other once; \(endpointAdvice)"
        repeat {
            let status = gather()
            let informed = status.nodes.filter { $0.status?.map?.epoch ?? 0 > 0 }
            if let node = status.includingMapAsShard.leader(of: ClusterDescription.mapName) ?? informed.randomElement()?.name {
                do throws(QueryError) { return (node, try status.ask(node, ["MAP"] + arguments, access, seconds: timeoutSeconds)) } catch {
                    guard !error.isPermanent else { throw .configuration(error.reason) }
                    reason = "\(node): \(error)"
                }
            }
        } while deadline.pause(milliseconds: 100)
        throw .unavailable(reason)
    }
}

extension ClusterStatus {
    /// Why `node` must not restart now: it does not answer, or a shard would lose its majority since other voters are down. Otherwise nil.
    fileprivate func blocker(toRestartOf node: String) -> String? {
        guard let shards = nodes.first(where: { $0.name == node })?.status?.shards else { return "\(node) does not answer" }
        for shard in shards where shard.voters.contains(node) {
            let away = shard.voters.filter { $0 != node && replica(of: shard.name, on: $0)?.leader == nil }
            guard !away.isEmpty, (shard.voters.count - away.count - 1) * 2 <= shard.voters.count else { continue }
            return "\(shard.name) would lose its majority while \(node) starts again: bring \(away.joined(separator: ", ")) back first"
        }
        return nil
    }
}
