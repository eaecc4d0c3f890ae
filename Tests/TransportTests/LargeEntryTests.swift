import DecreePaxos
import DecreeTransport
import NIOPosix
import Testing

@Suite struct LargeEntryTests {
    /// Release 0.2.0 wrote such entries into its log, and could not replicate them.
    @Test func anEntryAboveTheLimitOfOtherMessagesReachesAReplica() async throws {
        var limits = TransportLimits.quick
        limits.messageByteCountMax = 100_000
        let description = try await loopbackCluster()
        let group = MultiThreadedEventLoopGroup.singleton
        let first = try await RunningNode(description, id(1), on: group.next(), limits: limits)
        let second = try await RunningNode(description, id(2), on: group.next(), limits: limits)
        let ballot = Ballot(round: 1, node: id(1))
        let entry = Entry(ballot: ballot, stamp: .zero, content: .command(Array(repeating: 7, count: 200_000)))
        let accept = Accept(ballot: ballot, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1), entries: [entry])
        try await eventually("the peer has said what it supports") { try await first.status(of: id(2)).version > 3 }
        try await first.send(.accept(accept), to: id(2))
        try await eventually("it arrives or is dropped") {
            try await first.counters.oversizeDropped + UInt64(second.inbox.envelopes.count) > 0
        }
        #expect(second.inbox.envelopes.map(\.message) == [.accept(accept)])
        try await first.stop()
        try await second.stop()
    }

    @Test func limitsFitTheLargestEntryOfAnOlderRelease() {
        let limits = TransportLimits()
        #expect(limits.longMessageByteCountMax >= 64 << 20 + 1024)
        #expect(limits.frameByteCountMax >= limits.longMessageByteCountMax + limits.frameByteCountTarget + 1024)
    }
}
