import DecreeRows
import DecreeShardState

/// The unit that nodes exchange for Pub/Sub: the messages published, and the subscriber counts changed, in one iteration of the event loop.
/// A large iteration is split into several batches.
struct PubSubBatch {
    /// Whether this batch begins a full list of subscriber counts, so that the receiver has to discard the earlier ones.
    private(set) var replacesCounts: Bool = false
    /// How many subscribers these topics now have at the sender.
    private(set) var subscriberCounts: [TopicCount] = []
    private(set) var publications: [Publication] = []
    private(set) var byteCount: Int = 8

    /// The size at which a new batch is started. It is small because a receiver delivers a batch under one lock, during which its other
    /// event loops can't publish.
    private static let targetBytes: Int = 64 << 10

    /// Packs counts and messages into one or more batches. Counts come first, for clients that subscribe to a response channel and then
    /// publish a request: the receiving node has then counted that subscriber before the response is published there.
    static func split(counts: [TopicCount], replacesCounts: Bool = false, publications: [Publication] = []) -> [PubSubBatch] {
        var full: [PubSubBatch] = []
        var batch = PubSubBatch(replacesCounts: replacesCounts)
        for count in counts {
            if batch.byteCount >= targetBytes { full.append(exchange(&batch, with: PubSubBatch())) }
            batch.subscriberCounts.append(count)
            batch.byteCount += count.topic.byteCount + 4
        }
        for publication in publications {
            if batch.byteCount >= targetBytes { full.append(exchange(&batch, with: PubSubBatch())) }
            batch.publications.append(publication)
            batch.byteCount += publication.channel.count + publication.payload.count + 8
        }
        full.append(batch)
        return full
    }
}

extension PubSubBatch: ByteForm {
    func write(to writer: inout ByteWriter) {
        writer.write(flag: replacesCounts)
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
        replacesCounts = try reader.readFlag("whether counts are replaced")
        subscriberCounts = try reader.readList { (reader) throws(CodingError) -> TopicCount in
            (try Topic(from: &reader), Int(try reader.read(UInt32.self)))
        }
        publications = try reader.readList { (reader) throws(CodingError) -> Publication in
            let isSharded: Bool = try reader.readFlag("whether a channel is sharded")
            return Publication(channel: try reader.readCounted(), payload: try reader.readCounted(), isSharded: isSharded)
        }
    }
}
