import DecreePaxos
import DecreeRows

/// What one node sends to another for Pub/Sub: a batch of messages, or a control packet about their delivery. Its encoding is in
/// docs/internals/wire-messages.md, "Pub/Sub packets".
struct PubSubPacket {
    let origin: NodeID
    let destination: NodeID
    /// The third node that passes the packet on. Nil on the direct link.
    let relayNode: NodeID?
    /// A random id that the sending process chose at its start. The receiver detects a restart by it, after which batch numbers begin at 1
    /// again.
    let originProcessID: UInt64
    let body: Body

    enum Body {
        /// Published messages and subscriber counts, with their sequence number. `bytes` is an encoded `PubSubBatch`.
        case batch(number: UInt64, ageMilliseconds: UInt32, bytes: Bytes)
        case droppedBatches(DroppedBatches)
        case deliveryProbe(DeliveryProbe, BatchAcknowledgement)
        case deliveryProbeAnswer(DeliveryProbe, BatchAcknowledgement)
    }

    /// A notice that the sender has dropped all batches up to `throughBatchNumber` from its backlog, so that the receiver has to skip them.
    /// The docs call this a *gap*.
    struct DroppedBatches {
        let throughBatchNumber: UInt64
        /// The number of the last dropped batch that carried subscriber counts. A receiver that never got it has to ask for all counts
        /// again.
        let lastBatchWithSubscriberCounts: UInt64
        let lossesByChannel: [ChannelMessageLoss]
    }

    /// A channel that may have lost messages, because the sender dropped them before they were acknowledged. The number and age are those
    /// of the last dropped batch with a message for this channel.
    struct ChannelMessageLoss {
        /// The channel whose messages were dropped. Nil means all channels: there were too many to list.
        let channel: Topic?
        let lastDroppedBatchNumber: UInt64
        let droppedBatchAgeMilliseconds: UInt32
    }

    /// Asks the peer to acknowledge the batches that it has received, and states how much has been sent so far. The answer echoes these
    /// values, so the sender can tell whether a batch was lost.
    struct DeliveryProbe {
        let probeGeneration: UInt64
        let lastSentBatchNumber: UInt64
        let totalSentBytes: UInt64
    }

    /// Acknowledges all batches up to `lastReceivedBatchNumber`. It applies only to the process `batchSenderProcessID`, since a restarted sender
    /// numbers its batches anew.
    struct BatchAcknowledgement {
        let batchSenderProcessID: UInt64
        let lastReceivedBatchNumber: UInt64
        let needsAllSubscriberCounts: Bool
    }
}

extension PubSubPacket: ByteForm {
    private enum Kind: UInt8 {
        case batch = 0
        case droppedBatches = 1
        case deliveryProbe = 2
        case deliveryProbeAnswer = 3
    }

    var byteCount: Int { if case .batch(_, _, let bytes) = body { 32 + bytes.count } else { 64 } }

    func write(to writer: inout ByteWriter) {
        writer.write(origin.rawValue)
        writer.write(destination.rawValue)
        writer.write(relayNode?.rawValue ?? UInt16(0))
        writer.write(originProcessID)
        switch body {
        case .batch(let number, let ageMilliseconds, let bytes):
            writer.write(Kind.batch.rawValue)
            writer.write(number)
            writer.write(ageMilliseconds)
            writer.write(counted: bytes)
        case .droppedBatches(let gap):
            writer.write(Kind.droppedBatches.rawValue)
            writer.write(gap.throughBatchNumber)
            writer.write(gap.lastBatchWithSubscriberCounts)
            writer.write(list: gap.lossesByChannel) { writer, loss in
                writer.write(flag: loss.channel != nil)
                loss.channel?.write(to: &writer)
                writer.write(loss.lastDroppedBatchNumber)
                writer.write(loss.droppedBatchAgeMilliseconds)
            }
        case .deliveryProbe(let probe, let receipt): Self.write(.deliveryProbe, probe, receipt, to: &writer)
        case .deliveryProbeAnswer(let probe, let receipt): Self.write(.deliveryProbeAnswer, probe, receipt, to: &writer)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        origin = NodeID(rawValue: try reader.read())
        destination = NodeID(rawValue: try reader.read())
        let relayNumber: UInt16 = try reader.read()
        relayNode = relayNumber == 0 ? nil : NodeID(rawValue: relayNumber)
        originProcessID = try reader.read()
        guard let kind = Kind(rawValue: try reader.read()) else { throw .malformed("the kind of a Pub/Sub packet") }
        switch kind {
        case .batch: body = .batch(number: try reader.read(), ageMilliseconds: try reader.read(), bytes: try reader.readCounted())
        case .droppedBatches:
            body = .droppedBatches(
                DroppedBatches(
                    throughBatchNumber: try reader.read(), lastBatchWithSubscriberCounts: try reader.read(),
                    lossesByChannel: try reader.readList(Self.decodeMessageLoss)))
        case .deliveryProbe, .deliveryProbeAnswer:
            let probe = DeliveryProbe(
                probeGeneration: try reader.read(), lastSentBatchNumber: try reader.read(), totalSentBytes: try reader.read())
            let receipt = BatchAcknowledgement(
                batchSenderProcessID: try reader.read(), lastReceivedBatchNumber: try reader.read(),
                needsAllSubscriberCounts: try reader.readFlag("whether counts are needed"))
            body = kind == .deliveryProbe ? .deliveryProbe(probe, receipt) : .deliveryProbeAnswer(probe, receipt)
        }
    }

    private static func write(_ kind: Kind, _ probe: DeliveryProbe, _ receipt: BatchAcknowledgement, to writer: inout ByteWriter) {
        writer.write(kind.rawValue)
        for number in [
            probe.probeGeneration, probe.lastSentBatchNumber, probe.totalSentBytes, receipt.batchSenderProcessID,
            receipt.lastReceivedBatchNumber,
        ] { writer.write(number) }
        writer.write(flag: receipt.needsAllSubscriberCounts)
    }

    private static func decodeMessageLoss(_ reader: inout ByteReader) throws(CodingError) -> ChannelMessageLoss {
        let hasChannel = try reader.readFlag("whether a loss names a channel")
        let channel = hasChannel ? try Topic(from: &reader) : nil
        return ChannelMessageLoss(
            channel: channel, lastDroppedBatchNumber: try reader.read(), droppedBatchAgeMilliseconds: try reader.read())
    }
}
