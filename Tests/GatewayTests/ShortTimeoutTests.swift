import DecreeCommands
import DecreeReplica
import NIOCore
import NIOEmbedded
import Testing

/// Blocking commands whose timeout ends before the leader has answered.
@Suite struct ShortTimeoutTests {
    private static let commands: [String] = [
        "BLPOP none list 0.001", "BRPOP list 0.001", "BLMOVE list other LEFT LEFT 0.001", "BRPOPLPUSH list other 0.001",
        "BLMPOP 0.001 1 list LEFT", "BZPOPMIN sorted 0.001", "BZPOPMAX sorted 0.001", "BZMPOP 0.001 1 sorted MIN",
        "XREAD BLOCK 1 STREAMS stream 0", "XREAD BLOCK 1 STREAMS stream +", "XREAD BLOCK 1 STREAMS none stream $ 0",
        "XREADGROUP GROUP group me BLOCK 1 STREAMS stream >",
    ]

    /// Returns a client whose command has timed out before the service answered it.
    private func timedOut(_ command: String, hasData: Bool) throws -> TestClient {
        let client = try TestClient()
        _ = try client.ask("XGROUP", "CREATE", "stream", "group", "0", "MKSTREAM")
        if hasData {
            _ = try client.ask("RPUSH", "list", "job")
            _ = try client.ask("ZADD", "sorted", "1", "job")
            _ = try client.ask("XADD", "stream", "1-1", "name", "job")
        }
        client.service.answersAtOnce = false
        try client.send(command + "\r\n")
        // The command first tries a read, which registers the consumer. Let it find nothing, as if the entry came later.
        if command.hasPrefix("XREADGROUP") {
            client.service.replies = [.outcome(.items([]))]
            client.service.answer()
        }
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(30))
        #expect(try client.received() == "")
        // The command first looks up the stream's last ID.
        if command.contains("$") { client.service.answer() }
        try #require(client.service.waitingCount == 2)
        return client
    }

    @Test(arguments: commands) func shortTimeoutStillReturnsExistingElement(_ command: String) throws {
        let client = try timedOut(command, hasData: true)
        client.service.replies = [.outcome(.integer(1))]
        for _ in 0..<3 { client.service.answer() }
        #expect(try client.received().contains("job"))
        // A client that waited on several keys releases its reservation.
        if command.hasPrefix("BLPOP none") { client.service.answer() }
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(client.service.waitingCount == 0)
    }

    @Test(arguments: commands) func timeoutRepliesNullOnlyAfterReadFindsNothing(_ command: String) throws {
        let client = try timedOut(command, hasData: false)
        client.service.answer(1)
        #expect(["*-1\r\n", "$-1\r\n"].contains(try client.received()))
    }

    /// The reply waits until the leader says whether the key had the wrong type when the command arrived, however late that is.
    @Test(arguments: [true, false]) func shortTimeoutStillReportsWrongType(wasThere: Bool) throws {
        let client = try timedOut("BLPOP sorted 0.001", hasData: true)
        client.service.answer(1)
        client.channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        #expect(try client.received() == "")
        try #require(client.service.waitingCount == 2)
        client.service.replies = [.outcome(.integer(wasThere ? 1 : 0))]
        for _ in 0..<(wasThere ? 3 : 2) { client.service.answer() }
        #expect(try client.received().hasPrefix(wasThere ? "-WRONGTYPE" : "*-1"))
    }

    /// The leader does not wake this client while it reserves the element for an earlier one.
    @Test(arguments: [true, false]) func timedOutPopWaitsBrieflyForElementReservedForEarlierClient(isTaken: Bool) throws {
        let client = try timedOut("BLPOP list 0.001", hasData: true)
        client.service.answer(1)
        #expect(client.service.waitingCount == 1)
        client.service.answersAtOnce = true
        if isTaken { _ = try TestClient(beside: client).ask("LPOP", "list") }
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(250))
        #expect(try client.received() == (isTaken ? "*-1\r\n" : "*2\r\n$4\r\nlist\r\n$3\r\njob\r\n"))
    }

    @Test func lateWakeUpDoesNotPopSecondElement() throws {
        let client = try timedOut("BLPOP list 0.001", hasData: true)
        client.service.answer(1)
        client.channel.embeddedEventLoop.advanceTime(by: .milliseconds(250))
        client.service.replies = [.outcome(.integer(1))]
        client.service.answer()
        #expect(client.service.waitingCount == 1)
        client.service.answer()
        #expect(try client.received() == "*2\r\n$4\r\nlist\r\n$3\r\njob\r\n")
    }

    @Test func timeoutWithoutLeaderRepliesUnavailable() throws {
        let client = try timedOut("BLPOP list 0.001", hasData: true)
        client.service.replies = [.failed(.unavailable("no leader"))]
        client.service.answer(1)
        #expect(try client.received().hasPrefix("-UNAVAILABLE"))
    }
}
