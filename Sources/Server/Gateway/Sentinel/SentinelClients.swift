import Commands
import Loops
import RESP
import Rows
import ShardState
import Sharding
import Synchronization

/// Moves the clients that find their node through a Sentinel away from a node that can't serve.
///
/// Such a client asks again only when its connection ends, and that connection looks like any other. So clients are known by their hosts. The
/// nodes tell each other of them, since one node may have sent a client to another.
package struct SentinelClients {
    let gateway: Gateway

    private static let hostsMax: Int = 16_384
    private static let switchChannel: Bytes = Bytes("+switch-master".utf8)

    /// One gateway gets the call, for the clients of all loops.
    package func use(_ view: SentinelView) {
        guard let earlier = gateway.shared.options.withLock({ exchange(&$0.sentinel, with: view) }) else {
            return gateway.sharedStateChanged()
        }
        guard view != earlier else { return }
        gateway.sharedStateChanged()
        for node in view.abandoned(since: earlier) {
            let text: String = ([view.cluster] + [node, view.named].map { "\($0.client.host) \($0.client.port)" }).joined(separator: " ")
            _ = gateway.deliver(Publication(channel: Self.switchChannel, payload: Bytes(text.utf8)))
        }
        if view.peers.count(where: \.isReached) > earlier.peers.count(where: \.isReached) { shareHosts() }
    }

    /// Closes the data connections of these clients, on every loop.
    package func sendAway() {
        gateway.onEveryLoop { gateway in
            for handler in gateway.connections {
                if let client = handler.client, gateway.sentinelClients.hasToLeave(client), !Self.asksSentinel(client) { handler.revoke() }
            }
        }
    }

    /// The error for a command that a client would better send to the node that is named now. Its library knows this code from demoted primaries.
    func refusal(of action: Action, from client: ClientState) -> Action? {
        var needsCluster: Bool = action.concernsKeys
        if case .subscription(.subscribe(let names), _) = action { needsCluster = !names.allSatisfy(Self.isOfSentinel) }
        guard needsCluster, hasToLeave(client) else { return nil }
        return .lastReply(.error("READONLY this node reaches no majority: nothing has happened. Ask a Sentinel for another node"))
    }

    private func hasToLeave(_ client: ClientState) -> Bool {
        guard gateway.namesOtherNode, !client.readsLocally else { return false }
        return gateway.shared.sentinelHosts.withLock { $0.contains(client.remoteHost) }
    }

    private static func isOfSentinel(_ channel: Bytes) -> Bool { channel.first == UInt8(ascii: "+") || channel == [UInt8(ascii: "*")] }

    private static func asksSentinel(_ client: ClientState) -> Bool {
        client.isSubscriber
            ? client.subscriptions.values.allSatisfy { $0.allSatisfy(isOfSentinel) }
            : client.lastCommand?.name.hasPrefix("sentinel") ?? false
    }

    /// The client has asked for a primary.
    func note(_ client: ClientState) {
        if add([client.remoteHost]) { gateway.broadcast(NodeNotice.sentinelHosts.broadcast(Bytes(client.remoteHost.utf8))) }
    }

    func received(hosts: Bytes) {
        _ = add(hosts.split(separator: UInt8(ascii: " ")).map { String(decoding: $0.prefix(64), as: UTF8.self) })
    }

    /// Also to be called for each new connection to a node.
    package func shareHosts() {
        let hosts: String = gateway.shared.sentinelHosts.withLock { $0.joined(separator: " ") }
        if !hosts.isEmpty { gateway.broadcast(NodeNotice.sentinelHosts.broadcast(Bytes(hosts.utf8))) }
    }

    /// Returns whether one is new. At the limit, each new host displaces some other one.
    private func add(_ hosts: [String]) -> Bool {
        gateway.shared.sentinelHosts.withLock { known in
            let new: [String] = hosts.filter { !known.contains($0) }
            for host in new {
                if known.count == Self.hostsMax { known.removeFirst() }
                known.insert(host)
            }
            return !new.isEmpty
        }
    }
}

extension Gateway {
    package var sentinelClients: SentinelClients { SentinelClients(gateway: self) }
}
