import DecreePaxos
import DecreeTransport
import NIOCore
import NIOPosix
import Testing

/// Tests links on which only one protocol gets through, or only in one direction.
@Suite struct LinkHealthTests {
    /// A node that accepts no connections simulates a firewall in front of its TCP port.
    @Test func eachNodeReportsWhichStreamDirectionIsBlocked() async throws {
        let description = try await loopbackCluster()
        let group = MultiThreadedEventLoopGroup.singleton
        var limits = TransportLimits.quick
        limits.reachabilityTimeout = .milliseconds(200)
        var closed = limits
        closed.inboundConnectionsMax = 0
        let first = try await RunningNode(description, id(1), on: group.next(), limits: closed)
        let second = try await RunningNode(description, id(2), on: group.next(), limits: limits)
        try await eventually("the first hears no stream") {
            try await first.status(of: id(2)).workingDirections == [.datagramsIn, .datagramsOut, .streamOut]
        }
        try await eventually("the second reaches nobody by stream") {
            try await second.status(of: id(1)).workingDirections == [.datagramsIn, .datagramsOut, .streamIn]
        }
        for node in [first, second] {
            try await eventually("its shards know") { node.inbox.streams.last == [] }
            try await eventually("datagrams go on") { try await node.status(of: node.node == id(1) ? id(2) : id(1)).path == .udp }
        }
        try await first.stop()
        let open = try await RunningNode(description, id(1), on: group.next(), limits: limits)
        try await eventually("streams pass again") { second.inbox.streams.last == [id(1)] && open.inbox.streams.last == [id(2)] }
        try await open.stop()
        try await second.stop()
    }

    @Test func directionCountsAsDownAfterSilenceBeyondTheLimit() {
        let start = NIODeadline.uptimeNanoseconds(1_000_000_000)
        let limit = TimeAmount.seconds(2)
        var health = LinkHealth(since: start)
        #expect(health.isWorking(.streamIn, at: start + limit, within: limit))
        health.recordActivity(on: .streamOut, at: start + .seconds(1))
        // The peer has not opened a stream to this node yet, as after a start.
        #expect(!health.hasWorkingStreams(at: start + .seconds(1), within: limit))
        health.recordActivity(on: .streamIn, at: start + .seconds(3))
        #expect(health.hasWorkingStreams(at: start + .seconds(3), within: limit))
        #expect(!health.hasWorkingStreams(at: start + .seconds(4), within: limit))
        #expect(!health.isWorking(.datagramsIn, at: start + .seconds(3), within: limit))
    }
}
