import DecreePaxos
import DecreeRows

/// What one node sends to another for Pub/Sub: a batch of messages, or a control packet about their delivery. Its encoding is in
/// docs/internals/wire-messages.md, "Pub/Sub packets".
struct PubSubPacket {
    let origin: NodeID
    let destination: NodeID
    /// The third node that passes the packet on. Nil on the direct link.
    let relay: NodeID?
    /// A random id that the sending process chose at its start. The receiver detects a restart by it, after which batch numbers begin at 1
    /// again.
    let processID: UInt64
    let body: Body

    enum Body {
        /// Published messages and subscriber counts, with their sequence number. `bytes` is an encoded `PubSubBatch`.
        case batch(number: UInt64, ageMilliseconds: UInt32, bytes: Bytes)
        case gap(Gap)
        case probe(Probe, Receipt)
        case answer(Probe, Receipt)
    }

    /// Tells the receiver to skip all batches up to `lastBatchNumber`, because the sender has dropped them from its backlog. The docs call
    /// this a *gap*.
    struct Gap {
        let lastBatch: UInt64
        /// The number of the last dropped batch that carried subscriber counts. A receiver that never got it has to ask for all counts
        /// again.
        let lastBatchWithCounts: UInt64
        let losses: [Loss]
    }

    /// A channel that may have lost messages, because the sender dropped them before they were acknowledged. The number and age are those
    /// of the last dropped batch with a message for this channel.
    struct Loss {
        /// The channel whose messages were dropped. Nil means all channels: there were too many to list.
        let channel: Topic?
        let batchNumber: UInt64
        let ageMilliseconds: UInt32
    }

    /// Asks the peer to acknowledge the batches that it has received, and states how much has been sent so far. The answer echoes these
    /// values, so the sender can tell whether a batch was lost.
    struct Probe {
        let round: UInt64
        let lastSent: UInt64
        let sentBytes: UInt64
    }

    /// Acknowledges all batches up to `lastReceivedBatchNumber`. It applies only to the process `senderProcessID`, since a restarted sender
    /// numbers its batches anew.
    struct Receipt {
        let process: UInt64
        let position: UInt64
        let needsCounts: Bool
    }
}

extension PubSubPacket: ByteForm {
    private enum Kind: UInt8 {
        case batch = 0
        case gap = 1
        case probe = 2
        case answer = 3
    }

    var byteCount: Int { if case .batch(_, _, let bytes) = body { 32 + bytes.count } else { 64 } }

    func write(to writer: inout ByteWriter) {
        writer.write(origin.rawValue)
        writer.write(destination.rawValue)
        writer.write(relay?.rawValue ?? UInt16(0))
        writer.write(processID)
        switch body {
        case .batch(let number, let ageMilliseconds, let bytes):
            writer.write(Kind.batch.rawValue)
            writer.write(number)
            writer.write(ageMilliseconds)
            writer.write(counted: bytes)
        case .gap(let gap):
            writer.write(Kind.gap.rawValue)
            writer.write(gap.lastBatch)
            writer.write(gap.lastBatchWithCounts)
            writer.write(list: gap.losses) { writer, loss in
                writer.write(flag: loss.channel != nil)
                loss.channel?.write(to: &writer)
                writer.write(loss.batchNumber)
                writer.write(loss.ageMilliseconds)
            }
        case .probe(let probe, let receipt): Self.write(.probe, probe, receipt, to: &writer)
        case .answer(let probe, let receipt): Self.write(.answer, probe, receipt, to: &writer)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        origin = NodeID(rawValue: try reader.read())
        destination = NodeID(rawValue: try reader.read())
        let relayNumber: UInt16 = try reader.read()
        relay = relayNumber == 0 ? nil : NodeID(rawValue: relayNumber)
        processID = try reader.read()
        guard let kind = Kind(rawValue: try reader.read()) else { throw .malformed("the kind of a Pub/Sub packet") }
        switch kind {
        case .batch: body = .batch(number: try reader.read(), ageMilliseconds: try reader.read(), bytes: try reader.readCounted())
        case .gap:
            body = .gap(
                Gap(lastBatch: try reader.read(), lastBatchWithCounts: try reader.read(), losses: try reader.readList(Self.readLoss)))
        case .probe, .answer:
            let probe = Probe(round: try reader.read(), lastSent: try reader.read(), sentBytes: try reader.read())
            let receipt = Receipt(
                process: try reader.read(), position: try reader.read(), needsCounts: try reader.readFlag("whether counts are needed"))
            body = kind == .probe ? .probe(probe, receipt) : .answer(probe, receipt)
        }
    }

    private static func write(_ kind: Kind, _ probe: Probe, _ receipt: Receipt, to writer: inout ByteWriter) {
        writer.write(kind.rawValue)
        for number in [probe.round, probe.lastSent, probe.sentBytes, receipt.process, receipt.position] { writer.write(number) }
        writer.write(flag: receipt.needsCounts)
    }

    private static func readLoss(_ reader: inout ByteReader) throws(CodingError) -> Loss {
        let hasChannel: Bool = try reader.readFlag("whether a loss names a channel")
        let channel: Topic? = hasChannel ? try Topic(from: &reader) : nil
        return Loss(channel: channel, batchNumber: try reader.read(), ageMilliseconds: try reader.read())
    }
}
