import Glibc
package import NIOCore

/// Sends on a client's socket, past the channel's pipeline and queue. Most replies are short and leave at once, and the channel's work for them
/// would be much of what a read costs. Only for a channel whose handlers pass bytes on as they are.
package struct DirectSender {
    private let channel: any Channel
    private let descriptor: Int32
    /// The channel has been given bytes, and may still hold some. Nothing must overtake them.
    private var mayBeQueued = false

    /// Nil if the channel has no socket.
    package init?(_ channel: any Channel) {
        let descriptor = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: Int32.self) { $0 }
        guard let descriptor else { return nil }
        self.channel = channel
        self.descriptor = descriptor
    }

    /// Returns how many bytes have left. The caller gives the rest to the channel, which also deals with errors.
    package mutating func send(_ bytes: ByteBuffer) -> Int {
        // Once the channel has closed its socket, the descriptor may belong to another file.
        guard channel.isActive else { return 0 }
        if mayBeQueued, (try? channel.syncOptions?.getOption(.bufferedWritableBytes)) != 0 { return 0 }
        let count = bytes.withUnsafeReadableBytes { Glibc.send(descriptor, $0.baseAddress, $0.count, Int32(MSG_DONTWAIT | MSG_NOSIGNAL)) }
        mayBeQueued = count < bytes.readableBytes
        return max(count, 0)
    }
}
