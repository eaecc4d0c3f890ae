import DecreePaxos
import DecreeRows

/// A message between the Pub/Sub exchanges of two nodes. Its encoding is in docs/internals/wire-messages.md, "Pub/Sub packets".
struct PubSubPacket {
    let origin: NodeID
    let destination: NodeID
    /// The third node that passes the packet on. Nil on the direct link.
    let relay: NodeID?
    /// The random id of the sending process, by which the receiver detects a restart. Each process numbers its batches from 1.
    let processID: UInt64
    let body: Body

    enum Body {
        /// A numbered batch. `bytes` is an encoded `PubSubBatch`.
        case batch(number: UInt64, ageMilliseconds: UInt32, bytes: Bytes)
        case gap(Gap)
        case probe(Probe, Receipt)
        case answer(Probe, Receipt)
    }

    /// Tells the receiver to skip all batches up to the number `lastBatch`, because the sender no longer has them.
    struct Gap {
        let lastBatch: UInt64
        /// The number of the last skipped batch that had subscriber counts.
        let lastBatchWithCounts: UInt64
        let losses: [Loss]
    }

    /// A channel whose messages were dropped unconfirmed, with the number and age of the last dropped batch that had one.
    struct Loss {
        /// The channel that lost messages. Nil if any channel may have.
        let channel: Topic?
        let batchNumber: UInt64
        let ageMilliseconds: UInt32
    }

    /// Asks the peer for a receipt, and states how much had been sent before it. The answer echoes the probe, so the sender can compare the
    /// two.
    struct Probe {
        let round: UInt64
        let lastSent: UInt64
        let sentBytes: UInt64
    }

    /// Acknowledges all batches that came from the process with the id `process`, up to the number `position`.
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
