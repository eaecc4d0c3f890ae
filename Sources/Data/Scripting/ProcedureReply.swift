package import DecreeRows
package import DecreeShardState

/// What the log keeps of a procedure's reply: the reply itself in RESP, and notes for the client's node.
package struct ProcedureReply {
    /// For a client that tracks keys.
    package struct Reads {
        /// As in the procedure.
        package let tracker: UInt64
        package let keys: [Key]
    }

    /// To be published once the effects are durable.
    package private(set) var publications: [Publication] = []
    package private(set) var reads: Reads?
    package private(set) var reply: [UInt8] = []
}

/// The byte form: count of notes, each with its kind u8; then the reply. A message (0, or 1 if it is sharded) has its channel and payload.
/// The reads (2, from feature level 3 on) have the tracker u64 and a list of keys.
extension ProcedureReply: ByteForm {
    private static let readsKind: UInt8 = 2

    package var byteCount: Int { reply.count + 1 }

    package func write(to writer: inout ByteWriter) {
        writer.writeVarint(UInt64(publications.count + (reads == nil ? 0 : 1)))
        for publication in publications {
            writer.write(flag: publication.isSharded)
            writer.write(counted: publication.channel)
            writer.write(counted: publication.payload)
        }
        if let reads {
            writer.write(Self.readsKind)
            writer.write(reads.tracker)
            writer.write(list: reads.keys)
        }
        writer.write(raw: reply)
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        var reads: Reads?
        let notes: [Publication?] = try reader.readList { (reader) throws(CodingError) in
            let kind: UInt8 = try reader.read()
            guard kind == Self.readsKind else {
                return Publication(channel: try reader.readCounted(), payload: try reader.readCounted(), isSharded: kind == 1)
            }
            reads = Reads(tracker: try reader.read(), keys: try reader.readList())
            return nil
        }
        self.init(publications: notes.compactMap { $0 }, reads: reads, reply: try reader.read(raw: reader.remaining))
    }
}
