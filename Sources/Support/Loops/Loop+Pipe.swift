import Glibc
package import NIOCore
import NIOPosix

extension Loop {
    /// Lets other loops wake this one through a pipe. An event loop reads its sockets only when it has no task left, so tasks from many
    /// busy loops could starve its peers and clients. A pipe is polled fairly with the sockets.
    package func openPipe() -> EventLoopFuture<Void> {
        guard all.count > 1 else { return eventLoop.makeSucceededVoidFuture() }
        var ends: [Int32] = [-1, -1]
        guard pipe(&ends) == 0 else { return eventLoop.makeFailedFuture(IOError(errnoCode: errno, reason: "pipe")) }
        let pipe = Pipe(readEnd: ends[0], writeEnd: ends[1])
        let input = fcntl(ends[0], F_DUPFD_CLOEXEC, 0)
        guard input >= 0 else { return eventLoop.makeFailedFuture(IOError(errnoCode: errno, reason: "pipe")) }
        open { pipe.writeByte() }
        let this = NIOLoopBound(self, eventLoop: eventLoop)
        return NIOPipeBootstrap(group: eventLoop)
            .channelOption(.maxMessagesPerRead, value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(WakeHandler(this.value)) }
            }
            .takingOwnershipOfDescriptor(input: input).map { _ in }
    }
}

/// A pipe that keeps both ends open for as long as any thread may write to it, even after the reading loop has ended.
private final class Pipe: Sendable {
    private let readEnd: Int32
    private let writeEnd: Int32

    init(readEnd: Int32, writeEnd: Int32) {
        self.readEnd = readEnd
        self.writeEnd = writeEnd
        for end in [readEnd, writeEnd] { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
    }

    deinit {
        close(readEnd)
        close(writeEnd)
    }

    /// Wakes the reading loop. It never blocks, since the pipe holds at most one byte.
    func writeByte() {
        var byte: UInt8 = 0
        _ = write(writeEnd, &byte, 1)
    }
}

private final class WakeHandler: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer

    private let loop: Loop

    init(_ loop: Loop) { self.loop = loop }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) { loop.handleWakeUp() }
}
