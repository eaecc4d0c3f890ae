import DecreeRows
import DequeModule
import NIOCore

/// The numbered batches for one peer. Each stays until the peer confirms it, or a limit drops it.
struct OutboundBatches {
    private let limits: PubSubLimits
    /// The batches after `lastRemoved`.
    private var backlog: Deque<Entry> = []
    private var backlogBytes: Int = 0
    private var lastRemoved: UInt64 = 0
    private var lastRemovedWithCounts: UInt64 = 0
    private var lost = LostChannels()
    /// The end of the latest list of all counts.
    private var lastOfAllCounts: UInt64 = 0
    private var lastSent: UInt64 = 0
    /// Answers to the probes of an earlier round neither prove a loss nor that the peer has everything.
    private var round: UInt64 = 0
    /// The peer's position, by an answer of this round.
    private var confirmed: UInt64? = 0
    /// All bytes that were ever sent, those before the last probe, and those before the last answered probe.
    private var sentBytes: UInt64 = 0
    private var probedBytes: UInt64 = 0
    private var answeredBytes: UInt64 = 0

    struct Entry {
        let bytes: Bytes
        let time: NIODeadline
        let hasCounts: Bool
        /// What the entry adds to the backlog's size.
        fileprivate(set) var weight: Int

        init(_ batch: PubSubBatch, at time: NIODeadline) {
            bytes = batch.bytes
            self.time = time
            hasCounts = batch.replacesCounts || !batch.counts.isEmpty
            weight = bytes.count + OutboundBatches.overheadBytes
        }
    }

    /// For a batch's headers, in memory or on the wire.
    private static let overheadBytes: Int = 96

    init(_ limits: PubSubLimits) { self.limits = limits }

    var last: UInt64 { lastRemoved + UInt64(backlog.count) }
    var isConfirmed: Bool { confirmed == last }
    /// Only answers open the window, so a busy sender can't wait for the next tick.
    var isProbeDue: Bool { sentBytes - probedBytes > UInt64(limits.windowBytes / 8) }

    // MARK: The backlog

    mutating func append(_ entry: Entry) {
        backlog.append(entry)
        backlogBytes += entry.weight
        while backlogBytes > limits.backlogBytesMax, backlog.count > 1 { dropFirst() }
    }

    /// False while the last list is on its way, so the backlog has one list at most.
    func owesAllCounts(after receipt: PubSubPacket.Receipt) -> Bool { receipt.needsCounts && receipt.position >= lastOfAllCounts }

    mutating func append(allCounts: [TopicCount], at now: NIODeadline) {
        for batch in PubSubBatch.split(counts: allCounts, replacesCounts: true) {
            var entry = Entry(batch, at: now)
            // A list beyond the limit would otherwise drop its own start, again and again.
            entry.weight = 0
            backlog.append(entry)
        }
        lastOfAllCounts = last
    }

    mutating func dropOld(at now: NIODeadline) { while let first = backlog.first, now - first.time > limits.backlogTimeMax { dropFirst() } }

    mutating func remove(through position: UInt64) {
        guard position <= last else { return }
        while lastRemoved < position { removeFirst() }
        lastSent = max(lastSent, position)
        lost.confirm(through: position)
    }

    private mutating func dropFirst() {
        let entry: Entry = removeFirst()
        for publication in (try? PubSubBatch(bytes: entry.bytes))?.publications ?? [] {
            lost.insert(publication.topic, number: lastRemoved, time: entry.time, bytesMax: limits.lostChannelBytesMax)
        }
    }

    @discardableResult private mutating func removeFirst() -> Entry {
        let entry: Entry = backlog.removeFirst()
        backlogBytes -= entry.weight
        lastRemoved += 1
        if entry.hasCounts { lastRemovedWithCounts = lastRemoved }
        return entry
    }

    // MARK: Sending

    /// Nil if everything is sent, or the window is full.
    mutating func next(at now: NIODeadline) -> PubSubPacket.Body? {
        guard lastSent < last, sentBytes - answeredBytes < UInt64(limits.windowBytes) else { return nil }
        if lastSent < lastRemoved {
            lastSent = lastRemoved
            return .gap(PubSubPacket.Gap(last: lastRemoved, lastWithCounts: lastRemovedWithCounts, losses: lost.losses(at: now)))
        }
        let entry: Entry = backlog[Int(lastSent - lastRemoved)]
        lastSent += 1
        sentBytes += UInt64(entry.bytes.count + Self.overheadBytes)
        return .batch(number: lastSent, ageMilliseconds: entry.time.age(at: now), bytes: entry.bytes)
    }

    mutating func probe() -> PubSubPacket.Probe {
        probedBytes = sentBytes
        return PubSubPacket.Probe(round: round, lastSent: lastSent, sentBytes: sentBytes)
    }

    /// A route keeps the order of packets. So a batch that has not arrived before the probe is lost, however slow the route is.
    mutating func answered(_ probe: PubSubPacket.Probe, position: UInt64) {
        answeredBytes = max(answeredBytes, min(probe.sentBytes, sentBytes))
        guard probe.round == round, position <= last else { return }
        confirmed = position
        guard position < probe.lastSent else { return }
        lastSent = position
        beginRound()
    }

    mutating func beginRound() {
        round += 1
        confirmed = nil
    }
}
