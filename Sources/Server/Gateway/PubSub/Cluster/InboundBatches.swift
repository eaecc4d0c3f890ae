/// The state of receiving batches of Pub/Sub messages from one peer: which have arrived, and the subscriber counts that they reported.
/// Methods that return `[TopicSubscriberCount]` return changes of those counts, which the caller adds to its cluster-wide totals.
struct InboundBatches {
    /// The random id that the peer chose when its process started, as seen in its last packet. A different id reveals a restart. Nil before
    /// the first packet.
    private(set) var processID: UInt64?
    /// The number of the last batch that was accepted, or that was skipped because the peer reported it as dropped.
    private(set) var lastBatchNumber: UInt64 = 0
    /// Whether the peer has to send all its subscriber counts again, because this node has missed an update or has discarded them.
    private(set) var needsAllCounts: Bool = false
    private var subscriberCounts: [Topic: Int] = [:]
    /// The last batch number received from each recently seen process of the peer, other than the current one. A delayed packet from before
    /// a restart looks like another restart. This list lets the live process resume where it was, once its next packet arrives.
    private var otherProcesses: [(process: UInt64, position: UInt64)] = []

    private static let otherProcessesMax: Int = 8

    var receipt: PubSubPacket.Receipt {
        PubSubPacket.Receipt(process: processID ?? 0, position: lastBatchNumber, needsCounts: needsAllCounts)
    }

    func isNext(_ number: UInt64) -> Bool { number > lastBatchNumber && number - lastBatchNumber == 1 }

    /// Handles an apparent restart of the peer, whose packets now carry the process id `next`. Discards the subscriber counts of the
    /// previous process, and returns them as negative changes.
    mutating func switchToProcess(_ next: UInt64) -> [TopicCount] {
        let changes: [TopicCount] = forgetCounts()
        if let process = processID { otherProcesses.append((process, lastBatchNumber)) }
        processID = next
        lastBatchNumber = otherProcesses.first { $0.process == next }?.position ?? 0
        otherProcesses = Array(otherProcesses.filter { $0.process != next }.suffix(Self.otherProcessesMax))
        needsAllCounts = lastBatchNumber > 0
        return changes
    }

    /// Accepts the next batch in sequence, and returns how it changes the peer's subscriber counts. The caller has checked its number with
    /// `isNextBatch`.
    mutating func accept(_ batch: PubSubBatch) -> [TopicCount] {
        lastBatchNumber += 1
        var changes: [TopicCount] = []
        if batch.replacesCounts {
            changes = forgetCounts()
            needsAllCounts = false
        }
        for (topic, count) in batch.subscriberCounts {
            let before: Int? = count == 0 ? subscriberCounts.removeValue(forKey: topic) : subscriberCounts.updateValue(count, forKey: topic)
            if count != before ?? 0 { changes.append((topic, count - (before ?? 0))) }
        }
        return changes
    }

    /// Skips the batches that the peer has dropped, and returns the channels that lost messages as a result. Dropped batches that had
    /// already arrived here lost nothing: only their acknowledgement did not reach the peer.
    mutating func skip(_ gap: PubSubPacket.Gap) -> [PubSubPacket.Loss] {
        let before: UInt64 = lastBatchNumber
        lastBatchNumber = max(before, gap.lastBatch)
        if gap.lastBatchWithCounts > before { needsAllCounts = true }
        return gap.losses.filter { $0.batchNumber > before }
    }

    mutating func forgetCounts() -> [TopicCount] {
        if !subscriberCounts.isEmpty { needsAllCounts = true }
        return exchange(&subscriberCounts, with: [:]).map { (topic: $0.key, count: -$0.value) }
    }
}
