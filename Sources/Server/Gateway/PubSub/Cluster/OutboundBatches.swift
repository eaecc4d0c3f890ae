import DecreeInvariants
import DecreeRows
import DequeModule
import NIOCore

/// The state of sending batches of Pub/Sub messages to one peer. It numbers the batches, and keeps each one for resending until the peer
/// acknowledges it, or the backlog's size or age limit drops it.
struct OutboundBatches {
    private let limits: PubSubLimits
    /// The batches that the peer has not acknowledged, oldest first. The first one has the number `lastRemovedBatchNumber + 1`.
    private var backlog: Deque<Entry> = []
    private var backlogBytes: Int = 0
    private var lastRemoved: UInt64 = 0
    private var lastRemovedWithCounts: UInt64 = 0
    private var lostChannels = LostChannels()
    /// The number of the last batch of the most recent complete list of this node's subscriber counts. Such a list can span several
    /// batches.
    private var lastBatchOfFullCounts: UInt64 = 0
    private var lastSent: UInt64 = 0
    /// A counter that is sent in each probe (a request for an acknowledgement) and echoed in its answer, so that stale answers can be
    /// ignored. It is incremented when a resend begins, or when the route may have changed or the peer restarted. An older answer then
    /// proves neither a loss nor a delivery.
    private var probeRound: UInt64 = 0
    /// The number of the last batch that the peer has acknowledged. It is reset to nil when earlier acknowledgements become stale, as after
    /// a resend or a possible restart of the peer.
    private var lastConfirmed: UInt64? = 0
    /// The total bytes ever sent to the peer. The two values below record this total at the last probe (a request for an acknowledgement),
    /// and at the last probe that was answered. Bytes sent since the latter are in flight.
    private var sentBytes: UInt64 = 0
    private var probedBytes: UInt64 = 0
    private var answeredBytes: UInt64 = 0

    struct Entry {
        let bytes: Bytes
        let time: NIODeadline
        let hasCounts: Bool
        /// How many bytes this batch counts towards the backlog's size limit, `backlogBytesMax`.
        fileprivate(set) var accountedBytes: Int

        init(_ batch: PubSubBatch, at time: NIODeadline) {
            bytes = batch.bytes
            self.time = time
            hasCounts = batch.replacesCounts || !batch.subscriberCounts.isEmpty
            accountedBytes = bytes.count + OutboundBatches.overheadBytes
        }
    }

    /// The estimated size of a batch's headers, in memory or on the wire.
    private static let overheadBytes: Int = 96

    init(_ limits: PubSubLimits) { self.limits = limits }

    var lastBatchNumber: UInt64 { lastRemoved + UInt64(backlog.count) }
    var isFullyConfirmed: Bool { lastConfirmed == lastBatchNumber }
    /// Whether to ask the peer for an acknowledgement now, without waiting for the timer. True once an eighth of the send window has been
    /// sent since the last such request, because only the answers free the window.
    var isProbeDue: Bool { sentBytes - probedBytes > UInt64(limits.windowBytes / 8) }

    // MARK: Adding and removing unacknowledged batches

    mutating func append(_ entry: Entry) {
        backlog.append(entry)
        backlogBytes += entry.accountedBytes
        while backlogBytes > limits.backlogBytesMax, backlog.count > 1 { dropFirst() }
    }

    /// Whether to send the peer all of this node's subscriber counts. True if the peer asks for them and has received the last such list,
    /// so that the backlog never holds two lists.
    func shouldSendAllCounts(after receipt: PubSubPacket.Receipt) -> Bool {
        receipt.needsCounts && receipt.position >= lastBatchOfFullCounts
    }

    mutating func append(allCounts: [TopicCount], at now: NIODeadline) {
        for batch in PubSubBatch.split(counts: allCounts, replacesCounts: true) {
            var entry = Entry(batch, at: now)
            // Exempt the subscriber counts from the backlog's size limit. A list larger than the limit would otherwise evict its own first
            // batch, and the peer would ask for it again forever.
            entry.accountedBytes = 0
            backlog.append(entry)
        }
        lastBatchOfFullCounts = lastBatchNumber
    }

    mutating func dropExpiredBatches(at now: NIODeadline) {
        while let first = backlog.first, now - first.time > limits.backlogTimeMax { dropFirst() }
    }

    mutating func remove(through position: UInt64) {
        guard position <= lastBatchNumber else { return }
        while lastRemoved < position { removeFirst() }
        lastSent = max(lastSent, position)
        lostChannels.confirm(through: position)
    }

    private mutating func dropFirst() {
        let entry: Entry = removeFirst()
        for publication in (try? PubSubBatch(bytes: entry.bytes))?.publications ?? [] {
            lostChannels.insert(publication.topic, number: lastRemoved, time: entry.time, bytesMax: limits.lostChannelBytesMax)
        }
    }

    @discardableResult private mutating func removeFirst() -> Entry {
        let entry: Entry = backlog.removeFirst()
        backlogBytes -= entry.accountedBytes
        invariant(backlogBytes >= 0, "the size of the backlog includes each of its batches")
        lastRemoved += 1
        if entry.hasCounts { lastRemovedWithCounts = lastRemoved }
        return entry
    }

    // MARK: Sending batches, and resending lost ones

    /// Returns the next batch for the peer, and marks it as sent. If that batch was dropped from the backlog, returns a notice of the
    /// dropped batches instead. Returns nil if everything is sent or the send window is full.
    mutating func takeNextToSend(at now: NIODeadline) -> PubSubPacket.Body? {
        guard lastSent < lastBatchNumber, sentBytes - answeredBytes < UInt64(limits.windowBytes) else { return nil }
        if lastSent < lastRemoved {
            lastSent = lastRemoved
            return .gap(
                PubSubPacket.Gap(lastBatch: lastRemoved, lastBatchWithCounts: lastRemovedWithCounts, losses: lostChannels.losses(at: now)))
        }
        let entry: Entry = backlog[Int(lastSent - lastRemoved)]
        lastSent += 1
        sentBytes += UInt64(entry.bytes.count + Self.overheadBytes)
        return .batch(number: lastSent, ageMilliseconds: entry.time.ageMilliseconds(at: now), bytes: entry.bytes)
    }

    mutating func makeProbe() -> PubSubPacket.Probe {
        invariant(lastSent <= lastBatchNumber, "only batches that exist count as sent")
        invariant(answeredBytes <= sentBytes, "no more bytes are answered than were sent")
        probedBytes = sentBytes
        return PubSubPacket.Probe(round: probeRound, lastSent: lastSent, sentBytes: sentBytes)
    }

    /// Handles the peer's answer to a probe, in which `position` is the last batch that it has received. Any later batch that was sent
    /// before the probe is scheduled for resending. It must be lost and not merely slow, because a route keeps packets in order.
    mutating func handleProbeAnswer(_ probe: PubSubPacket.Probe, position: UInt64) {
        answeredBytes = max(answeredBytes, min(probe.sentBytes, sentBytes))
        guard probe.round == probeRound, position <= lastBatchNumber else { return }
        lastConfirmed = position
        guard position < probe.lastSent else { return }
        lastSent = position
        beginProbeRound()
    }

    mutating func beginProbeRound() {
        probeRound += 1
        lastConfirmed = nil
    }
}
