package import DecreeRows
package import DecreeShardState

/// A procedure's reply as stored in the log: the RESP reply, and metadata (*notes*) for the client's node, such as messages to publish.
package struct ProcedureReply {
    /// The keys that the procedure read, for a client that uses key tracking.
    package struct TrackedReads {
        /// The token that identifies the `CLIENT TRACKING` client, copied from `Procedure.tracker`.
        package let tracker: UInt64
        package let keys: [Key]
    }

    /// The Pub/Sub messages to publish once the procedure's writes are durable.
    package internal(set) var publications: [Publication] = []
    /// For each message in `publications`, the index of the transaction's request that published it. Empty below feature level 6.
    package internal(set) var publishingRequestIndexes: [Int] = []
    package internal(set) var reads: TrackedReads?
    /// Whether the procedure wrote nothing and stayed within its step budget, so that it could have been sent as a read-only query.
    package internal(set) var couldBeRead = false
    /// The `MONITOR` lines for the commands that the procedure's scripts called. Each ends with a line feed.
    package internal(set) var calls: Bytes = []
    package internal(set) var reply: [UInt8] = []
}

/// The encoding is the number of notes, then each note as a `Kind` byte and a payload, and then the RESP reply.
extension ProcedureReply: ByteForm {
    private enum Kind: UInt8 {
        /// A Pub/Sub message. Its channel and its payload follow.
        case message, shardedMessage
        /// The keys that were read: the tracker as a u64, then a list of keys. Written from feature level 3 on.
        case reads
        /// The notes for the properties of the same names, written only if `Procedure.notes` requests them. Their payloads are, in order:
        /// none, a list of varints, and length-prefixed bytes.
        case couldBeRead, publishingRequestIndexes, calls
    }

    package var byteCount: Int { reply.count + 1 }

    package func write(to writer: inout ByteWriter) {
        let otherCount = [reads != nil, couldBeRead, !publishingRequestIndexes.isEmpty, !calls.isEmpty].count { $0 }
        writer.writeVarint(UInt64(publications.count + otherCount))
        for publication in publications {
            writer.write(flag: publication.isSharded)
            writer.write(counted: publication.channel)
            writer.write(counted: publication.payload)
        }
        if let reads {
            writer.write(Kind.reads.rawValue)
            writer.write(reads.tracker)
            writer.write(list: reads.keys)
        }
        if couldBeRead { writer.write(Kind.couldBeRead.rawValue) }
        if !publishingRequestIndexes.isEmpty {
            writer.write(Kind.publishingRequestIndexes.rawValue)
            writer.write(list: publishingRequestIndexes) { $0.writeVarint(UInt64($1)) }
        }
        if !calls.isEmpty {
            writer.write(Kind.calls.rawValue)
            writer.write(counted: calls)
        }
        writer.write(raw: reply)
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        for _ in 0..<(try reader.readCount()) {
            guard let kind = Kind(rawValue: try reader.read()) else { throw .malformed("a note of a procedure's reply") }
            switch kind {
            case .message, .shardedMessage:
                let channel = try reader.readCounted()
                publications.append(Publication(channel: channel, payload: try reader.readCounted(), isSharded: kind != .message))
            case .reads: reads = TrackedReads(tracker: try reader.read(), keys: try reader.readList())
            case .couldBeRead: couldBeRead = true
            case .publishingRequestIndexes:
                publishingRequestIndexes = try reader.readList { (item) throws(CodingError) in Int(clamping: try item.readVarint()) }
            case .calls: calls = try reader.readCounted()
            }
        }
        reply = try reader.read(raw: reader.remaining)
    }
}
