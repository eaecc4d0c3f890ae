import DecreeCommands
import DecreeGateway
import DecreeReplica
import NIOCore
import NIOEmbedded
import Testing

/// Admission control: pipelines are paused before a shard's queues fill up.
@Suite struct AdmissionTests {
    private let first: TestClient
    private var service: ScriptedService { first.service }

    init() throws {
        var limits = GatewayLimits()
        limits.workUnitsPerShardMax = 100
        first = try TestClient(limits: limits)
        // Small replies lower the estimate of their size, which would otherwise be the limit.
        try first.send(lines("SET a 1", times: 200))
        _ = try first.received()
        service.answersAtOnce = false
    }

    private func answerOne() {
        service.answer()
        first.channel.embeddedEventLoop.run()
    }

    @Test(arguments: [
        ("SET a 1", 100), ("GET a", 100), ("SADD s" + String(repeating: " m", count: 48), 4),
        ("SET a " + String(repeating: "v", count: 19_000), 10), ("MULTI;MSET a 1 b 2 c 3 d 4;MSET a 1 b 2 c 3 d 4;EXEC", 10),
        ("EVAL x 1 a", 10),
    ])
    func pipelineAdmissionIsLimitedByWorkUnits(command: String, count: Int) throws {
        try first.send(lines(command, times: 150))
        #expect(service.waitingCount == count)
        if command.hasPrefix("EVAL") { service.replies = [.outcome(.value([1, 3] + ":1\r\n".utf8))] }
        answerOne()
        #expect(service.waitingCount == count)
    }

    @Test func readWritePipelinesStayWithinInFlightLimit() throws {
        let others = try (0..<5).map { _ in try TestClient(beside: first) }
        for other in others { try other.send(lines("SET a 1;GET a", times: 400)) }
        #expect(service.waitingCount <= 150 + others.count)
        var answerCount = 0
        while service.waitingCount > 0, answerCount < 5000 {
            #expect(service.waitingCount <= 150 + 2 * others.count)
            answerOne()
            answerCount += 1
        }
        for other in others { #expect(try other.received() == lines("+OK;$1;1", times: 400)) }
    }

    @Test func laterPipelineGetsEqualShareOfThroughput() throws {
        let late = try TestClient(beside: first)
        try first.send(lines("SET a 1", times: 1000))
        try late.send(lines("SET b 1", times: 1000))
        #expect(service.waitingCount == 150)
        try TestClient(beside: first).send(lines("SET c 1", times: 1))
        #expect(service.waitingCount == 151, "every connection may have one command under way")
        for _ in 0..<151 { answerOne() }
        _ = (try first.received(), try late.received())
        for _ in 0..<400 { answerOne() }
        for client in [first, late] { #expect(try (180...220).contains(client.received().count { $0 == "+" })) }
    }

    @Test func multiKeyCommandsOfOtherClientsDoNotStarveAPipeline() throws {
        for _ in 0..<3 { try TestClient(beside: first).send(lines("DEL" + String(repeating: " k", count: 1000), times: 1)) }
        try first.send(lines("SET a 1", times: 150))
        #expect(service.waitingCount == 3 + 25)
    }

    @Test func fullShardDoesNotBlockOtherShards() throws {
        try first.send(lines("SET a 1", times: 150))
        service.shard = 1
        try TestClient(beside: first).send(lines("SET b 1", times: 40))
        #expect(service.waitingCount == 140)
    }

    @Test func closedAndBlockedConnectionsUseNoAdmissionShare() throws {
        let (closed, blocked) = (try TestClient(beside: first), try TestClient(beside: first))
        try closed.send(lines("SET a 1", times: 150))
        closed.channel.close(promise: nil)
        try blocked.send(lines("BLPOP q 0", times: 1))
        answerOne()
        let count = service.waitingCount
        try first.send(lines("SET a 1", times: 150))
        #expect(service.waitingCount == count + 100)
    }
}
