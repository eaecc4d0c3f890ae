import Glibc
import NIOCore

/// Sends directly on the node's datagram socket, bypassing its NIO channel. The channel would close the socket, which all peers share, as
/// soon as this machine's routes or firewall refused a datagram to one peer.
struct DatagramSender {
    enum Outcome: Hashable {
        case sent
        /// The kernel's send buffer is full.
        case full
        /// This machine can't send to that address. The value is `errno`.
        case refused(Int32)
    }

    private let channel: any Channel
    private let descriptor: Int32

    /// Returns nil if the channel is already closed.
    init?(_ channel: any Channel) {
        channel.eventLoop.assertInEventLoop()
        let descriptor = try? channel.pipeline.syncOperations.withUnsafeTransportIfAvailable(of: Int32.self) { $0 }
        guard channel.isActive, let descriptor else { return nil }
        self.channel = channel
        self.descriptor = descriptor
    }

    func send(_ datagram: ByteBuffer, to address: SocketAddress) -> Outcome {
        // Once the channel has closed its socket, the descriptor may belong to another file.
        guard channel.isActive else { return .full }
        let error = datagram.withUnsafeReadableBytes { bytes in
            address.withSockAddr {
                sendto(descriptor, bytes.baseAddress, bytes.count, Int32(MSG_DONTWAIT), $0, socklen_t($1)) < 0 ? errno : 0
            }
        }
        guard error != 0 else { return .sent }
        return [EAGAIN, ENOBUFS, ENOMEM, EINTR].contains(error) ? .full : .refused(error)
    }
}
