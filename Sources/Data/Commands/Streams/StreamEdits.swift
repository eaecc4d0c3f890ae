import DecreeRESP
import DecreeRows

/// Adds an entry, and returns its ID.
struct StreamAdd: SteppedWrite {
    /// Which part of the new entry's ID the client specified. The raw values are part of the log format.
    enum ExplicitIDPart: Int64 {
        case nothing = 0
        case milliseconds = 1
        case whole = 2
    }

    var key: Key = []
    var onlyIfExists: Bool = false
    var explicitIDPart: ExplicitIDPart = .nothing
    var id: StreamID = .zero
    var trimming = StreamTrimming()
    /// Fields and values, alternating.
    var fields: [Bytes] = []

    static let commands: [DataCommand] = .single(
        "xadd", arity: -5, .fastWrite, keys: .updatesKey, .stream, tips: [.anyOutput], since: "5.0.0", "Adds an entry, and returns its ID."
    ) { .write(try parse($0), .value) }

    /// `XADD key [NOMKSTREAM] [KEEPREF | DELREF | ACKED] [<MAXLEN | MINID> [= | ~] threshold [LIMIT count]] <* | id> field value …`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> StreamAdd {
        var add = StreamAdd()
        var options = request.options(from: 2)
        var policy: StreamReferences.Policy?
        while options.hasMore, !request.isWord(options.index, "*") {
            if options.take("NOMKSTREAM") {
                add.onlyIfExists = true
            } else if let trimming = try StreamTrimming(parsing: &options) {
                add.trimming = trimming
            } else {
                guard policy == nil, let named = options.take(StreamReferences.Policy.keywords) else { break }
                policy = named
                try add.trimming.parseLimit(from: &options)
            }
        }
        add.trimming.setPolicy(policy)
        let fieldCount = options.remainingCount - 1
        guard fieldCount >= 2, fieldCount.isMultiple(of: 2) else { throw .wrongArity("xadd") }
        let text = request.arguments.text(options.index)
        if text.hasSuffix("-*") {
            (add.explicitIDPart, add.id) = (.milliseconds, try StreamID(parsing: text.dropLast(2)))
        } else if text != "*" {
            (add.explicitIDPart, add.id) = (.whole, try StreamID(parsing: text))
            guard add.id > .zero else { throw RequestError("ERR The ID specified in XADD must be greater than 0-0") }
        }
        (add.key, add.fields) = (try request.key(1), try request.values(from: options.index + 1))
        return add
    }

    var code: OperationCode { trimming.policy == .keep ? .collection(90) : .collection(148, level: 4) }
    var isBatchable: Bool { trimming == StreamTrimming() }
    var variants: [StreamAdd] { [StreamAdd(), StreamAdd(trimming: StreamTrimming(policy: .delete))] }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.flag(&onlyIfExists)
        coder.rawRepresentable(&explicitIDPart)
        coder.streamID(&id)
        trimming.operands(&coder)
        coder.strings(&fields)
    }

    /// Runs one step. The first step adds the entry, and every step trims.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        if onlyIfExists, try rows.collection(of: key, .stream) == nil { return .value(nil) }
        var stream = try OpenCollection(key, .stream, in: rows)
        var state = stream.header.streamState
        if progress.phase == 0 {
            guard let id = newID(after: state.last, at: rows.time) else {
                return .failed(state.last == .last ? .streamFull : .streamIDTooSmall)
            }
            try stream.put(StreamFields.bytes(fields), at: StreamSubkey.entry(id), insteadOf: nil, in: &rows)
            state.last = id
            state.entriesAdded += 1
            stream.header.streamState = state
            stream.header.count += 1
            progress.phase = 1
        }
        let isDone = try trimming.trim(&stream, &progress, in: &rows, hasAdded: true)
        try stream.writeHeader(in: &rows, slot: context.slot)
        return isDone ? .value(state.last.text) : nil
    }

    private func newID(after last: StreamID, at time: UInt64) -> StreamID? {
        switch explicitIDPart {
        case .nothing: time > last.milliseconds ? StreamID(time, 0) : last.next
        case .milliseconds where id.milliseconds > last.milliseconds: StreamID(id.milliseconds, 0)
        case .milliseconds: id.milliseconds == last.milliseconds && last.sequence < .max ? last.next : nil
        case .whole: id > last ? id : nil
        }
    }

    func events(for key: Key) -> [KeyEvent] { [.stream("xadd")] }

    var redisCommand: CommandText {
        let given: Bytes =
            switch explicitIDPart {
            case .nothing: Bytes("*".utf8)
            case .milliseconds: Bytes("\(id.milliseconds)-*".utf8)
            case .whole: id.text
            }
        return "XADD \(key: key) \("NOMKSTREAM", if: onlyIfExists) \(trimming.commandWords) \(given) \(fields)"
    }
}

/// Removes entries by their IDs, and returns the number removed.
struct StreamRemove: WriteOperation {
    var key: Key = []
    var ids: [StreamID] = []

    static let commands: [DataCommand] = .single(
        "xdel", arity: -3, .fastRemoval, keys: .deletesFromKey, .stream, since: "5.0.0", complexity: "O(N)", "Removes entries."
    ) { .write(StreamRemove(key: try $0.key(1), ids: try $0.streamIDs(from: 2)), .integer) }

    var code: OperationCode { .collection(91) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.streamIDs(&ids)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var stream = try OpenCollection(existing: key, .stream, in: rows) else { return .integer(0) }
        let oldCount = stream.header.count
        for id in ids { _ = try stream.removeEntry(id, from: &rows) }
        try stream.writeHeader(in: &rows, slot: context.slot)
        return .count(oldCount - stream.header.count)
    }

    func events(for key: Key) -> [KeyEvent] { [.stream("xdel")] }

    var redisCommand: CommandText { "XDEL \(key: key) \(ids.map(\.text))" }
}

/// Sets a stream's last ID, and its counters.
struct StreamSetID: WriteOperation {
    var key: Key = []
    var last: StreamID = .zero
    var entriesAdded: Int64?
    var maxDeletedID: StreamID = .zero

    static let commands: [DataCommand] = .single(
        "xsetid", arity: -3, .fastWrite, keys: .updatesKey, .stream, since: "5.0.0", "Sets the last ID of a stream."
    ) { .write(try parse($0), .ok) }

    /// `XSETID key id [ENTRIESADDED count] [MAXDELETEDID id]`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> StreamSetID {
        var change = StreamSetID()
        var options = request.options(from: 3)
        while let word = options.word() {
            switch word {
            case "ENTRIESADDED": change.entriesAdded = try options.integer(from: 0, else: "ERR entries_added must be positive")
            case "MAXDELETEDID": change.maxDeletedID = try request.streamID(try options.next())
            default: throw .syntax
            }
        }
        change.last = try request.streamID(2)
        guard change.maxDeletedID <= change.last else {
            throw RequestError("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
        }
        change.key = try request.key(1)
        return change
    }

    var code: OperationCode { .collection(95) }
    var name: String { "stream set id" }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.streamID(&last)
        coder.optionalCount(&entriesAdded)
        coder.streamID(&maxDeletedID)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var stream = try OpenCollection(existing: key, .stream, in: rows) else { return .failed(.noSuchKey) }
        var state = stream.header.streamState
        if let newest = try rows.lastEntry(of: stream.header), last < newest.streamID { return .failed(.streamBehindLast) }
        guard last >= state.maxDeletedID else { return .failed(.streamBehindRemoved) }
        if let entriesAdded {
            guard entriesAdded >= stream.header.count else { return .failed(.streamCountTooSmall) }
            state.entriesAdded = UInt64(entriesAdded)
        }
        state.last = last
        state.maxDeletedID = max(state.maxDeletedID, maxDeletedID)
        stream.header.streamState = state
        stream.markChanged()
        try stream.writeHeader(in: &rows, slot: context.slot)
        return .done
    }

    func events(for key: Key) -> [KeyEvent] { [.stream("xsetid")] }

    var redisCommand: CommandText {
        "XSETID \(key: key) \(last.text) \(option: "ENTRIESADDED", entriesAdded) \("MAXDELETEDID \(maxDeletedID.text)", if: maxDeletedID != .zero)"
    }
}

extension StreamRemove: SlicedWrite {
    var items: [StreamID] {
        get { ids }
        set { ids = newValue }
    }
    var workPerItem: Int { Work.lookUp + Work.write }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context)
    }
}
