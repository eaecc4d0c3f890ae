package import DecreePaxos
import DecreeShardState
import NIOCore

/// A frame with a valid header and checksum. Its sections are decoded one by one, on request.
package struct Frame {
    package let sender: NodeID
    package let receiver: NodeID
    package let version: UInt8
    private var sections: ByteBuffer

    init(_ header: FrameHeader, sections: ByteBuffer) {
        sender = header.sender
        receiver = header.receiver
        version = header.version
        self.sections = sections
    }

    /// Decodes the next section, or returns nil at the end. After an error, nothing more can be read from this frame.
    package mutating func nextSection() throws(WireError) -> Section? {
        guard sections.readableBytes > 0 else { return nil }
        guard
            let (number, shard, length) = sections.readMultipleIntegers(endianness: .little, as: (UInt8, UInt32, UInt32).self),
            let body = sections.readSlice(length: Int(length))
        else { throw .truncated }
        var reader = BodyReader(body, version: version)
        let section = try decode(number, ShardID(rawValue: shard), &reader)
        try reader.finish()
        return section
    }

    /// The hello of the frame's first probe, if there is one. It decodes no other section, and leaves all of them to `nextSection`.
    /// Throws if that probe has no hello, as those of release 0.1.0 do.
    func peekHello() throws(WireError) -> Hello? {
        var offset = sections.readerIndex
        while let kind = sections.getInteger(at: offset, as: UInt8.self), kind != LinkMessageKind.probe.rawValue {
            let body = offset + Section.headerByteCount
            guard let length = sections.getInteger(at: body - 4, endianness: .little, as: UInt32.self) else { return nil }
            offset = body + Int(length)
        }
        guard offset < sections.writerIndex else { return nil }
        var rest = self
        rest.sections.moveReaderIndex(to: offset)
        guard case .link(.probe(_, let hello, _))? = try rest.nextSection() else { return nil }
        guard let hello else { throw .oldRelease(sender, .v1) }
        return hello
    }

    private func decode(_ number: UInt8, _ shard: ShardID, _ reader: inout BodyReader) throws(WireError) -> Section {
        if let kind = ReplicaMessageKind(rawValue: number) {
            return .envelope(try Envelope(kind: kind, from: sender, to: receiver, reader: &reader), shard)
        }
        if let kind = ServiceMessageKind(rawValue: number) { return .service(try ServiceMessage(kind: kind, from: &reader), shard) }
        if let kind = NodeMessageKind(rawValue: number) { return .node(try NodeMessage(kind: kind, from: &reader)) }
        if let kind = LinkMessageKind(rawValue: number) { return .link(try LinkMessage(kind: kind, from: &reader)) }
        if let kind = BroadcastKind(rawValue: number) { return .broadcast(try Broadcast(kind: kind, from: &reader)) }
        throw .malformed("section of kind \(number)")
    }
}
