import Glibc
import NIOCore

/// Sends on the node's datagram socket directly, bypassing its channel. All peers share that socket, and the channel would close it if this
/// machine's routes or firewall refused one of them.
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

    /// Fails if the channel has closed meanwhile.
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
