import DecreePaxos
import DecreeSharding
import DecreeTransport
import NIOPosix
import Testing

/// The machine itself may refuse to send to one peer, because of a route or a firewall. `sendto` then fails immediately.
@Suite struct RefusedDestinationTests {
    /// A socket may send to a broadcast address only with a special option. Without it, the loopback interface refuses the datagram as a
    /// closed route would.
    private func cluster() async throws -> ClusterDescription {
        let description = try await loopbackCluster(nodes: 3)
        let last = description.nodes[2]
        let refused = Address(host: "127.255.255.255", port: last.peer.port)
        let nodes =
            description.nodes.dropLast()
            + [NodeDescription(id: last.id, name: last.name, datacenter: last.datacenter, peer: refused, client: refused, http: nil)]
        return ClusterDescription(name: description.name, nodes: Array(nodes), shards: [], settings: description.settings)
    }

    @Test func sendErrorForOnePeerDoesNotAffectOthers() async throws {
        let description = try await cluster()
        let group = MultiThreadedEventLoopGroup.singleton
        let first = try await RunningNode(description, id(1), on: group.next())
        let second = try await RunningNode(description, id(2), on: group.next())
        try await eventually("datagrams get through") { try await first.status(of: id(2)).path == .udp }
        try await first.waitForHello(of: id(2))
        let message = Message.handover(Handover(ballot: Ballot(round: 1, node: id(1))))
        for count in 1...5 {
            let refused = try await first.counters.sendErrors
            try await eventually("a probe is refused") { try await first.counters.sendErrors > refused }
            try await first.send(message, to: id(2))
            try await eventually("message \(count) comes") { second.inbox.envelopes.count == count }
        }
        let status = try await first.status(of: id(2))
        #expect(status.messagesSentByDatagram == 5 && status.path == .udp)
        #expect(!first.inbox.lines.contains { $0.contains("socket") })
        try await first.stop()
        try await second.stop()
    }
}
