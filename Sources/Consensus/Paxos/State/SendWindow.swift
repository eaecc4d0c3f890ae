/// Flow control and retransmission of a leader's entries to one follower.
struct SendWindow: Hashable, Sendable {
    /// The last slot that the follower has acknowledged under this ballot.
    private(set) var acknowledged: Slot
    /// The next slot to send. Always above `acknowledged`.
    private var nextSlotToSend: Slot
    private(set) var bytesInFlight = 0
    /// The limit on `bytesInFlight`. A retransmission lowers it, and each acknowledgement doubles it.
    private var bytesInFlightMax: Int
    private(set) var sentAt: Instant
    /// When the retransmission timer started: at the last acknowledgement, or when a message was sent with nothing else in flight.
    private var retransmitTimerStartedAt: Instant
    private var timeout: RetryTimeout
    private var sentUpTo: Slot
    /// The slot whose round trip is being measured. It was sent only once: after a resend, it is unclear which copy was answered.
    private var roundTripSample: SentSlot?
    /// The value of `acknowledged` when the follower last answered a heartbeat that was sent after all entries in flight. If the next such
    /// reply shows no progress, an entry was lost.
    private var acknowledgedAtLastHeartbeat: Slot?
    /// The slot after which the follower last reported a gap, and when the leader resent the missing entries.
    private var lastGapResend: SentSlot?
    private var streamedMessages = StreamedMessages()

    private struct SentSlot: Hashable, Sendable {
        let slot: Slot
        let sentAt: Instant
    }

    init(first: Slot, _ settings: Settings, at now: Instant) {
        acknowledged = first.previous
        sentUpTo = first.previous
        nextSlotToSend = first
        sentAt = now
        retransmitTimerStartedAt = now
        bytesInFlightMax = settings.bytesInFlightMax
        timeout = RetryTimeout(minimum: .zero, maximum: settings.transferTimeout)
    }

    /// Prepares the window for sending. `start` is the first slot that the leader can send from memory.
    mutating func resume(from start: Slot, at now: Instant) {
        nextSlotToSend = max(nextSlotToSend, start)
        if nextSlotToSend == acknowledged.next { retransmitTimerStartedAt = now }
    }

    /// The next slot to send. Nil if everything up to `last` is sent, or the window is full.
    func nextSlot(through last: Slot, alpha: Int) -> Slot? {
        nextSlotToSend <= last && bytesInFlight < bytesInFlightMax && acknowledged.distance(to: nextSlotToSend) <= alpha
            ? nextSlotToSend : nil
    }

    mutating func recordSent(_ entries: [Entry], _ settings: Settings, at now: Instant) {
        let byteCount = entries.byteCount
        if byteCount >= settings.streamedMessageBytesMin {
            streamedMessages.recordSent(nextSlotToSend...nextSlotToSend.advanced(by: entries.count - 1))
        }
        nextSlotToSend = nextSlotToSend.advanced(by: entries.count)
        if nextSlotToSend.previous > sentUpTo {
            sentUpTo = nextSlotToSend.previous
            roundTripSample = roundTripSample ?? SentSlot(slot: sentUpTo, sentAt: now)
        }
        bytesInFlight += byteCount
        sentAt = now
    }

    mutating func acknowledge(upTo slot: Slot, in log: InMemoryLog, _ settings: Settings, at now: Instant) {
        guard slot > acknowledged else { return }
        var passed = acknowledged.next
        while passed <= slot, passed < nextSlotToSend {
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
        nextSlotToSend = max(nextSlotToSend, slot.next)
        bytesInFlight = nextSlotToSend == slot.next ? 0 : max(0, bytesInFlight)
        if streamedMessages.isLossProven(byAcknowledgementUpTo: slot) {
            restartFromAcknowledged(settings)
        } else {
            streamedMessages.acknowledge(upTo: slot)
        }
    }

    mutating func recordClosedStream() { streamedMessages.recordClosedStream() }

    /// Returns the chosen index that a heartbeat announces to this follower. A follower fetches any announced slot that it lacks, so the
    /// index stops short of entries that are still on their way by stream. That holds only if the leader has sent all chosen entries, and
    /// could resend them from memory.
    func chosenIndexToAnnounce(of chosenUpTo: Slot, in log: InMemoryLog) -> Slot {
        guard let first = streamedMessages.firstSlot, chosenUpTo < nextSlotToSend, log.start <= acknowledged.next else { return chosenUpTo }
        return min(chosenUpTo, max(acknowledged, first.previous))
    }

    /// Decides how much to send again for a follower that seems to lack the slot after `acknowledged`.
    mutating func planResend(in log: InMemoryLog, _ settings: Settings, at now: Instant) -> StreamedMessages.LossResponse {
        streamedMessages.planResend(of: acknowledged.next, in: log, stall: now - retransmitTimerStartedAt, settings)
    }

    /// Restarts the retransmission timer with a longer timeout, after a part of what is in flight was sent again.
    mutating func backOff(_ settings: Settings, at now: Instant) {
        retransmitTimerStartedAt = now
        timeout.doubleAfterTimeout(settings.heartbeatInterval)
    }

    /// Restarts sending after the last acknowledged slot, but with a window of only one message: the link may just be slow, and the other
    /// messages may still arrive.
    mutating func restartFromAcknowledged(_ settings: Settings) {
        nextSlotToSend = acknowledged.next
        roundTripSample = nil
        streamedMessages = StreamedMessages()
        bytesInFlight = 0
        bytesInFlightMax = min(settings.messageBytesMax, settings.bytesInFlightMax)
        timeout.doubleAfterTimeout(settings.heartbeatInterval)
    }

    /// Returns true if a message seems lost: the follower has answered two heartbeats that were sent after the last `accept`, and has
    /// acknowledged nothing new within the timeout.
    mutating func detectLoss(heartbeatSentAt: Instant, at now: Instant) -> Bool {
        let isOutstanding = acknowledged.next < nextSlotToSend && heartbeatSentAt > sentAt
        let isRepeated = isOutstanding && acknowledgedAtLastHeartbeat == acknowledged
        acknowledgedAtLastHeartbeat = isOutstanding && !isRepeated ? acknowledged : nil
        return isRepeated && now - retransmitTimerStartedAt >= timeout.currentTimeout
    }

    /// Returns whether to resend the first unacknowledged entry now, after the follower has reported a gap. Resends of one slot are
    /// rate-limited, since each of them causes another report.
    mutating func tryBeginGapResend(entryBytes: Int, _ settings: Settings, at now: Instant) -> Bool {
        // If nothing is in flight, no resend is needed: the missing entry is the next to be sent anyway.
        guard acknowledged.next < nextSlotToSend else { return false }
        // A large entry travels by stream, where it may be overtaken but not lost. So wait as long as this link needs.
        let isDatagram = entryBytes <= settings.datagramBytesMax
        let wait = max(isDatagram ? .zero : timeout.measuredTimeout ?? .zero, settings.peerTimeout)
        if let lastGapResend, lastGapResend.slot >= acknowledged {
            guard now - lastGapResend.sentAt >= wait else { return false }
        } else if !isDatagram {
            guard now - retransmitTimerStartedAt >= min(timeout.currentTimeout, wait) else { return false }
        }
        lastGapResend = SentSlot(slot: acknowledged, sentAt: now)
        return true
    }
}
