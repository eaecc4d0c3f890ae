package import Rows
package import ShardState

/// What the log keeps of a procedure's reply: the reply itself in RESP, and messages to be published once its effects are durable. In bytes:
/// count of messages, for each whether it is sharded u8, channel and payload; then the reply.
package struct ProcedureReply {
    package let publications: [Publication]
    package let reply: [UInt8]

    init(publications: [Publication], reply: [UInt8]) {
        self.publications = publications
        self.reply = reply
    }

    var bytes: [UInt8] {
        var writer = ByteWriter(capacity: reply.count + 1)
        writer.writeVarint(UInt64(publications.count))
        for publication in publications {
            writer.write(publication.isSharded ? 1 : 0 as UInt8)
            writer.write(counted: publication.channel)
            writer.write(counted: publication.payload)
        }
        writer.write(raw: reply)
        return writer.bytes
    }

    package init(bytes: [UInt8]) throws(CodingError) {
        self = try ByteReader.reading(bytes) { (reader) throws(CodingError) in
            var publications: [Publication] = []
            for _ in 0..<(try reader.readCount()) {
                let isSharded = try reader.read(UInt8.self) == 1
                publications.append(Publication(channel: try reader.readCounted(), payload: try reader.readCounted(), isSharded: isSharded))
            }
            return ProcedureReply(publications: publications, reply: try reader.read(raw: reader.remaining))
        }
    }
}
