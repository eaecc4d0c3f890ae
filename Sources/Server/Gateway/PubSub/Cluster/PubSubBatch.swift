import DecreeRows
import DecreeShardState

/// The unit in which a node sends Pub/Sub data to its peers: the messages published, and the subscriber counts changed, during one
/// iteration of the event loop. Data beyond `targetBatchBytes` is split into several batches.
struct PubSubBatch {
    /// Whether this batch begins a complete list of the sender's subscriber counts. The receiver then discards the counts that it had from
    /// that sender.
    private(set) var replacesAllSubscriberCounts: Bool = false
    /// The sending node's current number of subscribers for each listed channel or pattern.
    private(set) var subscriberCounts: [TopicSubscriberCount] = []
    private(set) var publications: [Publication] = []
    private(set) var byteCount: Int = 8

    /// The size at which a batch is closed and the next one begins. It is small because the receiving node holds a lock while it delivers a
    /// batch, and its other event loops can't publish meanwhile.
    private static let targetBatchBytes: Int = 64 << 10

    /// Packs subscriber counts and messages into one or more batches. The counts come first, because a client may subscribe to a response
    /// channel and then publish a request. The peer must know of that subscriber by the time the response is published there.
    static func makeBatches(
        subscriberCounts counts: [TopicSubscriberCount], replacesAllCounts replacesCounts: Bool = false, publications: [Publication] = []
    ) -> [PubSubBatch] {
        var full: [PubSubBatch] = []
        var batch = PubSubBatch(replacesAllSubscriberCounts: replacesCounts)
        for count in counts {
            if batch.byteCount >= targetBatchBytes { full.append(exchange(&batch, with: PubSubBatch())) }
            batch.subscriberCounts.append(count)
            batch.byteCount += count.topic.byteCount + 4
        }
        for publication in publications {
            if batch.byteCount >= targetBatchBytes { full.append(exchange(&batch, with: PubSubBatch())) }
            batch.publications.append(publication)
            batch.byteCount += publication.channel.count + publication.payload.count + 8
        }
        full.append(batch)
        return full
    }
}

extension PubSubBatch: ByteForm {
    func write(to writer: inout ByteWriter) {
        writer.write(flag: replacesAllSubscriberCounts)
        writer.write(list: subscriberCounts) { writer, entry in
            entry.topic.write(to: &writer)
            writer.write(UInt32(clamping: entry.count))
        }
        writer.write(list: publications) { writer, publication in
            writer.write(flag: publication.isSharded)
            writer.write(counted: publication.channel)
            writer.write(counted: publication.payload)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        self.init(byteCount: reader.remaining)
        replacesAllSubscriberCounts = try reader.readFlag("whether counts are replaced")
        subscriberCounts = try reader.readList { (reader) throws(CodingError) -> TopicSubscriberCount in
            (try Topic(from: &reader), Int(try reader.read(UInt32.self)))
        }
        publications = try reader.readList { (reader) throws(CodingError) -> Publication in
            let isSharded = try reader.readFlag("whether a channel is sharded")
            return Publication(channel: try reader.readCounted(), payload: try reader.readCounted(), isSharded: isSharded)
        }
    }
}
