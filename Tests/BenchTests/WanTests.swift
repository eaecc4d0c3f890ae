import ArgumentParser
import DecreeBench
import Glibc
import Testing

@Suite("Distance")
struct WanTests {
    @Test("What is sent arrives in its order, once its time has come")
    func relayDeliversBytesInOrderOnceDue() {
        var line = RelayQueue()
        line.append([1], due: 10)
        line.append([2], due: 5)
        line.append([3], due: 20)
        #expect(line.take(by: 9) == nil)
        #expect(line.take(by: 10)?.bytes == [1])
        #expect(line.take(by: 10)?.bytes == [2])
        #expect(line.take(by: 10) == nil)
        #expect(line.nextDueTime == 20)
        #expect(line.byteCount == 1)
    }

    @Test("What was not taken comes before what is behind it")
    func relayQueueDeliversRequeuedBytesFirst() {
        var line = RelayQueue()
        line.append([1, 2], due: 1)
        line.append([3], due: 2)
        #expect(line.take(by: 5)?.bytes == [1, 2])
        line.requeueAtFront([2], due: 4)
        #expect(line.take(by: 3) == nil)
        #expect(line.take(by: 5)?.bytes == [2])
        #expect(line.take(by: 5)?.bytes == [3])
        #expect(line.byteCount == 0)
    }

    @Test("A connection through the relay works, and no answer comes before a round trip")
    func repliesThroughRelayTakeAtLeastOneRoundTrip() throws {
        let server = try ServerThread { _ in EchoServer.ok }
        defer { server.stop() }
        let port = try freePort()
        let relay = try Relay.start([Relay.Link(port: port, target: server.port, delay: 5_000_000)])
        var settings = LoadSettings(
            endpoints: [Endpoint(host: "127.0.0.1", port: port)], keys: try KeySpace(count: 10, prefixes: [.init("a")]))
        (settings.clients, settings.warmUp, settings.seconds) = (2, 0, 0.2)
        let result = try LoadLoop(settings).run().result
        let report = try relay.stop()
        #expect(result.errors.isEmpty)
        let distribution = try #require(result.operations.first?.distribution)
        // Histograms have a precision of one thousandth.
        #expect(distribution.allSatisfy { $0.microseconds >= 9_990 })
        #expect(report.lateness.count >= 2 * result.count)
        #expect(report.lost == 0)
    }

    @Test func relayIdlesWhileItDelaysTheEndOfAConnection() throws {
        let server = try ServerThread { _ in EchoServer.ok }
        defer { server.stop() }
        let port = try freePort()
        let relay = try Relay.start([Relay.Link(port: port, target: server.port, delay: 500_000_000)])
        let client = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(client) }
        var address = sockaddr_in()
        (address.sin_family, address.sin_port) = (sa_family_t(AF_INET), UInt16(port).bigEndian)
        address.sin_addr.s_addr = inet_addr("127.0.0.1")
        let result = withUnsafeBytes(of: &address) {
            connect(client, $0.baseAddress?.assumingMemoryBound(to: sockaddr.self), socklen_t($0.count))
        }
        try #require(result == 0)
        shutdown(client, Int32(SHUT_WR))
        var byte: UInt8 = 0
        _ = recv(client, &byte, 1, 0)
        #expect(try relay.stop().cpuShare < 0.2)
    }

    @Test("A port that is taken is named")
    func relayErrorNamesPortInUse() throws {
        let port = try freePort()
        let relay = try Relay.start([Relay.Link(port: port, target: port + 1, delay: 0)])
        #expect { try Relay.start([Relay.Link(port: port, target: port + 1, delay: 0)]) } throws: { "\($0)".contains("port \(port)") }
        _ = try relay.stop()
    }

    @Test("Bounds: to the leader and back, and for a write by a majority or by all holders")
    func latencyLowerBoundsDependOnRoundTripsAndReadMode() throws {
        let settings = try Wan.parse([])
        #expect((0..<3).map { settings.bound(.write, client: $0, leader: 0) } == [30, 30, 60])
        #expect((0..<3).map { settings.bound(.write, client: $0, leader: 1) } == [30, 30, 90])
        #expect((0..<3).map { settings.bound(.read, client: $0, leader: 1) } == [30, 30, 90])
        #expect((0..<3).map { settings.bound(.read, client: $0, leader: 1, reads: .lease) } == [30, 0, 90])
        #expect((0..<3).map { settings.bound(.local, client: $0, leader: 1) } == [0, 0, 0])
        #expect((0..<3).map { settings.bound(.read, client: $0, leader: 0, reads: .everywhere) } == [0, 0, 0])
        #expect((0..<3).map { settings.bound(.write, client: $0, leader: 0, reads: .everywhere) } == [60, 90, 90])
        let detour = try Wan.parse(["--rtt", "10", "10", "500"])
        #expect((0..<3).map { detour.bound(.write, client: $0, leader: 0, reads: .everywhere) } == [10, 20, 20])
    }

    @Test(arguments: [("mix", "101"), ("mix-rate", "0"), ("mix-rate", "nan"), ("keys", "0")])
    func invalidWanOptionsAreRefused(name: String, value: String) {
        let testbed = Testbed(program: "/bin/false", directory: "/absent", say: { _ in })
        let failure = #expect(throws: BenchFailure.self) { try Wan.parse(["--\(name)", value]).run(on: testbed) }
        #expect(failure?.description.contains(name) == true)
    }

    /// A port that was free a moment ago.
    private func freePort() throws -> Int {
        let server = try ServerThread { _ in EchoServer.ok }
        server.stop()
        return server.port
    }
}
