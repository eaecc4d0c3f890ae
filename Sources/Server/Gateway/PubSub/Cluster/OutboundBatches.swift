import DecreeInvariants
import DecreeRows
import DequeModule
import NIOCore

/// The sending side of the Pub/Sub exchange with one peer. It numbers the batches, and keeps each one for resending until the peer confirms
/// it or a limit drops it.
struct OutboundBatches {
    private let limits: PubSubLimits
    /// The unconfirmed batches, oldest first. The first one has the number `lastRemoved + 1`.
    private var backlog: Deque<Entry> = []
    private var backlogBytes: Int = 0
    private var lastRemoved: UInt64 = 0
    private var lastRemovedWithCounts: UInt64 = 0
    private var lostChannels = LostChannels()
    /// The number of the batch that ends the most recent full list of subscriber counts.
    private var lastBatchOfFullCounts: UInt64 = 0
    private var lastSent: UInt64 = 0
    /// Identifies the current round of probes. A new round begins at a resend, or when the link or the peer's process may have changed.
    /// Answers from an earlier round are stale: they prove neither a loss nor that the peer has everything.
    private var probeRound: UInt64 = 0
    /// The number of the last batch that the peer has, according to an answer in the current round. Nil until such an answer arrives.
    private var lastConfirmed: UInt64? = 0
    /// The total bytes ever sent. `probedBytes` is this total at the last probe, and `answeredBytes` at the last probe that was answered.
    private var sentBytes: UInt64 = 0
    private var probedBytes: UInt64 = 0
    private var answeredBytes: UInt64 = 0

    struct Entry {
        let bytes: Bytes
        let time: NIODeadline
        let hasCounts: Bool
        /// How many bytes the entry counts towards `backlogBytesMax`.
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
    /// Whether an eighth of the send window has been used since the last probe. Only answers to probes free the window, so a busy sender
    /// probes now instead of waiting for the next tick.
    var isProbeDue: Bool { sentBytes - probedBytes > UInt64(limits.windowBytes / 8) }

    // MARK: The backlog

    mutating func append(_ entry: Entry) {
        backlog.append(entry)
        backlogBytes += entry.accountedBytes
        while backlogBytes > limits.backlogBytesMax, backlog.count > 1 { dropFirst() }
    }

    /// Whether to send the peer a full list of subscriber counts. False until the peer has received the previous list, so the backlog holds
    /// one list at most.
    func shouldSendAllCounts(after receipt: PubSubPacket.Receipt) -> Bool {
        receipt.needsCounts && receipt.position >= lastBatchOfFullCounts
    }

    mutating func append(allCounts: [TopicCount], at now: NIODeadline) {
        for batch in PubSubBatch.split(counts: allCounts, replacesCounts: true) {
            var entry = Entry(batch, at: now)
            // Exempt the list from the backlog's limit. A longer list would otherwise push out its own start, and be resent forever.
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

    // MARK: Sending

    /// Returns the next batch to send, or a gap if unsent batches were dropped, and marks it as sent. Returns nil if everything is sent or
    /// the send window is full.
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

    /// Handles the peer's answer to a probe, and rewinds to resend what the peer lacks. A route keeps the order of packets, so a batch that
    /// has not arrived before the probe is lost, however slow the route is.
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
