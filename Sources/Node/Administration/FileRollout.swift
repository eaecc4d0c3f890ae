import Foundation
import RESP
import Sharding

/// The first part of `decree apply`: gives the cluster file to the running nodes that have another one. They start again with it, one after the other.
struct FileRollout {
    private struct Receiver {
        let node: NodeDescription
        /// Where it listens now. The new file may give it another address.
        let address: Address
        let needsRestart: Bool
    }

    private let text: String
    private let path: String
    private let cluster: ClusterDescription
    private let access: NodeAccess
    private var receivers: [Receiver] = []

    /// Asks the nodes for their files. Throws if they can't go on with this one.
    init(path: String, cluster: ClusterDescription, access: NodeAccess) throws(ExitFailure) {
        self.path = path
        self.cluster = cluster
        self.access = access
        do { text = try FileText.read(path) } catch { throw .configuration("\(error)") }
        let files = cluster.nodes.map { Self.file(at: $0.client, access) }
        for (node, file) in zip(cluster.nodes, files) {
            let formerAddress = files.lazy.compactMap { $0?.node(named: node.name)?.client }.first { $0 != node.client }
            guard let running = file ?? formerAddress.flatMap({ Self.file(at: $0, access) }), running != cluster else { continue }
            if let obstacle = running.obstacle(to: cluster) { throw .configuration("\(path) does not fit \(node.name): \(obstacle)") }
            let address = file == nil ? formerAddress ?? node.client : node.client
            receivers.append(Receiver(node: node, address: address, needsRestart: running.needsRestart(for: cluster)))
        }
    }

    /// Nil if the node does not tell.
    private static func file(at address: Address, _ access: NodeAccess) -> ClusterDescription? {
        do {
            var client = try NodeClient(address, access)
            return try client.ask(["DECREE", "CONFIG"]).text.map { try ClusterFile.parse($0, file: "\(address)") }
        } catch {
            return nil
        }
    }

    /// The nodes that will start again.
    var restarted: [String] { receivers.filter(\.needsRestart).map(\.node.name) }

    func run(waitSeconds: Int, say: (String) -> Void) throws(ExitFailure) {
        for (place, receiver) in receivers.enumerated() {
            let name = receiver.node.name
            guard receiver.needsRestart else {
                // Replicas can move without it.
                if let refusal = send(to: receiver) { say("\(name) keeps its cluster file: \(refusal)") }
                continue
            }
            let addresses = Dictionary(uniqueKeysWithValues: receivers[place...].map { ($0.node.name, $0.address) })
            try wait(waitSeconds) { ClusterStatus.gather(cluster, access, at: addresses).obstacle(toRestartOf: name) }
            if let refusal = send(to: receiver) { throw .unavailable("\(name) has not taken \(path): \(refusal)") }
            try wait(waitSeconds) {
                Self.file(at: receiver.node.client, access) == cluster ? nil : "\(name) has not started with \(path): its log says why"
            }
            say("\(name): runs with the new cluster file")
        }
    }

    /// Returns why the node has not taken the file; nil if it has.
    private func send(to receiver: Receiver) -> String? {
        do throws(QueryError) {
            var client = try NodeClient(receiver.address, access)
            _ = try client.ask(["DECREE", "CONFIG", text], timeoutSeconds: 30)
            return nil
        } catch {
            return "\(error)"
        }
    }

    private func wait(_ seconds: Int, while obstacle: () -> String?) throws(ExitFailure) {
        let deadline = time(nil) + seconds
        while let obstacle = obstacle() {
            guard time(nil) < deadline else { throw .unavailable(obstacle) }
            usleep(100_000)
        }
    }
}

extension ClusterStatus {
    /// Why a shard would stop serving while this node starts again. Nil if none would, or if that can't be avoided: with fewer than three voters.
    fileprivate func obstacle(toRestartOf node: String) -> String? {
        guard let shards = nodes.first(where: { $0.name == node })?.status?.shards else { return "\(node) does not answer" }
        for shard in shards where shard.voters.contains(node) {
            let away = shard.voters.filter { $0 != node && replica(of: shard.name, on: $0)?.leader == nil }
            guard !away.isEmpty, (shard.voters.count - away.count - 1) * 2 <= shard.voters.count else { continue }
            return "\(shard.name) would lose its majority while \(node) starts again: bring \(away.joined(separator: ", ")) back first"
        }
        return nil
    }
}
