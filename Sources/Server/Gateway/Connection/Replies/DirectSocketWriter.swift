import Glibc
package import NIOCore

/// Writes directly to a client's socket, bypassing NIO's channel pipeline and write queue. Most replies are short and can be sent
/// immediately, and NIO's overhead would be a large part of the cost of a `GET`. This is valid only if no channel handler transforms the
/// bytes, as TLS does.
package struct DirectSocketWriter {
    private let channel: any Channel
    private let socketDescriptor: Int32
    /// Whether the channel may still have bytes queued from an earlier, incomplete send. A direct send must not overtake them.
    private var channelMayHaveQueuedBytes = false

    /// Returns nil if the channel has no socket descriptor to write to.
    package init?(_ channel: any Channel) {
        let socketDescriptor = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: Int32.self) { $0 }
        guard let socketDescriptor else { return nil }
        self.channel = channel
        self.socketDescriptor = socketDescriptor
    }

    /// Sends as much as the socket accepts without blocking, and returns how many bytes that was. The caller gives the rest to the channel,
    /// which also deals with errors.
    package mutating func send(_ bytes: ByteBuffer) -> Int {
        // Once the channel has closed its socket, the descriptor may belong to another file.
        guard channel.isActive else { return 0 }
        if channelMayHaveQueuedBytes, (try? channel.syncOptions?.getOption(.bufferedWritableBytes)) != 0 { return 0 }
        let count = bytes.withUnsafeReadableBytes {
            Glibc.send(socketDescriptor, $0.baseAddress, $0.count, Int32(MSG_DONTWAIT | MSG_NOSIGNAL))
        }
        channelMayHaveQueuedBytes = count < bytes.readableBytes
        return max(count, 0)
    }
}
