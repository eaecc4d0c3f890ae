import DecreeRESP
package import DecreeRows

/// Counts the keys that exist. A key named twice counts twice.
package struct CountExisting: ReadOperation, SplitsByShard {
    package var keys: [Key]

    package init(keys: [Key] = []) { self.keys = keys }

    package static let commands: [DataCommand] = [
        command("exists", since: "1.0.0", "Counts which of the keys exist."),
        command("touch", since: "3.2.1", "Counts which of the keys exist; reads touch nothing."),
        DataCommand(
            "object|refcount", arity: 3, [.readonly], keys: .inspectsAfterSubcommand, .generic, tips: [.anyOutput], since: "2.2.3",
            "Returns 1 if the key exists."
        ) { .read(CountExisting(keys: [try $0.key(2)]), .integer { $0 == 0 ? .null : .integer(1) }) },
    ]

    private static func command(_ name: String, since: String, _ summary: String) -> DataCommand {
        DataCommand(
            name, arity: -2, .fastRead, keys: .all(.readOnly), .generic, tips: [.askSeveralShards, .sum], since: since, complexity: "O(N)",
            summary
        ) { .read(CountExisting(keys: try $0.keys(from: 1)), .integer) }
    }

    package static var answersPerKey: Bool { false }
    package var code: OperationCode { .kind(3, level: 1) }
    package var hasShortAnswer: Bool { true }

    package mutating func operands(_ coder: inout OperandCoder) { coder.keys(&keys, .read) }

    package func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        .integer(Int64(try keys.count { try rows.state(of: $0) != nil }))
    }
}

struct GetType: ReadOperation {
    var key: Key = []

    static let commands: [DataCommand] = .single(
        "type", arity: 2, .fastRead, keys: .inspectsKey, .generic, since: "1.0.0", "Returns the type of a key's value."
    ) { .read(GetType(key: try $0.key(1)), ReplyForm { if case .type(let name) = $0 { .simple(name ?? "none") } else { nil } }) }

    var code: OperationCode { .kind(5, level: 1) }

    mutating func operands(_ coder: inout OperandCoder) { coder.key(&key, .read) }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        .type(try rows.state(of: key).map { KeyKind($0.kind).name })
    }
}

/// `OBJECT ENCODING`. Returns the encoding that Redis would choose for a collection, or enough of a string's bytes to decide its encoding.
struct GetEncoding: ReadOperation {
    /// The size limits up to which Redis keeps a collection as a listpack.
    struct ListpackLimits: Equatable {
        var entriesMax: Int64 = 0
        var valueBytesMax: Int64 = 0

        mutating func operands(_ coder: inout OperandCoder) {
            coder.number(&entriesMax)
            coder.number(&valueBytesMax)
        }
    }

    private static let embstrBytesMax: Int64 = 44

    var key: Key = []
    /// How many bytes of a string are needed to decide its encoding.
    var prefixLength: Int64 = embstrBytesMax + 1
    var hash = ListpackLimits()
    var intsetEntriesMax: Int64 = 0
    var set = ListpackLimits()
    var sortedSet = ListpackLimits()
    /// The largest list that is a listpack, in elements. A negative value is a size instead: -1 means 4 KiB, -2 means 8 KiB, and so on.
    var listSizeMax: Int64 = 0

    static let commands: [DataCommand] = .single(
        "object|encoding", arity: 3, [.readonly], keys: .inspectsAfterSubcommand, .generic, tips: [.anyOutput], since: "2.2.3",
        "Returns the encoding that Redis would choose for the value of a key."
    ) {
        let bounds = $0.encodings.values
        func listpack(_ index: Int) -> ListpackLimits { ListpackLimits(entriesMax: bounds[index], valueBytesMax: bounds[index + 1]) }
        let read = GetEncoding(
            key: try $0.key(2), hash: listpack(0), intsetEntriesMax: bounds[2], set: listpack(3), sortedSet: listpack(5),
            listSizeMax: bounds[7])
        return .read(read, replyForm)
    }

    private static let replyForm = ReplyForm {
        switch $0 {
        case .type(let name?): .text(name)
        case .value(nil): .null
        case .value(let prefix?): .text(prefix.asInteger != nil ? "int" : prefix.count <= embstrBytesMax ? "embstr" : "raw")
        default: nil
        }
    }

    var code: OperationCode { .collection(7) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.number(&prefixLength)
        hash.operands(&coder)
        coder.number(&intsetEntriesMax)
        set.operands(&coder)
        sortedSet.operands(&coder)
        coder.number(&listSizeMax)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        switch try rows.content(of: key, rows.state(of: key)) {
        case nil: .value(nil)
        case .string(let value): .value(value.bytes(in: 0..<min(Int(clamping: max(prefixLength, 0)), value.count)))
        case .collection(let collection): .type(try encoding(of: collection, in: rows))
        }
    }

    /// Returns the name of the encoding that Redis would use. It reads the elements only if there are few enough for a compact encoding.
    private func encoding(of collection: Collection, in rows: some ReadableRows) throws -> String {
        let count = Int64(clamping: collection.count)
        var longest = 0
        var byteCount = 0
        var areIntegers = true
        if collection.kind != .stream, count <= max(hash.entriesMax, intsetEntriesMax, set.entriesMax, sortedSet.entriesMax, 8192) {
            try rows.forEachElement(in: ElementRange(under: [1]), of: collection) { element in
                let member = collection.kind == .list ? element.value : MemberSubkey.member(element.subkey)
                longest = max(longest, member.count, collection.kind == .hash ? element.value.count : 0)
                byteCount += member.count + 2
                areIntegers = areIntegers && member.asInteger != nil
                return true
            }
        }
        func fits(_ listpack: ListpackLimits) -> Bool { count <= listpack.entriesMax && longest <= listpack.valueBytesMax }
        switch collection.kind {
        case .hash: return fits(hash) ? "listpack" : "hashtable"
        case .set: return areIntegers && count <= intsetEntriesMax ? "intset" : fits(set) ? "listpack" : "hashtable"
        case .sortedSet: return fits(sortedSet) ? "listpack" : "skiplist"
        case .list:
            let isShort = listSizeMax < 0 ? byteCount <= 2048 << min(listSizeMax.magnitude, 5) : count <= max(listSizeMax, 1)
            return isShort ? "listpack" : "quicklist"
        case .stream: return "stream"
        }
    }
}

/// Estimates the bytes of a key's value; for a large collection, from its first elements. Nil if the key does not exist.
struct EstimateSize: ReadOperation {
    var key: Key = []

    static let commands: [DataCommand] = .single(
        "memory|usage", arity: -3, [.readonly], keys: .inspectsAfterSubcommand, .server, since: "4.0.0",
        "Estimates the bytes that a key and its value take."
    ) {
        guard $0.count == 3 || $0.count == 5 && $0.isWord(3, "SAMPLES") else { throw RequestError.syntax }
        if $0.count == 5 { _ = try $0.integer(4) }
        let key = try $0.key(2)
        // A row takes about 64 bytes besides its key and value.
        let overhead = Int64(key.count + 64)
        return .read(EstimateSize(key: key), .integers { .number(($0.first ?? nil).map { $0 &+ overhead }) })
    }

    var code: OperationCode { .collection(8) }

    mutating func operands(_ coder: inout OperandCoder) { coder.key(&key, .read) }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let state = try rows.state(of: key) else { return .integers([nil]) }
        guard state.kind != nil, let collection = try rows.collection(of: key) else {
            return .integers([Int64(try rows.length(of: key) ?? 0)])
        }
        let sample = try rows.elements(in: ElementRange(under: [1]), of: collection, limit: 64)
        let sampleBytes = sample.reduce(0) { $0 + $1.subkey.count + $1.value.count + 24 }
        let elementBytes = Int64(clamping: collection.count) &* Int64(sampleBytes) / Int64(max(sample.count, 1))
        return .integers([elementBytes &+ Int64(collection.bytes.count)])
    }
}

extension KeyPositions {
    fileprivate static let inspectsAfterSubcommand: KeyPositions = .run(2, 2, [.readOnly])
}
