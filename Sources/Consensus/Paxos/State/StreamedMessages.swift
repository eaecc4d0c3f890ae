/// The unacknowledged `accept` messages to one follower that are too long for a datagram (docs/internals/paxos.md, "Slow or lost").
///
/// They travel on a stream, which keeps their order and hardly ever loses one. On a narrow link they wait for seconds, while heartbeats and
/// short messages overtake them. So neither a gap nor a missing acknowledgement shows that one is lost. A *probe* does: the first few
/// entries of the oldest message, sent behind it on the stream. If the follower then acknowledges only the probe's entries, the message was
/// lost.
struct StreamedMessages: Hashable, Sendable {
    /// What to do if the follower seems to lack the oldest unacknowledged slot.
    enum LossResponse {
        /// Send nothing yet. The message may still be in flight, and is too small for a probe.
        case wait
        /// Resend the entries up to this slot. They either serve as a probe, or were sent by datagram before the oldest streamed message.
        case resend(through: Slot)
        case assumeLoss
    }

    /// A probe, the resent start of a message, may have at most 1/`probeSizeDivisor` of that message's bytes.
    private static let probeSizeDivisor = 4

    /// The slots of each message, ascending.
    private var slotsByMessage: [ClosedRange<Slot>] = []
    private var lastProbeSlot: Slot?
    /// Whether the stream has closed, and no message that was sent since then has been acknowledged.
    private var isStreamBroken = false

    /// The first slot of the oldest message. Nil if no message is known to be on a working stream.
    var firstSlot: Slot? { isStreamBroken ? nil : slotsByMessage.first?.lowerBound }

    mutating func recordSent(_ slots: ClosedRange<Slot>) { slotsByMessage.append(slots) }

    mutating func recordClosedStream() {
        self = StreamedMessages()
        isStreamBroken = true
    }

    /// Whether an acknowledgement up to `slot` proves a loss: it covers the probe, but not the rest of the message that was sent before it.
    func isLossProven(byAcknowledgementUpTo slot: Slot) -> Bool { slot == lastProbeSlot }

    mutating func acknowledge(upTo slot: Slot) {
        let arrivedCount = slotsByMessage.prefix { $0.upperBound <= slot }.count
        slotsByMessage.removeFirst(arrivedCount)
        if arrivedCount > 0 { isStreamBroken = false }
        if let end = lastProbeSlot, end <= slot { lastProbeSlot = nil }
    }

    /// Decides what to resend for the slot `missing`. `stall` is how long the follower has acknowledged nothing new.
    mutating func planResend(of missing: Slot, in log: InMemoryLog, stall: TimeSpan, _ settings: Settings) -> LossResponse {
        guard !isStreamBroken, let oldest = slotsByMessage.first, log[missing] != nil else { return .assumeLoss }
        guard oldest.contains(missing) else { return .resend(through: oldest.lowerBound.previous) }
        let entries = log.entries(from: missing, through: oldest.upperBound, byteLimit: settings.messageBytesMax)
        // A probe sent by datagram could overtake its message, so add entries until the probe is too long for a datagram.
        var probeCount = 0
        var probeBytes = 0
        for entry in entries where probeBytes < settings.streamedMessageBytesMin {
            probeCount += 1
            probeBytes += entry.byteCount
        }
        guard probeBytes * Self.probeSizeDivisor <= entries.byteCount else {
            return stall < settings.transitTimeMax(byteCount: entries.byteCount) ? .wait : .assumeLoss
        }
        let end = missing.advanced(by: probeCount - 1)
        lastProbeSlot = end
        return .resend(through: end)
    }
}
