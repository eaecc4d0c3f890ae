/// Flow control and retransmission of a leader's entries to one follower.
struct SendWindow: Hashable, Sendable {
    /// The last slot that the follower has acknowledged under this ballot.
    private(set) var acknowledged: Slot
    /// The next slot to send. Always above `acknowledged`.
    private var next: Slot
    private(set) var bytesInFlight = 0
    /// The limit on `bytesInFlight`. A retransmission lowers it, and each acknowledgement doubles it.
    private var bytesInFlightMax: Int
    private(set) var sentAt: Instant
    /// When the retransmission timer started: at the last acknowledgement, or when a message was sent with nothing else in flight.
    private var retransmitTimerStartedAt: Instant
    private var timeout: RetryTimeout
    /// The highest slot ever sent.
    private var sentUpTo: Slot
    /// The slot whose round trip is being measured. It was sent only once, since an answer to a retransmitted slot is ambiguous.
    private var roundTripSample: SlotTime?
    /// The value of `acknowledged` at the last reply to a heartbeat sent after all entries. The same value twice in a row means a loss.
    private var acknowledgedAtLastHeartbeat: Slot?
    /// The last slot after which the follower reported a gap, and when the leader filled it.
    private var lastGapResend: SlotTime?
    private var streamedMessages = StreamedMessages()

    private struct SlotTime: Hashable, Sendable {
        let slot: Slot
        let sentAt: Instant
    }

    init(first: Slot, _ settings: Settings, at now: Instant) {
        acknowledged = first.previous
        sentUpTo = first.previous
        next = first
        sentAt = now
        retransmitTimerStartedAt = now
        bytesInFlightMax = settings.bytesInFlightMax
        timeout = RetryTimeout(minimum: .zero, maximum: settings.transferTimeout)
    }

    /// Prepares the window for sending. `start` is the first slot that the leader can send from memory.
    mutating func resume(from start: Slot, at now: Instant) {
        next = max(next, start)
        if next == acknowledged.next { retransmitTimerStartedAt = now }
    }

    /// The next slot to send. Nil if everything up to `last` is sent, or the window is full.
    func nextSlot(through last: Slot, alpha: Int) -> Slot? {
        next <= last && bytesInFlight < bytesInFlightMax && acknowledged.distance(to: next) <= alpha ? next : nil
    }

    mutating func recordSent(_ entries: [Entry], _ settings: Settings, at now: Instant) {
        let byteCount = entries.byteCount
        if byteCount >= settings.streamedMessageBytesMin { streamedMessages.recordSent(next...next.advanced(by: entries.count - 1)) }
        next = next.advanced(by: entries.count)
        if next.previous > sentUpTo {
            sentUpTo = next.previous
            roundTripSample = roundTripSample ?? SlotTime(slot: sentUpTo, sentAt: now)
        }
        bytesInFlight += byteCount
        sentAt = now
    }

    mutating func acknowledge(upTo slot: Slot, in log: Log, _ settings: Settings, at now: Instant) {
        guard slot > acknowledged else { return }
        var passed = acknowledged.next
        while passed <= slot, passed < next {
            bytesInFlight -= log[passed]?.byteCount ?? 0
            passed = passed.next
        }
        if let sample = roundTripSample, slot >= sample.slot {
            timeout.recordAnswer(after: now - sample.sentAt)
            roundTripSample = nil
        }
        retransmitTimerStartedAt = now
        bytesInFlightMax = min(bytesInFlightMax * 2, settings.bytesInFlightMax)
        acknowledged = slot
        next = max(next, slot.next)
        bytesInFlight = next == slot.next ? 0 : max(0, bytesInFlight)
        if streamedMessages.isLossProven(byAcknowledgementUpTo: slot) { rewind(settings) } else { streamedMessages.acknowledge(upTo: slot) }
    }

    mutating func recordClosedStream() { streamedMessages.recordClosedStream() }

    /// The chosen index that a heartbeat announces to this follower. A follower fetches announced slots that it lacks. So the index stops
    /// before messages that are still on the stream, provided that everything chosen has been sent and the leader could resend it.
    func chosenIndexToAnnounce(of chosenUpTo: Slot, in log: Log) -> Slot {
        guard let first = streamedMessages.firstSlot, chosenUpTo < next, log.start <= acknowledged.next else { return chosenUpTo }
        return min(chosenUpTo, max(acknowledged, first.previous))
    }

    /// Decides how much to send again for a follower that seems to lack the slot after `acknowledged`.
    mutating func planRepair(in log: Log, _ settings: Settings, at now: Instant) -> StreamedMessages.Repair {
        streamedMessages.planRepair(of: acknowledged.next, in: log, stall: now - retransmitTimerStartedAt, settings)
    }

    /// Restarts the retransmission timer with a longer timeout, after a part of what is in flight was sent again.
    mutating func backOff(_ settings: Settings, at now: Instant) {
        retransmitTimerStartedAt = now
        timeout.doubleAfterTimeout(settings.heartbeatInterval)
    }

    /// Goes back to the last acknowledged slot, and shrinks the window to one message: the link may just be slow, and the other messages
    /// still in flight.
    mutating func rewind(_ settings: Settings) {
        next = acknowledged.next
        roundTripSample = nil
        streamedMessages = StreamedMessages()
        bytesInFlight = 0
        bytesInFlightMax = min(settings.messageBytesMax, settings.bytesInFlightMax)
        timeout.doubleAfterTimeout(settings.heartbeatInterval)
    }

    /// Returns true if a message seems lost: the follower has answered two heartbeats that were sent after the last `accept`, and has
    /// acknowledged nothing new within the timeout.
    mutating func detectLoss(heartbeatSentAt: Instant, at now: Instant) -> Bool {
        let isOutstanding = acknowledged.next < next && heartbeatSentAt > sentAt
        let isRepeated = isOutstanding && acknowledgedAtLastHeartbeat == acknowledged
        acknowledgedAtLastHeartbeat = isOutstanding && !isRepeated ? acknowledged : nil
        return isRepeated && now - retransmitTimerStartedAt >= timeout.span
    }

    /// Whether to resend the entry after `acknowledged` now, for a reported gap. This is rate-limited for each slot, since each resent
    /// message causes another report.
    mutating func tryBeginGapResend(entryBytes: Int, _ settings: Settings, at now: Instant) -> Bool {
        // With nothing in flight, the window itself sends the entry next.
        guard acknowledged.next < next else { return false }
        // A large entry travels by stream, where it may be overtaken but not lost. So wait as long as this link needs.
        let isDatagram = entryBytes <= settings.datagramBytesMax
        let wait = max(isDatagram ? .zero : timeout.measuredTimeout ?? .zero, settings.peerTimeout)
        if let lastGapResend, lastGapResend.slot >= acknowledged {
            guard now - lastGapResend.sentAt >= wait else { return false }
        } else if !isDatagram {
            guard now - retransmitTimerStartedAt >= min(timeout.span, wait) else { return false }
        }
        lastGapResend = SlotTime(slot: acknowledged, sentAt: now)
        return true
    }
}
