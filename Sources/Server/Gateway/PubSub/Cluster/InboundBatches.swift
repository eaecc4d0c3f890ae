/// The receiving side of the Pub/Sub exchange with one peer: which of its batches have arrived, and the subscriber counts that they
/// reported. The methods that return `[TopicCount]` return differences, which the caller adds to the node's totals.
struct InboundBatches {
    /// The random id of the peer's process that sent the last packet. Nil before the first packet.
    private(set) var process: UInt64?
    /// The number of the last batch that was accepted, or skipped by a gap.
    private(set) var position: UInt64 = 0
    /// Whether the peer has to send all its subscriber counts again, because updates were missed or the counts were discarded.
    private(set) var needsCounts: Bool = false
    private var counts: [Topic: Int] = [:]
    /// The peer's earlier processes, each with its last batch number. A late packet from an ended process looks like a restart, so the
    /// position of the running process is saved here, to resume from it at its next packet.
    private var otherProcesses: [(process: UInt64, position: UInt64)] = []

    private static let otherProcessesMax: Int = 8

    var receipt: PubSubPacket.Receipt { PubSubPacket.Receipt(process: process ?? 0, position: position, needsCounts: needsCounts) }

    func isNext(_ number: UInt64) -> Bool { number > position && number - position == 1 }

    /// Switches to the batches of another process of the peer, and discards the counts of the previous one. Returns the changes of the
    /// counts.
    mutating func follow(_ next: UInt64) -> [TopicCount] {
        let changes: [TopicCount] = forgetCounts()
        if let process = process { otherProcesses.append((process, position)) }
        process = next
        position = otherProcesses.first { $0.process == next }?.position ?? 0
        otherProcesses = Array(otherProcesses.filter { $0.process != next }.suffix(Self.otherProcessesMax))
        needsCounts = position > 0
        return changes
    }

    /// Accepts a batch whose number has passed `isNext`, and returns how it changes the peer's subscriber counts.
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

    /// Advances past the batches that the peer has dropped, and returns the losses among those that never arrived here. The other dropped
    /// batches did arrive, and only their receipts were lost.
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
