/// The receiving side of the Pub/Sub exchange with one peer: which of its batches have arrived, and the subscriber counts that they
/// reported. The methods that return `[TopicCount]` return differences, which the caller adds to the node's totals.
struct InboundBatches {
    /// The random id of the peer's process that sent the last packet. Nil before the first packet.
    private(set) var processID: UInt64?
    /// The number of the last batch that was accepted, or skipped by a gap.
    private(set) var lastBatchNumber: UInt64 = 0
    /// Whether the peer has to send all its subscriber counts again, because updates were missed or the counts were discarded.
    private(set) var needsAllCounts: Bool = false
    private var subscriberCounts: [Topic: Int] = [:]
    /// The peer's earlier processes, each with its last batch number. A late packet from an ended process looks like a restart, so the
    /// position of the running process is saved here, to resume from it at its next packet.
    private var otherProcesses: [(process: UInt64, position: UInt64)] = []

    private static let otherProcessesMax: Int = 8

    var receipt: PubSubPacket.Receipt {
        PubSubPacket.Receipt(process: processID ?? 0, position: lastBatchNumber, needsCounts: needsAllCounts)
    }

    func isNext(_ number: UInt64) -> Bool { number > lastBatchNumber && number - lastBatchNumber == 1 }

    /// Switches to the batches of another process of the peer, and discards the counts of the previous one. Returns the changes of the
    /// counts.
    mutating func switchToProcess(_ next: UInt64) -> [TopicCount] {
        let changes: [TopicCount] = forgetCounts()
        if let process = processID { otherProcesses.append((process, lastBatchNumber)) }
        processID = next
        lastBatchNumber = otherProcesses.first { $0.process == next }?.position ?? 0
        otherProcesses = Array(otherProcesses.filter { $0.process != next }.suffix(Self.otherProcessesMax))
        needsAllCounts = lastBatchNumber > 0
        return changes
    }

    /// Accepts a batch whose number has passed `isNext`, and returns how it changes the peer's subscriber counts.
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

    /// Advances past the batches that the peer has dropped, and returns the losses among those that never arrived here. The other dropped
    /// batches did arrive, and only their receipts were lost.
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
