import NIOCore

/// The channels whose messages were dropped before a peer had confirmed them.
struct LostChannels {
    /// The last dropped batch for each channel. The key nil means any channel.
    private var batches: [Topic?: (number: UInt64, time: NIODeadline)] = [:]
    private var byteCount: Int = 0
    private var last: UInt64 = 0

    private static let entryBytes: Int = 32

    mutating func insert(_ channel: Topic, number: UInt64, time: NIODeadline, bytesMax: Int) {
        last = number
        if batches.updateValue((number, time), forKey: channel) == nil { byteCount += channel.byteCount + Self.entryBytes }
        guard byteCount > bytesMax else { return }
        batches = [nil: (number, time)]
        byteCount = 0
    }

    mutating func confirm(through position: UInt64) { if position >= last { self = LostChannels() } }

    func losses(at now: NIODeadline) -> [PubSubPacket.Loss] {
        batches.map { PubSubPacket.Loss(channel: $0.key, number: $0.value.number, ageMilliseconds: $0.value.time.age(at: now)) }
    }
}

extension NIODeadline {
    /// In milliseconds, and a little too low. The receiver's clock may be slower, and must not date a message before an earlier subscription.
    func age(at now: NIODeadline) -> UInt32 { UInt32(clamping: (now - self).nanoseconds / 1_010_000) }
}
