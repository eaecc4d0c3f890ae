import DecreeRows
import DecreeShardState

/// What a node's clients have done in one iteration of its event loop, or a part of that.
struct PubSubBatch {
    /// The batch begins a list of all counts, so the receiver forgets the earlier ones.
    private(set) var replacesCounts: Bool = false
    /// How many subscribers these topics now have at the sender.
    private(set) var counts: [TopicCount] = []
    private(set) var publications: [Publication] = []
    private(set) var byteCount: Int = 8

    /// A receiver takes a batch in one step, during which its other loops can't publish.
    private static let bytesAim: Int = 64 << 10

    /// Returns at least one batch. The counts come first: the receiver of a request then counts the subscriber who waits for the response.
    static func split(counts: [TopicCount], replacesCounts: Bool = false, publications: [Publication] = []) -> [PubSubBatch] {
        var full: [PubSubBatch] = []
        var batch = PubSubBatch(replacesCounts: replacesCounts)
        for count in counts {
            if batch.byteCount >= bytesAim { full.append(exchange(&batch, with: PubSubBatch())) }
            batch.counts.append(count)
            batch.byteCount += count.topic.byteCount + 4
        }
        for publication in publications {
            if batch.byteCount >= bytesAim { full.append(exchange(&batch, with: PubSubBatch())) }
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
        writer.write(list: counts) { writer, entry in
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
        counts = try reader.readList { (reader) throws(CodingError) -> TopicCount in
            (try Topic(from: &reader), Int(try reader.read(UInt32.self)))
        }
        publications = try reader.readList { (reader) throws(CodingError) -> Publication in
            let isSharded: Bool = try reader.readFlag("whether a channel is sharded")
            return Publication(channel: try reader.readCounted(), payload: try reader.readCounted(), isSharded: isSharded)
        }
    }
}
