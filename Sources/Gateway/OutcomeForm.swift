import KeyValue
import NIOCore
import Replica

/// How a command's outcome is written for its client.
enum OutcomeForm: Hashable, Sendable {
    /// `MSET`.
    case ok
    /// `SET`: `OK`, or null where the condition did not hold.
    case setResult
    /// `SET … GET`, `GETSET`: the previous value.
    case previous
    /// `SETNX`: 1 or 0.
    case setFlag
    /// `MOVE`: 0 also where there is no such key.
    case moved
    case value
    /// `GETRANGE`, `LCS`: the value, which is empty if the key does not exist.
    case text
    case values
    case integer
    /// `DBSIZE`, from the sizes of all databases.
    case size(of: Database)
    /// Milliseconds as seconds.
    case seconds
    /// The same, for several.
    case eachInSeconds
    /// `SETBIT`, `GETBIT`.
    case firstInteger
    case integers
    /// `LCS … IDX`. With `WITHMATCHLEN`, each match ends with its length.
    case matches(withLengths: Bool)
    /// `OBJECT ENCODING`, from the beginning of the value.
    case encoding
    /// `OBJECT REFCOUNT`: 1, or null if the key does not exist.
    case referenceCount
    case type
    case dump
    /// `RESTORE`: an error if the key exists.
    case restored
    /// `EXEC` where a watched key has changed: null.
    case transaction
    /// `MEMORY USAGE`, from the size of the value.
    case memory(keyByteCount: Int)
    case libraries(LibraryListing)
    /// `SCAN`: the cursor and the keys. The keys are left out if `TYPE` names a type that no key has.
    case page(isEmpty: Bool)
    case collection(CollectionForm)
    case geo(GeoForm)
}

extension ByteBuffer {
    mutating func write(_ reply: ServiceReply, in form: OutcomeForm, as version: ProtocolVersion) {
        switch reply {
        case .failed(let failure): writeError(failure.parts.code, failure.parts.text)
        case .outcome(.failed(.noSuchKey)) where form == .moved: writeStaticString(":0\r\n")
        case .outcome(.failed(let failure)): writeError(failure.errorText)
        case .outcome(let outcome): write(outcome, in: form, as: version)
        }
    }

    private mutating func write(_ outcome: Outcome, in form: OutcomeForm, as version: ProtocolVersion) {
        switch (form, outcome) {
        case (.ok, .done), (.ok, .integer): writeStaticString("+OK\r\n")
        case (.setResult, .set(let isApplied, _)):
            if isApplied { writeStaticString("+OK\r\n") } else { writeNull(as: version) }
        case (.previous, .set(_, let previous)): writeBulk(previous, as: version)
        case (.setFlag, .set(let isApplied, _)), (.moved, .set(let isApplied, _)): writeStaticString(isApplied ? ":1\r\n" : ":0\r\n")
        case (.value, .value(let value)): writeBulk(value, as: version)
        // `BLMOVE`, after its time.
        case (.value, .items(let parts)) where parts.isEmpty: writeNullArray(as: version)
        case (.values, .values(let values)):
            writeNumber("*", Int64(values.count))
            for value in values { writeBulk(value, as: version) }
        case (.text, .value(let value)): writeBulk(value ?? [])
        case (.integer, .integer(let value)): writeNumber(":", value)
        case (.size(let database), .integers(let sizes)) where sizes.count == Database.count:
            writeInteger(sizes[Int(database.number)], as: version)
        // Redis rounds, and says -1 or -2 where there is no time.
        case (.seconds, .integer(let value)): writeNumber(":", value.inSeconds)
        case (.eachInSeconds, .integers(let numbers)):
            writeNumber("*", Int64(numbers.count))
            for number in numbers { writeInteger(number?.inSeconds, as: version) }
        case (.firstInteger, .integers(let numbers)) where numbers.count <= 1: writeInteger(numbers.first ?? nil, as: version)
        case (.integers, .integers(let numbers)):
            writeNumber("*", Int64(numbers.count))
            for number in numbers { writeInteger(number, as: version) }
        case (.matches(let withLengths), .integers(let numbers)) where numbers.count % 4 == 1:
            write(.matches(numbers.map { $0 ?? 0 }, withLengths: withLengths), as: version)
        case (.dump, .value), (.dump, .items): writeBulk(KeyContents(outcome).map(DumpedValue.bytes), as: version)
        case (.restored, .set(let isApplied, _)):
            if isApplied { writeStaticString("+OK\r\n") } else { writeError("BUSYKEY Target key name already exists.") }
        case (.encoding, .type(let name?)): write(.text(name), as: version)
        case (.encoding, .value(let value)): write(value.map { .text(ValueEncoding($0).rawValue) } ?? .null, as: version)
        case (.referenceCount, .integer(let count)): write(count == 0 ? .null : .integer(1), as: version)
        case (.type, .type(let name)): write(.simple(name ?? "none"), as: version)
        case (.page(let isEmpty), .page(let next, let keys)):
            writeStaticString("*2\r\n")
            write(.text(String(next)), as: version)
            writeNumber("*", isEmpty ? 0 : Int64(keys.count))
            if !isEmpty { for key in keys { writeBulk(key) } }
        case (.memory(let keyByteCount), .integers(let sizes)):
            // A row has about as much besides.
            write((sizes.first ?? nil).map { .integer($0 &+ Int64(keyByteCount + 64)) } ?? .null, as: version)
        case (.libraries(let listing), .values(let libraries)):
            write(listing.reply(libraries.compactMap { $0.flatMap { try? FunctionLibrary(bytes: $0) } }), as: version)
        case (.geo(let form), .values(let scores)): write(Reply(form, scores), as: version)
        case (.transaction, .transaction(nil)): writeNullArray(as: version)
        case (.collection(let form), _) where write(outcome, in: form, as: version): break
        default:
            // The command was carried out. Its outcome may come from another node, so a wrong kind fails only this command, and not the
            // process.
            writeError("INDETERMINATE the outcome is not of the command's kind")
        }
    }
}

extension ByteBuffer {
    mutating func write(_ replies: [TransactionReply], _ outcomes: [Outcome], as version: ProtocolVersion) {
        writeNumber("*", Int64(replies.count))
        var outcomes = outcomes[...]
        for reply in replies {
            switch reply {
            case .known(let reply): write(reply, as: version)
            case .outcome(let form): write(.outcome(outcomes.popFirst() ?? .done), in: form, as: version)
            }
        }
    }
}

extension Int64 {
    fileprivate var inSeconds: Int64 { self < 0 ? self : self / 1000 + (self % 1000 >= 500 ? 1 : 0) }
}

extension Reply {
    /// `numbers` is the outcome of a query for matches: the length of the whole, and four positions for each match.
    fileprivate static func matches(_ numbers: [Int64], withLengths: Bool) -> Reply {
        let matches = stride(from: 1, to: numbers.count, by: 4).map { place -> Reply in
            let positions = numbers[place..<place + 4].map { Reply.integer($0) }
            let length = Reply.integer(numbers[place + 1] &- numbers[place] &+ 1)
            return .array([.array(Array(positions[..<2])), .array(Array(positions[2...]))] + (withLengths ? [length] : []))
        }
        return .map([.text("matches"), .array(matches), .text("len"), .integer(numbers[0])])
    }
}

extension ServiceReply {
    /// Its approximate size in memory.
    var byteCount: Int {
        guard case .outcome(let outcome) = self else { return 128 }
        switch outcome {
        case .value(let value), .set(_, let value): return (value?.count ?? 0) + 16
        case .values(let values): return values.reduce(16) { $0 + ($1?.count ?? 0) + 16 }
        case .integers(let numbers): return 16 + 16 * numbers.count
        case .page(_, let keys): return keys.reduce(16) { $0 + $1.count + 16 }
        case .transaction(let outcomes): return outcomes?.reduce(16) { $0 + ServiceReply.outcome($1).byteCount } ?? 16
        case .items(let outcomes): return outcomes.reduce(16) { $0 + ServiceReply.outcome($1).byteCount }
        case .done, .integer, .type, .failed: return 16
        }
    }
}

extension ServiceFailure {
    var errorText: String { "\(parts.code) \(parts.text)" }

    fileprivate var parts: (code: StaticString, text: String) {
        switch self {
        case .noShard(let text): ("NOSHARD", text)
        case .crossShard(let text): ("CROSSSHARD", text)
        case .unavailable(let text): ("UNAVAILABLE", text)
        case .indeterminate(let text): ("INDETERMINATE", text)
        case .busy(let text): ("BUSY", text)
        case .diskFull(let text): ("DISKFULL", text)
        case .tooLarge(let text): ("ERR", text)
        case .stale(let text): ("STALE", text)
        }
    }
}

extension CommandFailure {
    var errorText: String {
        switch self {
        case .notAnInteger: "ERR value is not an integer or out of range"
        case .overflow: "ERR increment or decrement would overflow"
        case .notADecimal: "ERR value is not a valid float"
        case .notFinite: "ERR increment would produce NaN or Infinity"
        case .noSuchKey: "ERR no such key"
        case .keysElsewhere: "TRYAGAIN the keys are moving to another shard: nothing happened"
        case .transferOutdated: "ERR the keys have begun to move anew: nothing happened"
        case .shardNotEmpty: "ERR keys can only move to a shard that has none: nothing happened"
        case .expiryPending: "UNAVAILABLE a key has just expired: nothing happened"
        case .answersTooLarge:
            "ERR the answer takes more than \(StateMachine.answerBytesMax >> 20) MiB, or \(Transaction.outcomeBytesMax >> 20) MiB in a transaction, or more than one node sends another: nothing happened, ask for less"
        case .wrongKind: "WRONGTYPE Operation against a key holding the wrong kind of value"
        case .fieldNotAnInteger: "ERR hash value is not an integer"
        case .fieldNotADecimal: "ERR hash value is not a float"
        case .scoreNotANumber: "ERR resulting score is not a number (NaN)"
        case .scoresNotNumbers: "ERR One or more scores can't be converted into double"
        case .indexOutOfRange: "ERR index out of range"
        case .noGroup: "NOGROUP No such key or consumer group"
        case .groupExists: "BUSYGROUP Consumer Group name already exists"
        case .streamIDTooSmall: "ERR The ID specified in XADD is equal or smaller than the target stream top item"
        case .streamBehindLast: "ERR The ID specified in XSETID is smaller than the target stream top item"
        case .streamBehindRemoved: "ERR The ID specified in XSETID is smaller than current max_deleted_entry_id"
        case .streamCountTooSmall: "ERR The entries_added specified in XSETID is smaller than the target stream length"
        case .streamFull: "ERR The stream has exhausted the last possible ID, unable to add more items"
        case .streamMissing:
            "ERR The XGROUP subcommand requires the key to exist. Note that for CREATE you may want to use the MKSTREAM option to create an empty stream automatically."
        case .noLibrary: "ERR Library not found"
        case .libraryExists: "ERR Library already exists"
        case .functionExists: "ERR Function already exists"
        case .comparisonTooLarge: "ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len"
        case .valueTooLarge: "ERR string exceeds maximum allowed size (value-bytes)"
        // An earlier attempt may have been applied, so it could be wrong to report a definite failure.
        case .noSession: "INDETERMINATE the node's session with the shard has expired"
        case .alreadyAnswered: "INDETERMINATE the command has been answered before"
        case .sessionFull: "BUSY the node's session with the shard holds as many unanswered results as it may"
        case .outOfOrder: "UNAVAILABLE the command came before one that was handed over earlier: nothing happened"
        }
    }
}
