import DecreeEncryption
import DecreeSharding
import NIOCore

extension PeerTransport {
    /// The handler that detects TLS on an accepted connection. Nil if encryption is off.
    func encryptionDetector(for stream: StreamHandler) -> EncryptionDetector? {
        guard let encryption else { return nil }
        let shared = NIOLoopBound((transport: self, stream: stream), eventLoop: eventLoop)
        return EncryptionDetector(acceptsPlaintext: encryption.settings.acceptsPlaintext) {
            encryption.handler(forPeer: { shared.value.stream.certifiedNames = $0 }) { reason in
                shared.value.transport.recordRefusal(.certificate, shared.value.stream, reason)
            }
        } rejectPlain: { channel in
            shared.value.transport.recordRefusal(
                .plain, shared.value.stream, "it does not encrypt: all nodes need tls: in their cluster file")
            channel.close(promise: nil)
        }
    }

    private func recordRefusal(_ reason: DropReason, _ stream: StreamHandler, _ text: String) {
        counts.drop(reason, "refused a connection from \(Self.name(of: stream.channel?.remoteAddress)): \(text)")
    }

    /// The frame in a datagram, decrypted if needed. Nil if the datagram is refused.
    func decrypted(_ datagram: ByteBuffer) -> ByteBuffer? {
        guard let encryption else { return datagram }
        guard SealedDatagram.isSealed(datagram) else {
            if encryption.settings.acceptsPlaintext { return datagram }
            counts.drop(.plain, "dropped a datagram that is not encrypted: all nodes need tls: in their cluster file")
            return nil
        }
        guard let sender = SealedDatagram.sender(of: datagram), Int(sender) < links.count, let link = links[Int(sender)] else {
            counts.drop(.unknownSender, "dropped an encrypted datagram from an unknown sender")
            return nil
        }
        do throws(DatagramOpener.Refusal) { return try link.open(datagram) } catch {
            switch error {
            // An unknown key is normal after a restart, so it is counted but not logged.
            case .unknownKey: counts.value.dropped[.unknownKey, default: 0] += 1
            case .forged: counts.drop(.forged, "dropped a datagram that does not come from \(nodeNames[Int(sender)]), though it says so")
            case .replayed: counts.drop(.replayed, "dropped a datagram of \(nodeNames[Int(sender)]) that was already received")
            }
            return nil
        }
    }
}
