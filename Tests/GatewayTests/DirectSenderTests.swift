import DecreeGateway
import Glibc
import NIOCore
import NIOPosix
import Testing

@Suite struct DirectSenderTests {
    @Test func directWriteDoesNotOvertakeChannelsQueuedBytes() async throws {
        var ends: [Int32] = [-1, -1]
        try #require(socketpair(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0, &ends) == 0)
        let client = ends[1]
        defer { close(client) }
        let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton).withConnectedSocket(ends[0]).get()
        let counts: [Int?] = try await channel.eventLoop.submit {
            var sender = DirectSocketWriter(channel)
            let (short, long) = (ByteBuffer(string: "+OK"), ByteBuffer(repeating: 0, count: 16 << 20))
            let first = sender?.send(short)
            _ = sender?.send(long)
            channel.write(short, promise: nil)
            // Drain the socket, so that it has free space before the channel has flushed its queue.
            var bytes = [UInt8](repeating: 0, count: 1 << 16)
            while recv(client, &bytes, 1 << 16, Int32(MSG_DONTWAIT)) > 0 {}
            let behindQueue = sender?.send(short)
            channel.flush()
            let afterQueue = sender?.send(short)
            channel.close(promise: nil)
            return [first, behindQueue, afterQueue, sender?.send(short)]
        }.get()
        #expect(counts == [3, 0, 3, 0])
    }
}
