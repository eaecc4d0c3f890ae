package import Rows
package import ShardState

/// What the log keeps of a procedure's reply: the reply itself in RESP, and messages to be published once its effects are durable. In bytes:
/// count of messages, for each whether it is sharded u8, channel and payload; then the reply.
package struct ProcedureReply {
    package let publications: [Publication]
    package let reply: [UInt8]
}

extension ProcedureReply: ByteForm {
    package var byteCount: Int { reply.count + 1 }

    package func write(to writer: inout ByteWriter) {
        writer.write(list: publications) { writer, publication in
            writer.write(flag: publication.isSharded)
            writer.write(counted: publication.channel)
            writer.write(counted: publication.payload)
        }
        writer.write(raw: reply)
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        publications = try reader.readList { (reader) throws(CodingError) in
            let isSharded = try reader.read(UInt8.self) == 1
            return Publication(channel: try reader.readCounted(), payload: try reader.readCounted(), isSharded: isSharded)
        }
        reply = try reader.read(raw: reader.remaining)
    }
}
