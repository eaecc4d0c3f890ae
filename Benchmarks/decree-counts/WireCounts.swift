import DecreePaxos
import DecreeWire
import NIOCore

/// Measures encoding and decoding a datagram with an `accept` of eight entries.
func measureWire(_ results: inout Results) throws {
    let rounds = 128
    let entries = (1...8).map { Sample.entry($0).entry }
    let envelope = acceptEnvelope(entries)
    let sender = FrameCodec(cluster: Sample.cluster, node: NodeID(rawValue: 1))
    let receiver = FrameCodec(cluster: Sample.cluster, node: NodeID(rawValue: 2))

    try results.measure("wire-encode-8", [.allocations, .bytesWritten]) {
        var buffer = ByteBuffer()
        encode(envelope, with: sender, into: &buffer)
        var counts = Counts.of {
            for _ in 0..<rounds {
                buffer.clear()
                encode(envelope, with: sender, into: &buffer)
            }
        }
        counts.bytesWritten = rounds * buffer.readableBytes
        return (counts, rounds * entries.count)
    }
    try results.measure("wire-decode-8", [.allocations]) {
        var buffer = ByteBuffer()
        encode(envelope, with: sender, into: &buffer)
        let counts = try Counts.of {
            for _ in 0..<rounds {
                var frame = try receiver.frame(datagram: buffer)
                while let section = try frame.nextSection() { withExtendedLifetime(section) {} }
            }
        }
        return (counts, rounds * entries.count)
    }
}

private func acceptEnvelope(_ entries: [Entry]) -> Envelope {
    func identity(_ number: UInt16) -> ReplicaIdentity {
        ReplicaIdentity(node: NodeID(rawValue: number), incarnation: Incarnation(rawValue: 100 + UInt64(number)), boot: Boot(rawValue: 1))
    }
    let message = Accept(ballot: entries[0].ballot, ballotFirstSlot: Slot(1), chosenUpTo: .none, first: Slot(1), entries: entries)
    return Envelope(from: identity(1), to: identity(2), configuration: 1, message: .accept(message))
}

private func encode(_ envelope: Envelope, with codec: FrameCodec, into buffer: inout ByteBuffer) {
    let frame = codec.openFrame(to: envelope.to.node, in: &buffer)
    buffer.writeSection(envelope, shard: ShardID(rawValue: 7), version: frame.version)
    codec.closeFrame(frame, in: &buffer)
}
