import NIOCore

/// The Pub/Sub channels whose messages this node dropped from its send backlog before a peer had acknowledged them. The peer is told, so
/// that it can disconnect the affected subscribers.
struct ChannelsWithLostMessages {
    /// For each channel, the number and creation time of the last dropped batch with a message for it. If the channel names exceed their
    /// memory limit, they are replaced by the single key nil, which means all channels.
    private var lastDroppedBatchByChannel: [Topic?: (number: UInt64, time: NIODeadline)] = [:]
    private var estimatedMemoryBytes: Int = 0
    private var lastDroppedBatchNumber: UInt64 = 0

    private static let entryOverheadBytes: Int = 32

    mutating func recordDroppedMessage(_ channel: Topic, batchNumber number: UInt64, batchCreatedAt time: NIODeadline, bytesMax: Int) {
        lastDroppedBatchNumber = number
        if lastDroppedBatchByChannel.updateValue((number, time), forKey: channel) == nil {
            estimatedMemoryBytes += channel.byteCount + Self.entryOverheadBytes
        }
        guard estimatedMemoryBytes > bytesMax else { return }
        lastDroppedBatchByChannel = [nil: (number, time)]
        estimatedMemoryBytes = 0
    }

    mutating func clearIfAcknowledged(throughBatch position: UInt64) {
        if position >= lastDroppedBatchNumber { self = ChannelsWithLostMessages() }
    }

    func messageLosses(at now: NIODeadline) -> [PubSubPacket.ChannelMessageLoss] {
        lastDroppedBatchByChannel.map {
            PubSubPacket.ChannelMessageLoss(
                channel: $0.key, lastDroppedBatchNumber: $0.value.number,
                droppedBatchAgeMilliseconds: $0.value.time.ageLowerBoundMilliseconds(at: now))
        }
    }
}

extension NIODeadline {
    /// Returns the milliseconds from this instant to `now`, less 1 % for clock drift between nodes. The result is used as a message's age.
    /// It must not be too high, because a peer does not deliver a message to clients that seem to have subscribed after it was published.
    func ageLowerBoundMilliseconds(at now: NIODeadline) -> UInt32 { UInt32(clamping: (now - self).nanoseconds / 1_010_000) }
}
