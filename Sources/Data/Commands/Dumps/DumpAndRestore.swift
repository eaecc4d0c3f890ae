import DecreeRDB
import DecreeRESP
package import DecreeRows

/// Returns a string, or a collection's type and its `FlatCollection`. The client's node builds the `DUMP` payload from that.
struct Dump: ReadOperation {
    var key: Key = []

    static let commands: [DataCommand] = .single(
        "dump", arity: 2, [.readonly], keys: .reads, .generic, tips: [.anyOutput], since: "2.6.0", complexity: "O(N)",
        "Returns the value of a key in a form that RESTORE takes, here and in Redis."
    ) { .read(Dump(key: try $0.key(1)), payloadForm) }

    private static let payloadForm = ReplyForm { outcome in
        if case .value(let value) = outcome { return .string(value.map { DumpPayload.bytes(of: .string($0)) }) }
        guard case .items(let parts) = outcome else { return nil }
        guard case .integer(let number)? = parts.first, let kind = Collection.Kind(rawValue: UInt8(clamping: number)) else { return .null }
        return .string(FlatCollection(kind, parts: parts.dropFirst())?.value.map(DumpPayload.bytes))
    }

    var code: OperationCode { .collection(110) }

    mutating func operands(_ coder: inout OperandCoder) { coder.key(&key, .read) }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        switch try rows.content(of: key, rows.state(of: key)) {
        case nil: return .value(nil)
        case .string(let value)?: return .value(value.bytes)
        case .collection(let collection)?:
            guard let flat = try readFlatCollection(collection, rows, context) else { return .failed(.answersTooLarge) }
            return .items([.integer(Int64(flat.kind.rawValue))] + flat.parts)
        }
    }

    /// Reads a whole collection. Returns nil if it is too large for an answer.
    private func readFlatCollection(_ collection: Collection, _ rows: some ReadableRows, _ context: OperationContext) throws
        -> FlatCollection<
            [Bytes]
        >?
    {
        let read: any ReadOperation
        switch collection.kind {
        case .stream: return try rows.wholeStream(collection, context.rules).map(FlatCollection.init)
        case .sortedSet:
            let members = try rows.scoredMembers(of: collection)?.map { RDBValue.Member(name: $0.member, score: $0.score) }
            return members.map(FlatCollection.init)
        case .hash: read = HashAll(key: key)
        case .set: read = SetAll(key: key)
        case .list: read = ListRange(key: key)
        }
        guard case .values(let values) = try read.answer(from: rows, in: context) else { return nil }
        var flat = FlatCollection(kind: collection.kind, strings: values.map { $0 ?? [] })
        if collection.kind == .hash, !collection.details.isEmpty {
            flat.numbers = try stride(from: 0, to: values.count, by: 2).map {
                Int64(clamping: try rows.expiry(ofFieldAt: MemberSubkey.of(flat.strings[$0]), of: collection) ?? 0)
            }
        }
        return flat
    }
}

/// Creates a key with a whole collection. `RESTORE` of a string is a `SetString`.
package struct Restore: WriteOperation {
    var key: Key = []
    var timeToLive: TimeToLive = .unlimited
    var replaces: Bool = false
    var collection = FlatCollection<PackedStrings>(strings: PackedStrings())

    package static let commands: [DataCommand] = .single(
        "restore", arity: -4, .slowWrite, keys: .one(.overwrite, .update), .generic, categories: [.keyspace, .dangerous], since: "2.6.0",
        complexity: "O(N)", "Creates a key from a DUMP payload of Decree or Redis."
    ) { request in
        do { return .write(try parse(request), .applied(.ok, else: keyExistsError)) } catch let refusal as InvalidPayload {
            // Redis checks whether the key exists before it validates the payload.
            return .read(CountExisting(keys: [try request.key(1)]), .integer { $0 > 0 ? keyExistsError : .error(refusal.text) })
        }
    }

    private static let keyExistsError: Reply = .error("BUSYKEY Target key name already exists.")

    private struct InvalidPayload: Error { let text: String }

    /// `RESTORE key milliseconds payload [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]`
    private static func parse(_ request: CommandRequest) throws -> any WriteOperation {
        var replaces = false
        var unit = TimeUnit.milliseconds
        var options = request.options(from: 4)
        while let word = options.word() {
            switch word {
            case "REPLACE": replaces = true
            case "ABSTTL": unit = .unixMilliseconds
            // Nothing is evicted here, so these two have no effect.
            case "IDLETIME", "FREQ": _ = try options.integer(from: 0, else: RequestError.syntax.text)
            default: throw RequestError.syntax
            }
        }
        let key = try request.key(1)
        let given = try request.timeToLive(2, unit)
        let number = try request.integer(2)
        guard number >= 0 else { throw RequestError("ERR Invalid TTL value, must be >= 0") }
        let timeToLive = number == 0 ? nil : given
        let collection: FlatCollection<[Bytes]>
        let value: RDBValue
        do { value = try DumpPayload.value(in: request.bytes(3), bytesMax: request.parser.restoredBytesMax) } catch {
            let refusal = RequestError(thrown: error)
            guard !replaces, !refusal.exceedsLimit else { throw refusal }
            throw InvalidPayload(text: refusal.text)
        }
        switch value {
        case .string(let value):
            try request.parser.checkValue(byteCount: value.count)
            return SetString(key: key, value: value, condition: replaces ? .always : .ifAbsent, timeToLive: timeToLive)
        case .hash(let fields): collection = FlatCollection(fields)
        case .set(let members): collection = FlatCollection(kind: .set, strings: members)
        case .sortedSet(let members): collection = FlatCollection(members)
        case .list(let elements): collection = FlatCollection(kind: .list, strings: elements)
        case .stream(let stream): collection = FlatCollection(stream)
        }
        for string in collection.strings { try request.parser.checkValue(byteCount: string.count) }
        return Restore(key: key, timeToLive: timeToLive ?? .unlimited, replaces: replaces, collection: collection.packed)
    }

    package var code: OperationCode { .collection(111, packsStrings: true) }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.timeToLive(&timeToLive)
        coder.flag(&replaces)
        coder.rawRepresentable(&collection.kind)
        coder.strings(&collection.strings)
        coder.numbers(&collection.numbers)
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard try replaces || rows.state(of: key) == nil else { return .set(isApplied: false, previous: nil) }
        guard let value = collection.value, value.isValid else { return .failed(.wrongKind) }
        _ = try rows.remove(key)
        if let expiry = timeToLive.expiry(at: rows.time) {
            try store(value, in: &rows, context)
            if expiry != .never, let stored = try rows.collection(of: key) { try rows.put(key, stored, expiry: expiry, slot: context.slot) }
        }
        return .set(isApplied: true, previous: nil)
    }

    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard let expiry = timeToLive.expiry(at: rows.time) else { return try apply(to: &rows, in: context) }
        if progress.phase == 0 {
            guard collection.strings.count + collection.numbers.count > progress.affordableCount(2 * Work.write),
                try replaces || rows.state(of: key) == nil, collection.isValid
            else { return try apply(to: &rows, in: context) }
            progress.phase = 1
        }
        let isDone = try RestoreSteps(collection: collection, key: key, expiry: expiry, context: context).proceed(&progress, on: &rows)
        return isDone ? .set(isApplied: true, previous: nil) : nil
    }

    private func store(_ value: RDBValue, in rows: inout some Rows, _ context: OperationContext) throws {
        switch value {
        case .string(let string): try rows.put(key, string, slot: context.slot)
        case .set(let members): _ = try SetAdd(key: key, members: members).apply(to: &rows, in: context)
        case .sortedSet(let members):
            let members = members.map { ScoredMember(member: $0.name, score: $0.score) }
            _ = try SortedSetAdd(key: key, members: members).apply(to: &rows, in: context)
        case .list(let elements): _ = try ListPush(key: key, end: .right, elements: elements).apply(to: &rows, in: context)
        case .stream(let stream): try rows.storeStream(stream, at: key, slot: context.slot)
        case .hash(let fields):
            _ = try HashSet(key: key, fieldsAndValues: Array(collection.strings)).apply(to: &rows, in: context)
            guard var hash = try OpenCollection(existing: key, .hash, in: rows) else { return }
            for field in fields {
                guard let time = field.expiresAt, time > 0 else { continue }
                try hash.setExpiry(UInt64(time), ofFieldAt: MemberSubkey.of(field.name), in: &rows)
            }
            try hash.writeHeader(in: &rows, slot: context.slot)
        }
    }

    package func events(for key: Key) -> [KeyEvent] { [.generic("restore")] }

    package var redisCommand: CommandText {
        // Don't build a payload that would only be truncated.
        guard collection.strings.byteCount <= CommandText.bytesMax, collection.isValid, let value = collection.value else {
            return .unavailable
        }
        let rest: CommandText = "\(DumpPayload.bytes(of: value)) \("REPLACE", if: replaces)"
        switch timeToLive {
        case .unlimited, .unchanged: return "RESTORE \(key: key) 0 \(rest)"
        case .milliseconds(let span): return "RESTORE \(key: key) \(span) \(rest)"
        case .until(let instant): return "RESTORE \(key: key) \(instant) \(rest) ABSTTL"
        }
    }
}
