/// What a node has taken of one peer's batches, and the subscriber counts that follow from them. The methods that return counts return by how
/// much each has changed.
struct InboundBatches {
    /// The sender of the last packet. Nil before the first one.
    private(set) var process: UInt64?
    /// The last batch that was taken or skipped.
    private(set) var position: UInt64 = 0
    /// Some changes of counts were missed or forgotten.
    private(set) var needsCounts: Bool = false
    private var counts: [Topic: Int] = [:]
    /// A late packet of an ended process looks like a restart. The running process then has to continue where it was.
    private var otherProcesses: [(process: UInt64, position: UInt64)] = []

    private static let otherProcessesMax: Int = 8

    var receipt: PubSubPacket.Receipt { PubSubPacket.Receipt(process: process ?? 0, position: position, needsCounts: needsCounts) }

    func isNext(_ number: UInt64) -> Bool { number > position && number - position == 1 }

    mutating func follow(_ next: UInt64) -> [TopicCount] {
        let changes: [TopicCount] = forgetCounts()
        if let process { otherProcesses.append((process, position)) }
        process = next
        position = otherProcesses.first { $0.process == next }?.position ?? 0
        otherProcesses = Array(otherProcesses.filter { $0.process != next }.suffix(Self.otherProcessesMax))
        needsCounts = position > 0
        return changes
    }

    /// The batch has to be the next one.
    mutating func take(_ batch: PubSubBatch) -> [TopicCount] {
        position += 1
        var changes: [TopicCount] = []
        if batch.replacesCounts {
            changes = forgetCounts()
            needsCounts = false
        }
        for (topic, count) in batch.counts {
            let before: Int? = count == 0 ? counts.removeValue(forKey: topic) : counts.updateValue(count, forKey: topic)
            if count != before ?? 0 { changes.append((topic, count - (before ?? 0))) }
        }
        return changes
    }

    /// Returns the true losses. Of the other dropped batches, only the receipts were lost.
    mutating func skip(_ gap: PubSubPacket.Gap) -> [PubSubPacket.Loss] {
        let before: UInt64 = position
        position = max(before, gap.last)
        if gap.lastWithCounts > before { needsCounts = true }
        return gap.losses.filter { $0.number > before }
    }

    mutating func forgetCounts() -> [TopicCount] {
        if !counts.isEmpty { needsCounts = true }
        return exchange(&counts, with: [:]).map { (topic: $0.key, count: -$0.value) }
    }
}
