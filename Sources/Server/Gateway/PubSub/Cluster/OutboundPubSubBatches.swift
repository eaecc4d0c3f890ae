import DecreeInvariants
import DecreeRows
import DequeModule
import NIOCore

/// The state of sending batches of Pub/Sub messages to one peer. It numbers the batches, and keeps each one for resending until the peer
/// acknowledges it, or the backlog's size or age limit drops it.
struct OutboundPubSubBatches {
    private let limits: PubSubLimits
    /// The batches that the peer has not acknowledged, oldest first. The first one has the number `lastRemovedBatchNumber + 1`.
    private var unacknowledgedBatches: Deque<EncodedBatch> = []
    private var unacknowledgedBytes: Int = 0
    private var lastRemovedBatchNumber: UInt64 = 0
    private var lastRemovedBatchWithSubscriberCounts: UInt64 = 0
    private var channelsWithLostMessages = ChannelsWithLostMessages()
    /// The number of the batch that ends the latest full snapshot of this node's subscriber counts. A snapshot can span several batches.
    private var countsSnapshotEndBatchNumber: UInt64 = 0
    private var lastSentBatchNumber: UInt64 = 0
    /// A counter that identifies stale answers to probes (requests for an acknowledgement). Each probe carries it, and the answer echoes
    /// it. It is incremented at a resend, a possible change of route, or a possible restart of the peer. After such an event, the answer to
    /// an earlier probe proves neither a loss nor a delivery.
    private var deliveryProbeGeneration: UInt64 = 0
    /// The number of the last batch that the peer has acknowledged. It is reset to nil when earlier acknowledgements become stale, as after
    /// a resend or a possible restart of the peer.
    private var lastAcknowledgedBatchNumber: UInt64? = 0
    /// The total bytes ever sent to the peer. The next two properties hold this total as of the last probe (a request for an
    /// acknowledgement), and as of the last answered probe. Everything sent after the last answered probe counts as in flight.
    private var totalSentBytes: UInt64 = 0
    private var sentBytesAtLastProbe: UInt64 = 0
    private var sentBytesAtLastAnsweredProbe: UInt64 = 0

    struct EncodedBatch {
        let bytes: Bytes
        let createdAt: NIODeadline
        let hasSubscriberCounts: Bool
        /// How many bytes this batch counts towards the backlog's size limit, `backlogBytesMax`.
        fileprivate(set) var bytesTowardBacklogLimit: Int

        init(_ batch: PubSubBatch, at time: NIODeadline) {
            bytes = batch.bytes
            self.createdAt = time
            hasSubscriberCounts = batch.replacesAllSubscriberCounts || !batch.subscriberCounts.isEmpty
            bytesTowardBacklogLimit = bytes.count + OutboundPubSubBatches.overheadBytesPerBatch
        }
    }

    /// The estimated size of a batch's headers, in memory or on the wire.
    private static let overheadBytesPerBatch: Int = 96

    init(_ limits: PubSubLimits) { self.limits = limits }

    var lastQueuedBatchNumber: UInt64 { lastRemovedBatchNumber + UInt64(unacknowledgedBatches.count) }
    var areAllAcknowledged: Bool { lastAcknowledgedBatchNumber == lastQueuedBatchNumber }
    /// Whether to ask the peer for an acknowledgement now, without waiting for the timer. Only acknowledgements free the send window, so
    /// one is requested each time an eighth of the window has been sent.
    var shouldRequestAcknowledgement: Bool { totalSentBytes - sentBytesAtLastProbe > UInt64(limits.sendWindowBytes / 8) }

    // MARK: Adding and removing unacknowledged batches

    mutating func append(_ entry: EncodedBatch) {
        unacknowledgedBatches.append(entry)
        unacknowledgedBytes += entry.bytesTowardBacklogLimit
        while unacknowledgedBytes > limits.backlogBytesMax, unacknowledgedBatches.count > 1 { dropOldestAndRecordLoss() }
    }

    /// Whether to send the peer a full snapshot of this node's subscriber counts. The peer must have asked for one, and must have received
    /// the previous snapshot, so that the backlog never holds two.
    func shouldSendAllSubscriberCounts(after receipt: PubSubPacket.BatchAcknowledgement) -> Bool {
        receipt.needsAllSubscriberCounts && receipt.lastReceivedBatchNumber >= countsSnapshotEndBatchNumber
    }

    mutating func append(allSubscriberCounts allCounts: [TopicSubscriberCount], at now: NIODeadline) {
        for batch in PubSubBatch.makeBatches(subscriberCounts: allCounts, replacesAllCounts: true) {
            var entry = EncodedBatch(batch, at: now)
            // Do not count these batches against the backlog's size limit. Otherwise a snapshot of counts that exceeds the limit would
            // evict its own first batch, and the peer would keep asking for a new snapshot forever.
            entry.bytesTowardBacklogLimit = 0
            unacknowledgedBatches.append(entry)
        }
        countsSnapshotEndBatchNumber = lastQueuedBatchNumber
    }

    mutating func dropExpiredBatches(at now: NIODeadline) {
        while let first = unacknowledgedBatches.first, now - first.createdAt > limits.backlogAgeMax { dropOldestAndRecordLoss() }
    }

    mutating func remove(throughBatchNumber position: UInt64) {
        guard position <= lastQueuedBatchNumber else { return }
        while lastRemovedBatchNumber < position { removeOldestBatch() }
        lastSentBatchNumber = max(lastSentBatchNumber, position)
        channelsWithLostMessages.clearIfAcknowledged(throughBatch: position)
    }

    private mutating func dropOldestAndRecordLoss() {
        let entry = removeOldestBatch()
        for publication in (try? PubSubBatch(bytes: entry.bytes))?.publications ?? [] {
            channelsWithLostMessages.recordDroppedMessage(
                publication.topic, batchNumber: lastRemovedBatchNumber, batchCreatedAt: entry.createdAt, bytesMax: limits.lossReportBytesMax
            )
        }
    }

    @discardableResult private mutating func removeOldestBatch() -> EncodedBatch {
        let entry = unacknowledgedBatches.removeFirst()
        unacknowledgedBytes -= entry.bytesTowardBacklogLimit
        invariant(unacknowledgedBytes >= 0, "the size of the backlog includes each of its batches")
        lastRemovedBatchNumber += 1
        if entry.hasSubscriberCounts { lastRemovedBatchWithSubscriberCounts = lastRemovedBatchNumber }
        return entry
    }

    // MARK: Sending batches, and resending lost ones

    /// Returns the next batch for the peer, and marks it as sent. If that batch was dropped from the backlog, returns a notice of the
    /// dropped batches instead. Returns nil if everything is sent or the send window is full.
    mutating func takeNextToSend(at now: NIODeadline) -> PubSubPacket.Body? {
        guard lastSentBatchNumber < lastQueuedBatchNumber, totalSentBytes - sentBytesAtLastAnsweredProbe < UInt64(limits.sendWindowBytes)
        else { return nil }
        if lastSentBatchNumber < lastRemovedBatchNumber {
            lastSentBatchNumber = lastRemovedBatchNumber
            return .droppedBatches(
                PubSubPacket.DroppedBatches(
                    throughBatchNumber: lastRemovedBatchNumber, lastBatchWithSubscriberCounts: lastRemovedBatchWithSubscriberCounts,
                    lossesByChannel: channelsWithLostMessages.messageLosses(at: now)))
        }
        let entry = unacknowledgedBatches[Int(lastSentBatchNumber - lastRemovedBatchNumber)]
        lastSentBatchNumber += 1
        totalSentBytes += UInt64(entry.bytes.count + Self.overheadBytesPerBatch)
        return .batch(number: lastSentBatchNumber, ageMilliseconds: entry.createdAt.ageLowerBoundMilliseconds(at: now), bytes: entry.bytes)
    }

    mutating func makeDeliveryProbe() -> PubSubPacket.DeliveryProbe {
        invariant(lastSentBatchNumber <= lastQueuedBatchNumber, "only batches that exist count as sent")
        invariant(sentBytesAtLastAnsweredProbe <= totalSentBytes, "no more bytes are answered than were sent")
        sentBytesAtLastProbe = totalSentBytes
        return PubSubPacket.DeliveryProbe(
            probeGeneration: deliveryProbeGeneration, lastSentBatchNumber: lastSentBatchNumber, totalSentBytes: totalSentBytes)
    }

    /// Handles the peer's answer to a probe, in which `position` is the last batch that it has received. Any later batch that was sent
    /// before the probe is scheduled for resending. It must be lost and not merely slow, because a route keeps packets in order.
    mutating func handleDeliveryProbeAnswer(_ probe: PubSubPacket.DeliveryProbe, lastReceivedBatch position: UInt64) {
        sentBytesAtLastAnsweredProbe = max(sentBytesAtLastAnsweredProbe, min(probe.totalSentBytes, totalSentBytes))
        guard probe.probeGeneration == deliveryProbeGeneration, position <= lastQueuedBatchNumber else { return }
        lastAcknowledgedBatchNumber = position
        guard position < probe.lastSentBatchNumber else { return }
        lastSentBatchNumber = position
        invalidateEarlierProbes()
    }

    mutating func invalidateEarlierProbes() {
        deliveryProbeGeneration += 1
        lastAcknowledgedBatchNumber = nil
    }
}
