import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeSharding

/// Turns one change of the Sentinel state into Pub/Sub events such as `+switch-master`. Each client machine has its own primary, so the
/// events are built for each client instead of being published to all subscribers.
struct SentinelEvents: Sendable {
    private typealias Event = (channel: String, text: String)

    let viewBeforeChange: SentinelClusterView
    let viewAfterChange: SentinelClusterView
    /// The previous primary of each client host that has just been assigned a new one.
    let formerPrimariesByClientHost: [String: NodeDescription]

    /// Returns the event messages to push to a subscribed client. `assignment` names the current primary of the client's machine, if it has
    /// one.
    func messages(for client: ClientState, _ assignment: PrimaryAssignment?) -> [Reply] {
        guard !viewBeforeChange.isOwnNodeStarting else { return [] }
        let topology = EmulatedTopology(viewAfterChange, assignment, for: client)
        var events: [Event] = formerPrimariesOfClient(for: client, assignment).map {
            (
                "+switch-master",
                "\(viewAfterChange.clusterName) \(Self.hostAndPort(topology.member($0).clientAddress)) \(Self.hostAndPort(topology.primary.clientAddress))"
            )
        }
        // Send `+sdown` and `-sdown` only on the Sentinel port. On the client port, applications that subscribe to `*` would get them too.
        if client.listenerKind == .sentinel {
            events += topology.members(except: viewAfterChange.ownNode).flatMap { nodeDownOrUpEvents(of: $0, topology) }
        }
        return events.flatMap { messages(of: $0, for: client) }
    }

    /// Returns the nodes that the client may still be using as its primary, although they no longer are. Each is announced as the old
    /// address in a `+switch-master` event.
    private func formerPrimariesOfClient(for client: ClientState, _ assignment: PrimaryAssignment?) -> [NodeDescription] {
        // Announce nothing if this node has lost the majority and can't reach the client's primary. That primary may be working on the
        // other side of a partition. If it does fail, the nodes of the majority announce that.
        if viewAfterChange.isCutOffFromServingNodes, let node = assignment?.primaryNode, node != viewAfterChange.ownNode.id,
            !viewAfterChange.reachablePeers.contains(node)
        {
            return []
        }
        let former: NodeDescription =
            formerPrimariesByClientHost[viewAfterChange.clientHostAddress(of: client)] ?? viewBeforeChange.primary(for: assignment)
        guard former.client == viewAfterChange.primary(for: assignment).client else { return [former] }
        guard assignment == nil, viewBeforeChange.canOwnNodeServeClients, viewAfterChange.canOwnNodeServeClients else { return [] }
        // The client's machine was never assigned a primary, so it may be using any node that has just failed.
        return viewBeforeChange.nodes.filter {
            viewBeforeChange.servingNodes.contains($0.id) && !viewAfterChange.servingNodes.contains($0.id)
        }
    }

    /// Returns the `+sdown` event for a node that has stopped serving clients, or `-sdown` for one that has resumed, once as a replica and
    /// once as a Sentinel. These events make the Lettuce library refresh its lists of both.
    private func nodeDownOrUpEvents(of member: EmulatedTopology.Member, _ topology: EmulatedTopology) -> [Event] {
        guard member.canServeClients != viewBeforeChange.servingNodes.contains(member.node.id) else { return [] }
        let channel = member.canServeClients ? "-sdown" : "+sdown"
        let primary = "@ \(viewAfterChange.clusterName) \(Self.hostAndPort(topology.primary.clientAddress))"
        return [
            (channel, "slave \(member.clientAddress) \(Self.hostAndPort(member.clientAddress)) \(primary)"),
            (channel, "sentinel \(member.id) \(Self.hostAndPort(member.sentinelAddress)) \(primary)"),
        ]
    }

    private func messages(of event: Event, for client: ClientState) -> [Reply] {
        let channel = Bytes(event.channel.utf8)
        var messages: [Reply] = []
        if client.subscriptions[.channel]?.contains(channel) == true {
            messages.append(.push([.text("message"), .bulk(channel), .text(event.text)]))
        }
        for pattern in client.subscriptions[.pattern] ?? [] where Glob(pattern).matches(channel) {
            messages.append(.push([.text("pmessage"), .bulk(pattern), .bulk(channel), .text(event.text)]))
        }
        return messages
    }

    private static func hostAndPort(_ address: Address) -> String { "\(address.host) \(address.port)" }
}
