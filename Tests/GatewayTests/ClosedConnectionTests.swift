import DecreeGateway
import NIOCore
import NIOEmbedded
import Testing

/// A connection that closes midway leaves nothing in the state that all clients share.
@Suite struct ClosedConnectionTests {
    private let other: TestClient
    private let leaving: TestClient

    init() throws {
        other = try TestClient()
        leaving = try TestClient(beside: other)
    }

    @Test func clientPauseDoesNotRetainClosedConnection() throws {
        weak var handler: ClientHandler?
        handler = try leaving.channel.pipeline.syncOperations.handler(type: ClientHandler.self)
        #expect(try other.ask("CLIENT", "PAUSE", "100") == "+OK\r\n")
        #expect(try leaving.ask("GET", "a") == "")
        disconnect()
        let isFreed: Bool = handler == nil
        #expect(isFreed)
        other.channel.embeddedEventLoop.advanceTime(by: .milliseconds(100))
    }

    @Test(arguments: [true, false]) func monitorInTransactionIsIgnoredIfConnectionClosed(staysOpen: Bool) throws {
        leaving.service.answersAtOnce = false
        try leaving.send(lines("MULTI;SET a 1;MONITOR;EXEC"))
        try #require(leaving.service.waitingCount == 1)
        if !staysOpen { disconnect() }
        leaving.service.answer()
        leaving.channel.embeddedEventLoop.run()
        #expect(other.gateway.hasMonitors == staysOpen)
    }

    private func disconnect() {
        leaving.channel.close(promise: nil)
        leaving.channel.embeddedEventLoop.run()
    }
}
