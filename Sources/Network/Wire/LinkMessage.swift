import NIOCore

/// What the transports of two nodes send each other about the link between them.
///
///     greeting   nothing: the first frame of a connection, so that its receiver identifies the sender immediately
///     probe      number u64, a `Hello` or nothing, then zeros to the section's end
///     echo       number u64: that of the probe
///     key        number u32, 32 bytes: encrypts the sender's datagrams from now on. Only on encrypted streams
///     removed    epoch u64: the sender's map of this epoch has removed the receiver. Sent on an inbound connection, which then ends
package enum LinkMessage: Hashable, Sendable {
    case greeting
    /// Asks for an echo. In a datagram it is padded to the maximum size, so an echo shows that datagrams of that size get through.
    case probe(number: UInt64, hello: Hello?, padding: Int)
    case echo(number: UInt64)
    case datagramKey(number: UInt32, bytes: [UInt8])
    case removed(epoch: UInt64)
}

/// The section kinds of messages between transports. The section's shard is 0. These numbers are part of the wire format, so they must
/// never be reused.
enum LinkMessageKind: UInt8 {
    case greeting = 64
    case probe = 65
    case echo = 66
    case datagramKey = 67
    case removed = 68
}

extension LinkMessage {
    private static let keyByteCount = 32

    var kind: LinkMessageKind {
        switch self {
        case .greeting: .greeting
        case .probe: .probe
        case .echo: .echo
        case .datagramKey: .datagramKey
        case .removed: .removed
        }
    }

    func write(to bytes: inout ByteBuffer) {
        switch self {
        case .greeting: break
        case .probe(let number, let hello, let padding):
            bytes.writeLittleEndian(number)
            hello?.write(to: &bytes)
            bytes.writeRepeatingByte(0, count: padding)
        case .echo(let number), .removed(let number): bytes.writeLittleEndian(number)
        case .datagramKey(let number, let key):
            bytes.writeLittleEndian(number)
            bytes.writeBytes(key)
        }
    }

    init(kind: LinkMessageKind, from reader: inout BodyReader) throws(WireError) {
        switch kind {
        case .greeting: self = .greeting
        case .probe:
            let number = try reader.integer(as: UInt64.self)
            let rest = reader.remaining
            let hello = try Hello.read(from: &reader)
            reader.skipRest()
            self = .probe(number: number, hello: hello, padding: rest - (hello?.byteCount ?? 0))
        case .echo: self = .echo(number: try reader.integer())
        case .removed: self = .removed(epoch: try reader.integer())
        case .datagramKey:
            let number = try reader.integer(as: UInt32.self)
            let bytes = reader.rest()
            guard bytes.count == Self.keyByteCount else { throw .malformed("a key of \(bytes.count) bytes") }
            self = .datagramKey(number: number, bytes: bytes)
        }
    }
}
