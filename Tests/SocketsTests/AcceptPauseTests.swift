import DecreeSockets
import Glibc
import NIOCore
import NIOEmbedded
import Testing

@Suite struct AcceptPauseTests {
    private let channel = EmbeddedChannel()

    private var isReading: Bool {
        channel.options.first { $0.option is ChannelOptions.Types.AutoReadOption }?.value as? Bool ?? true
    }

    @Test func failedAcceptIsRetriedAfterAPauseAndLoggedOnce() throws {
        var lines: [String] = []
        try channel.pipeline.syncOperations.addHandler(AcceptPause { lines.append($0) })
        for _ in 0..<3 {
            #expect(isReading)
            for _ in 0..<2 { channel.pipeline.fireErrorCaught(IOError(errnoCode: EMFILE, reason: "accept")) }
            #expect(!isReading)
            channel.embeddedEventLoop.advanceTime(by: AcceptPause.pauseDuration)
        }
        #expect(isReading)
        #expect(lines == ["a connection can't be accepted: Too many open files; it is tried again"])
        _ = try channel.finish()
    }
}
