import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeSharding

/// Turns one change of the Sentinel state into Pub/Sub events such as `+switch-master`. The events differ between client hosts, so they are
/// built for each client instead of being published through the node's subscriptions.
struct SentinelEvents: Sendable {
    private typealias Event = (channel: String, text: String)

    let before: SentinelView
    let after: SentinelView
    /// The previous primary of each host whose assignment has changed.
    let formerPrimaries: [String: NodeDescription]

    /// Returns the event messages to push to a subscribed client. `assignment` is the current one of the client's host.
    func messages(for client: ClientState, _ assignment: PrimaryAssignment?) -> [Reply] {
        guard !before.isStarting else { return [] }
        let topology = ClientTopology(after, assignment, for: client)
        var events: [Event] = nodesToLeave(for: client, assignment).map {
            (
                "+switch-master",
                "\(after.clusterName) \(Self.hostAndPort(topology.member($0).clientAddress)) \(Self.hostAndPort(topology.primary.clientAddress))"
            )
        }
        // Send `+sdown` and `-sdown` only on the Sentinel port. On the client port, applications that subscribe to `*` would get them too.
        if client.listenerKind == .sentinel { events += topology.members(except: after.ownNode).flatMap { sdownEvents(of: $0, topology) } }
        return events.flatMap { messages(of: $0, for: client) }
    }

    /// Returns the nodes that the client may be using and has to leave for its current primary. Each causes a `+switch-master`.
    private func nodesToLeave(for client: ClientState, _ assignment: PrimaryAssignment?) -> [NodeDescription] {
        // A node that is cut off only guesses, so it must not draw a client away from a primary on the other side of the partition. If that
        // primary fails, the majority announces it.
        if after.isCutOff, let node = assignment?.node, node != after.ownNode.id, !after.reachedPeers.contains(node) { return [] }
        let former: NodeDescription = formerPrimaries[after.host(of: client)] ?? before.primary(for: assignment)
        guard former.client == after.primary(for: assignment).client else { return [former] }
        guard before.isServing, after.isServing else { return [] }
        let failed: [NodeDescription] = before.nodes.filter { before.servingNodes.contains($0.id) && !after.servingNodes.contains($0.id) }
        // Announce a newly failed node if the host may be using it: any node if the host has no assignment, and otherwise a node of an
        // earlier release, which names itself to every host.
        return failed.filter { assignment == nil || before.peersOnOlderRelease.contains($0.id) }
    }

    /// Returns the `+sdown` or `-sdown` events for a member that has stopped or started serving. They make the Lettuce library look for
    /// replicas and Sentinels again.
    private func sdownEvents(of member: ClientTopology.Member, _ topology: ClientTopology) -> [Event] {
        guard member.isServing != before.servingNodes.contains(member.node.id) else { return [] }
        let channel: String = member.isServing ? "-sdown" : "+sdown"
        let primary: String = "@ \(after.clusterName) \(Self.hostAndPort(topology.primary.clientAddress))"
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
