import DecreePaxos
import DecreeSharding
import DecreeSockets
import DecreeTransport
import Dispatch
import NIOCore
import NIOPosix
import Synchronization
import Testing

/// A name server that resolves every name, until a test silences it. Lookups then wait until it answers again, and fail.
private final class NameServer: Sendable {
    private let silence = Mutex<DispatchSemaphore?>(nil)
    private let questions = Mutex(0)

    var questionCount: Int { questions.withLock { $0 } }

    func fallSilent() { silence.withLock { $0 = DispatchSemaphore(value: 0) } }

    func speak() {
        silence.withLock { silence in
            silence?.signal()
            silence = nil
        }
    }

    @Sendable func lookUp(_ address: Address) throws(LookupProblem) -> [SocketAddress] {
        questions.withLock { $0 += 1 }
        if let silence = silence.withLock({ $0 }) {
            silence.wait()
            // Wakes the next waiting lookup, if there is one.
            silence.signal()
            throw LookupProblem(description: "no answer")
        }
        return try NameLookup.blocking(Address(host: "127.0.0.1", port: address.port))
    }
}

@Suite struct PeerNameTests {
    @Test func peerIsReconnectedWhileTheNameServerIsDown() async throws {
        let description = try await loopbackCluster(host: "localhost")
        let group = MultiThreadedEventLoopGroup.singleton
        let names = NameServer()
        var limits = TransportLimits.quick
        limits.reachabilityTimeout = .milliseconds(100)
        limits.lookUpTimeout = .milliseconds(1)
        let first = try await RunningNode(description, id(1), on: group.next(), limits: limits, lookUp: names.lookUp)
        let second = try await RunningNode(description, id(2), on: group.next(), limits: limits)
        try await eventually("they are connected") { try await first.status(of: id(2)).isConnected }
        names.fallSilent()
        let before = names.questionCount
        var again = second
        for _ in 0..<2 {
            try await again.stop()
            try await eventually("it is gone") { try await first.status(of: id(2)).path == .down }
            again = try await RunningNode(description, id(2), on: group.next(), limits: limits)
            try await eventually("it is connected again") { try await first.status(of: id(2)).isConnected }
            try await eventually("datagrams get through") { try await first.status(of: id(2)).path == .udp }
        }
        // There is only one lookup, no matter how many attempts to connect were made.
        #expect(names.questionCount == before + 1)
        names.speak()
        try await first.stop()
        try await again.stop()
    }

    @Test func stopDoesNotWaitForAPendingLookup() async throws {
        let description = try await loopbackCluster(host: "localhost")
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let names = NameServer()
        names.fallSilent()
        let node = try await RunningNode(description, id(1), on: group.next(), lookUp: names.lookUp)
        try await eventually("it asks") { names.questionCount == 1 }
        #expect(try await node.status(of: id(2)).path == .down)
        try await node.stop()
        try await group.shutdownGracefully()
        names.speak()
    }
}
