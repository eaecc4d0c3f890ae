import Glibc
import NIOCore

/// Closes a client's connection without losing its last replies. Input on a closed socket causes a TCP reset, which discards the send
/// buffer. So only the sending side is shut down at first. The socket closes once the client has all replies and stops sending.
final class LingeringClose {
    /// A client that has sent nothing for this long is assumed to have finished sending.
    private static let inputIdleTimeout = TimeAmount.milliseconds(100)

    private let channel: any Channel
    private let socketDescriptor: Int32
    private let deadline: NIODeadline
    var lastInputAt: NIODeadline

    /// Returns nil if the channel has no socket.
    init?(_ channel: any Channel, lastInputAt: NIODeadline, timeout: TimeAmount) {
        let socketDescriptor = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: Int32.self) { $0 }
        guard let socketDescriptor else { return nil }
        self.channel = channel
        self.socketDescriptor = socketDescriptor
        self.lastInputAt = lastInputAt
        deadline = channel.eventLoop.now + timeout
    }

    func begin() {
        if !isClientDone { channel.close(mode: .output, promise: nil) }
        closeOnceClientIsDone()
    }

    private func closeOnceClientIsDone() {
        // Once the channel has closed its socket, the descriptor may belong to another file.
        guard channel.isActive else { return }
        guard !isClientDone, channel.eventLoop.now < deadline else { return channel.close(promise: nil) }
        channel.eventLoop.assumeIsolated().scheduleTask(in: Self.inputIdleTimeout) { [self] in closeOnceClientIsDone() }
    }

    private var isClientDone: Bool { channel.eventLoop.now >= lastInputAt + Self.inputIdleTimeout && unacknowledgedBytes == 0 }

    /// The bytes in the socket's send buffer that the client's machine has not acknowledged.
    private var unacknowledgedBytes: Int32 {
        var count: Int32 = 0
        return ioctl(socketDescriptor, UInt(TIOCOUTQ), &count) == 0 ? count : 0
    }
}
