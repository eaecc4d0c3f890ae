package import DecreePaxos
package import DecreeShardState
package import NIOCore

/// One message in a frame. On the wire: kind u8, shard u32, length of the body u32, body.
package enum Section: Hashable, Sendable {
    case envelope(Envelope, ShardID)
    case service(ServiceMessage, ShardID)
    case node(NodeMessage)
    case link(LinkMessage)
    case broadcast(Broadcast)

    package static let headerByteCount = 9
}

extension ByteBuffer {
    /// Appends a message between replicas, encoded for a frame of wire version `version`.
    package mutating func writeSection(_ envelope: Envelope, shard: ShardID, version: UInt8) {
        writeSection(envelope.message.kind.rawValue, shard: shard) { envelope.write(to: &$0, version: version) }
    }

    package mutating func writeSection(_ body: ServiceMessage, shard: ShardID, version: UInt8) {
        writeSection(body.kind.rawValue, shard: shard) { body.write(to: &$0, version: version) }
    }

    package mutating func writeSection(_ message: Broadcast) {
        writeSection(message.kind.rawValue) { message.write(to: &$0) }
    }

    package mutating func writeSection(_ message: NodeMessage, version: UInt8) {
        writeSection(message.kind.rawValue) { message.write(to: &$0, version: version) }
    }

    package mutating func writeSection(_ message: LinkMessage) {
        writeSection(message.kind.rawValue) { message.write(to: &$0) }
    }

    private mutating func writeSection(_ kind: UInt8, shard: ShardID = ShardID(rawValue: 0), body: (inout ByteBuffer) -> Void) {
        let start = writerIndex
        writeMultipleIntegers(kind, shard.rawValue, 0 as UInt32, endianness: .little)
        body(&self)
        let length = writerIndex - start - Section.headerByteCount
        setInteger(UInt32(length), at: start + 5, endianness: .little)
    }
}
