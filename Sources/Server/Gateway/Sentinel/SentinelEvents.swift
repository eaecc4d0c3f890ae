import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeSharding

/// The messages that one change causes. They differ between hosts, so they do not go through the node's subscriptions.
struct SentinelEvents: Sendable {
    private typealias Event = (channel: String, text: String)

    let before: SentinelView
    let after: SentinelView
    /// For the hosts whose assignments have changed.
    let formerPrimaries: [String: NodeDescription]

    /// `assignment` is the present one of the client's host.
    func messages(for client: ClientState, _ assignment: PrimaryAssignment?) -> [Reply] {
        guard !before.isStarting else { return [] }
        let topology = ClientTopology(after, assignment, for: client)
        var events: [Event] = abandoned(by: client, assignment).map {
            ("+switch-master", "\(after.cluster) \(Self.words(topology.member($0).client)) \(Self.words(topology.primary.client))")
        }
        // On the client port, applications that subscribe to `*` would get these too.
        if client.entrance == .sentinel { events += topology.members(beside: after.own).flatMap { changes(of: $0, topology) } }
        return events.flatMap { messages(of: $0, for: client) }
    }

    /// The nodes that the client has to leave for its primary.
    private func abandoned(by client: ClientState, _ assignment: PrimaryAssignment?) -> [NodeDescription] {
        // A guess must not draw a listener away from a primary beyond the cut. If that one fails, the majority says so.
        if after.isCutOff, let node = assignment?.node, node != after.own.id, !after.reached.contains(node) { return [] }
        let former: NodeDescription = formerPrimaries[after.host(of: client)] ?? before.primary(for: assignment)
        guard former.client == after.primary(for: assignment).client else { return [former] }
        guard before.serves, after.serves else { return [] }
        let failed: [NodeDescription] = before.nodes.filter { before.serving.contains($0.id) && !after.serving.contains($0.id) }
        // A host without an assignment may use any node, and every host may use one of an earlier release.
        return failed.filter { assignment == nil || before.olderPeers.contains($0.id) }
    }

    /// At these events, Lettuce looks for replicas and Sentinels again.
    private func changes(of member: ClientTopology.Member, _ topology: ClientTopology) -> [Event] {
        guard member.serves != before.serving.contains(member.node.id) else { return [] }
        let channel: String = member.serves ? "-sdown" : "+sdown"
        let primary: String = "@ \(after.cluster) \(Self.words(topology.primary.client))"
        return [
            (channel, "slave \(member.client) \(Self.words(member.client)) \(primary)"),
            (channel, "sentinel \(member.id) \(Self.words(member.sentinel)) \(primary)"),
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

    private static func words(_ address: Address) -> String { "\(address.host) \(address.port)" }
}
