import NIOCore

/// The channels whose messages were dropped before a peer had confirmed them.
struct LostChannels {
    /// For each channel, the number and time of the last dropped batch with a message for it. The key nil stands for all channels, and
    /// replaces the names once they take too many bytes.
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
    /// Returns the milliseconds from this instant to `now`, understated by 1 %. The receiver's clock may run slower, and too high an age
    /// would date a message before a subscription that in fact preceded it.
    func ageMilliseconds(at now: NIODeadline) -> UInt32 { UInt32(clamping: (now - self).nanoseconds / 1_010_000) }
}
