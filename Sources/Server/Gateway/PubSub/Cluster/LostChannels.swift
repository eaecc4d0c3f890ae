import NIOCore

/// The Pub/Sub channels whose messages this node dropped from its send backlog before a peer had acknowledged them. The peer is told, so
/// that it can disconnect the affected subscribers.
struct LostChannels {
    /// For each channel, the number and creation time of the last dropped batch with a message for it. If the channel names exceed their
    /// memory limit, they are replaced by the single key nil, which means all channels.
    private var lastDroppedBatches: [Topic?: (number: UInt64, time: NIODeadline)] = [:]
    private var byteCount: Int = 0
    private var lastDroppedNumber: UInt64 = 0

    private static let entryOverheadBytes: Int = 32

    mutating func insert(_ channel: Topic, number: UInt64, time: NIODeadline, bytesMax: Int) {
        lastDroppedNumber = number
        if lastDroppedBatches.updateValue((number, time), forKey: channel) == nil {
            byteCount += channel.byteCount + Self.entryOverheadBytes
        }
        guard byteCount > bytesMax else { return }
        lastDroppedBatches = [nil: (number, time)]
        byteCount = 0
    }

    mutating func confirm(through position: UInt64) { if position >= lastDroppedNumber { self = LostChannels() } }

    func losses(at now: NIODeadline) -> [PubSubPacket.Loss] {
        lastDroppedBatches.map {
            PubSubPacket.Loss(channel: $0.key, batchNumber: $0.value.number, ageMilliseconds: $0.value.time.ageMilliseconds(at: now))
        }
    }
}

extension NIODeadline {
    /// Returns the milliseconds from this instant to `now`, less 1 % for clock drift between nodes. A peer withholds a message from clients
    /// that subscribed after it was published, so too high an age would make a subscriber miss it.
    func ageMilliseconds(at now: NIODeadline) -> UInt32 { UInt32(clamping: (now - self).nanoseconds / 1_010_000) }
}
