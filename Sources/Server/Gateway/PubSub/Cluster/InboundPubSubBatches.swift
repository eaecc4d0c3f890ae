/// The state of receiving batches of Pub/Sub messages from one peer: which have arrived, and the subscriber counts that they reported.
/// Methods that return `[TopicSubscriberCount]` return changes of those counts, which the caller adds to its cluster-wide totals.
struct InboundPubSubBatches {
    /// The random id that the peer chose when its process started, as seen in its last packet. A different id reveals a restart. Nil before
    /// the first packet.
    private(set) var peerProcessID: UInt64?
    /// The number of the last batch that was accepted, or that was skipped because the peer reported it as dropped.
    private(set) var lastReceivedBatchNumber: UInt64 = 0
    /// Whether the peer has to send all its subscriber counts again, because this node has missed an update or has discarded them.
    private(set) var needsAllSubscriberCounts: Bool = false
    private var peerSubscriberCounts: [Topic: Int] = [:]
    /// The last batch number received from each recent process of the peer, other than the current one. A delayed packet from before the
    /// peer's restart makes this node switch back to the dead process. With this list, it can return to the live process without losing its
    /// position.
    private var previousProcessPositions: [(process: UInt64, position: UInt64)] = []

    private static let rememberedPeerProcessesMax: Int = 8

    var acknowledgement: PubSubPacket.BatchAcknowledgement {
        PubSubPacket.BatchAcknowledgement(
            batchSenderProcessID: peerProcessID ?? 0, lastReceivedBatchNumber: lastReceivedBatchNumber,
            needsAllSubscriberCounts: needsAllSubscriberCounts)
    }

    func isNextBatch(_ number: UInt64) -> Bool { number > lastReceivedBatchNumber && number - lastReceivedBatchNumber == 1 }

    /// Handles an apparent restart of the peer, whose packets now carry the process id `next`. Discards the subscriber counts of the
    /// previous process, and returns them as negative changes.
    mutating func switchToPeerProcess(_ next: UInt64) -> [TopicSubscriberCount] {
        let changes = discardPeerSubscriberCounts()
        if let process = peerProcessID { previousProcessPositions.append((process, lastReceivedBatchNumber)) }
        peerProcessID = next
        lastReceivedBatchNumber = previousProcessPositions.first { $0.process == next }?.position ?? 0
        previousProcessPositions = Array(
            previousProcessPositions.filter { $0.process != next }.suffix(Self.rememberedPeerProcessesMax))
        needsAllSubscriberCounts = lastReceivedBatchNumber > 0
        return changes
    }

    /// Accepts the next batch in sequence, and returns how it changes the peer's subscriber counts. The caller has checked its number with
    /// `isNextBatch`.
    mutating func acceptNextBatch(_ batch: PubSubBatch) -> [TopicSubscriberCount] {
        lastReceivedBatchNumber += 1
        var changes: [TopicSubscriberCount] = []
        if batch.replacesAllSubscriberCounts {
            changes = discardPeerSubscriberCounts()
            needsAllSubscriberCounts = false
        }
        for (topic, count) in batch.subscriberCounts {
            let before: Int? =
                count == 0 ? peerSubscriberCounts.removeValue(forKey: topic) : peerSubscriberCounts.updateValue(count, forKey: topic)
            if count != before ?? 0 { changes.append((topic, count - (before ?? 0))) }
        }
        return changes
    }

    /// Skips the batches that the peer has dropped, and returns the channels that lost messages as a result. Dropped batches that had
    /// already arrived here lost nothing: only their acknowledgement did not reach the peer.
    mutating func skipDroppedBatches(_ gap: PubSubPacket.DroppedBatches) -> [PubSubPacket.ChannelMessageLoss] {
        let before = lastReceivedBatchNumber
        lastReceivedBatchNumber = max(before, gap.throughBatchNumber)
        if gap.lastBatchWithSubscriberCounts > before { needsAllSubscriberCounts = true }
        return gap.lossesByChannel.filter { $0.lastDroppedBatchNumber > before }
    }

    mutating func discardPeerSubscriberCounts() -> [TopicSubscriberCount] {
        if !peerSubscriberCounts.isEmpty { needsAllSubscriberCounts = true }
        return exchange(&peerSubscriberCounts, with: [:]).map { (topic: $0.key, count: -$0.value) }
    }
}
