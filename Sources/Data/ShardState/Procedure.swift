package import DecreeCommands
package import DecreeRESP
package import DecreeRows

/// A script, or a transaction that contains scripts. The shard's leader runs it first, and then proposes a transaction with its effects.
package struct Procedure: Hashable, Sendable {
    /// Which other requests the client's connection has in flight. This decides which session the procedure uses.
    package enum PipelineContext: UInt8, Sendable {
        /// The connection's pipeline holds only procedures: scripts, or transactions with scripts.
        case amongProcedures = 2
        /// The connection's pipeline also holds ordinary commands, so the procedure uses the same session as they do.
        case amongCommands = 3
    }

    /// Extra information that the client's node wants in the reply. Needs feature level 6.
    package struct RequestedNotes: OptionSet, Hashable, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Asks whether the procedure could have run as a read, and which of its requests published each Pub/Sub message.
        package static let run = RequestedNotes(rawValue: 4)
        /// Asks for the commands that the procedure's scripts called, for `MONITOR`.
        package static let calls = RequestedNotes(rawValue: 8)
    }

    /// A script that `EVALSHA` names in the requests.
    package struct Source: Hashable, Sendable {
        /// The script's hash, in lower case.
        package let hash: Bytes
        /// The script's source. It is left out when the leader probably has it already.
        package var text: Bytes?

        package init(hash: Bytes, text: Bytes?) {
            self.hash = hash
            self.text = text
        }
    }

    /// A sentinel reply, which means that the procedure could not write because the disk is full. Any other reply has at least one byte.
    package static let diskFullReply: Bytes = []
    /// The reply of a procedure that did nothing, because it needed a key of another shard. The client's node then reruns it across shards.
    package static let needsOtherShardReply = Bytes(
        "-CROSSSHARD the script uses keys of several shards: nothing was written\r\n".utf8)

    package static let scriptKilledError: String = "ERR Error running script: Script killed by user with SCRIPT KILL: nothing was written"

    /// Encodes an error reply as a `ProcedureReply` that carries no `RequestedNotes`.
    package static func reply(error: String) -> Bytes { [0] + "-\(error)\r\n".utf8 }

    /// Encodes the outcome of a transaction that the leader ran, as a `ProcedureReply` that carries no `RequestedNotes`.
    package static func reply(outcome: Outcome) -> Bytes { [0] + outcome.bytes }

    package static func outcome(inReply reply: Bytes) -> Outcome? { try? Outcome(bytes: Bytes(reply.dropFirst())) }

    /// The keys that the client watched.
    package let watched: [WatchedKey]
    /// The requests with their arguments, as the client sent them.
    package private(set) var requests: [CopiedArguments]
    /// The scripts that the requests call, without duplicates.
    package var sources: [Source]
    /// The database that the client has selected.
    package let database: Database
    /// Whether the requests belong to one `MULTI`, so that the reply is an array.
    package let isTransaction: Bool
    /// The version of RESP in which the reply is written.
    package let replyVersion: UInt8
    /// The keys that the requests name.
    package let keys: [[UInt8]]
    /// The user whose permissions apply to the scripts' commands. Nil means no restrictions.
    package let user: [UInt8]?
    /// Which other requests the connection has in flight. Nil below feature level 3, whose byte form also lacks `sources` and `notes`.
    package var position: PipelineContext?
    package var notes: RequestedNotes = []
    /// A token for a client that uses `CLIENT TRACKING`. The reply then includes it, and the keys that were read. Nil below level 3.
    package var tracker: UInt64?

    package init(
        watched: [WatchedKey] = [], requests: [CopiedArguments], sources: [Source] = [], database: Database = .first,
        isTransaction: Bool = false,
        replyVersion: UInt8 = 2, keys: [[UInt8]], user: [UInt8]? = nil, position: PipelineContext? = nil
    ) {
        self.user = user
        self.watched = watched
        self.requests = requests
        self.sources = sources
        self.database = database
        self.isTransaction = isTransaction
        self.replyVersion = replyVersion
        self.keys = keys
        self.position = position
    }

    /// The script's hash, or else the name of the called function or command. Nil if the procedure is a transaction.
    package var name: Bytes? {
        guard !isTransaction else { return nil }
        return sources.first?.hash
            ?? requests.first?.with { words in
                let callsFunction = words.count > 1 && (words.isWord(0, "FCALL") || words.isWord(0, "FCALL_RO"))
                return words.copy(callsFunction ? 1 : 0)
            }
    }

    /// Keeps only the scripts' hashes. A replica that lacks a script refuses the procedure, and the retry includes the texts.
    package mutating func dropScriptTexts() { sources = sources.map { Source(hash: $0.hash, text: nil) } }
}

/// The byte form: flags u8 (bit 0 transaction, bits 1 to 6 the database, bit 7 feature level 3), version u8, the optional user, keys,
/// watched keys as in a transaction, count of requests, and each as a list. If bit 7 is set, these follow: the position u8, flags u8 (bit 1
/// a tracker, bits 2 and 3 the notes), that tracker u64, count of sources, and for each its hash and its optional text.
///
/// Releases up to 0.5.0 use position 1, and bit 0 of the second flags, to allow an answer without a log entry. Both are ignored now.
extension Procedure {
    private static let featureLevel3Flag: UInt8 = 0x80

    var byteCount: Int {
        let requested = requests.reduce((tracker == nil ? 20 : 28) + (user?.count ?? 0)) { sum, request in
            sum + 5 + request.byteCount + 3 * request.count
        }
        let withSources = sources.reduce(requested) { $0 + $1.hash.count + ($1.text?.count ?? 0) + 6 }
        return watched.reduce(keys.reduce(withSources) { $0 + $1.count + 3 }) { $0 + $1.key.count + 11 }
    }

    func write(to writer: inout ByteWriter) {
        writer.write(database.number << 1 | (isTransaction ? 1 : 0) | (position == nil ? 0 : Self.featureLevel3Flag))
        writer.write(replyVersion)
        writer.write(optional: user)
        writer.write(list: keys)
        watched.write(to: &writer)
        writer.write(list: requests) { $1.write(to: &$0) }
        guard let position else { return }
        writer.write(position.rawValue)
        writer.write(notes.rawValue | (tracker == nil ? 0 : 2))
        if let tracker { writer.write(tracker) }
        writer.write(list: sources) { writer, source in
            writer.write(counted: source.hash)
            writer.write(optional: source.text)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        let flags = try reader.read(UInt8.self)
        guard let database = Database(Int64((flags & ~Self.featureLevel3Flag) >> 1)) else { throw .malformed("the flags of a procedure") }
        let version = try reader.read(UInt8.self)
        let user = try reader.readOptional()
        let keys = try reader.readList()
        let watched = try [WatchedKey](from: &reader)
        let requests = try reader.readList(CopiedArguments.init(from:))
        self.init(
            watched: watched, requests: requests, database: database, isTransaction: flags & 1 == 1, replyVersion: version, keys: keys,
            user: user)
        guard flags & Self.featureLevel3Flag != 0 else { return }
        let number: UInt8 = try reader.read()
        position = number == 1 ? .amongProcedures : PipelineContext(rawValue: number)
        guard position != nil else { throw .malformed("the position of a procedure") }
        let options: UInt8 = try reader.read()
        guard options < 16 else { throw .malformed("the flags of a procedure") }
        notes = RequestedNotes(rawValue: options).intersection([.run, .calls])
        if options & 2 != 0 { tracker = try reader.read() }
        sources = try reader.readList { (item) throws(CodingError) in Source(hash: try item.readCounted(), text: try item.readOptional()) }
    }
}

extension CopiedArguments {
    fileprivate func write(to writer: inout ByteWriter) {
        writer.writeVarint(UInt64(count))
        with { arguments in
            for index in 0..<count {
                writer.writeVarint(UInt64(arguments[index].count))
                writer.write(view: arguments[index])
            }
        }
    }

    fileprivate init(from reader: inout ByteReader) throws(CodingError) {
        let count = try reader.readCount()
        guard count > 0 else { throw .malformed("a request without a name") }
        var checked = reader
        var byteCount = 0
        for _ in 0..<count { byteCount += try reader.readView(reader.readCount()).count }
        self.init(count: count, byteCount: byteCount) { _, copy in (try? checked.readView(checked.readCount())).map(copy) }
    }
}
