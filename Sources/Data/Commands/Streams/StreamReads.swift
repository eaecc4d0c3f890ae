import DecreeRESP
package import DecreeRows

/// Returns the entries in a range of IDs.
struct StreamRange: ReadOperation {
    var key: Key = []
    var first: StreamID = .zero
    var last: StreamID = .last
    var isReversed: Bool = false
    var count: Int64?

    static let commands: [DataCommand] = [
        command("xrange", isReversed: false, "Returns the entries in a range of IDs."),
        command("xrevrange", isReversed: true, "Returns the entries in a range of IDs, the last one first."),
    ]

    /// `XRANGE key start end [COUNT count]`; `XREVRANGE key end start …`
    private static func command(_ name: String, isReversed: Bool, _ summary: String) -> DataCommand {
        DataCommand(name, arity: -4, [.readonly], keys: .reads, .stream, since: "5.0.0", complexity: "O(N)", summary) {
            guard $0.count == 4 || $0.count == 6 && $0.isWord(4, "COUNT") else { throw RequestError.syntax }
            let count = $0.count == 6 ? max(try $0.integer(5), 0) : nil
            let first = try $0.streamBound(isReversed ? 3 : 2, isLower: true)
            guard let last = try $0.streamBound(isReversed ? 2 : 3, isLower: false), let first else {
                throw RequestError("ERR invalid start or end ID for the interval")
            }
            return .read(StreamRange(key: try $0.key(1), first: first, last: last, isReversed: isReversed, count: count), .nested)
        }
    }

    var code: OperationCode { .collection(93) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.streamID(&first)
        coder.streamID(&last)
        coder.flag(&isReversed)
        coder.optionalCount(&count)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let stream = try rows.collection(of: key, .stream), count != 0 else { return .items([]) }
        let range = StreamSubkey.entries(first, last, isReversed: isReversed)
        return try rows.entries(in: range, of: stream, count: count).map(Outcome.items) ?? .failed(.answersTooLarge)
    }
}

/// Returns the entries after an ID, for each stream that has any.
package struct StreamRead: ReadOperation {
    var keys: [Key] = []
    var count: Int64?
    /// The ID to read after, for each key. `.last` stands for the stream's last ID, and `.lastEntry` asks for its last entry.
    package var ids: [StreamID] = []

    package static let commands: [DataCommand] = .single(
        "xread", arity: -4, [.readonly, .movableKeys, .blocking], keys: .streams, .stream, since: "5.0.0", complexity: "O(N)",
        "Returns the entries after an ID, and optionally blocks until there are some."
    ) {
        let options = try StreamReadOptions($0, isForGroup: false)
        let read = StreamRead(keys: options.read.keys, count: options.read.count, ids: options.read.ids)
        return options.blockingIfRequested(.read(read, .entries(byStream: read.keys)), for: .entries(read.ids))
    }

    package var code: OperationCode { .collection(94) }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.keys(&keys, .read)
        coder.optionalCount(&count)
        coder.streamIDs(&ids)
        coder.require(ids.count == keys.count, "an ID for each stream")
    }

    package func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        var answer: [Outcome] = []
        var budget = context.budget
        for (index, (key, id)) in zip(keys, ids).enumerated() {
            guard let stream = try rows.collection(of: key, .stream) else { continue }
            let isLastEntry = id == .lastEntry
            guard let first = isLastEntry ? .zero : id == .last ? stream.streamState.last.next : id.next else { continue }
            let range = StreamSubkey.entries(first, .last, isReversed: isLastEntry)
            guard let entries = try rows.entries(in: range, of: stream, count: isLastEntry ? 1 : count) else {
                return .failed(.answersTooLarge)
            }
            for entry in entries { try budget.spend(entry.byteCount) }
            if !entries.isEmpty { answer.append(.entries(entries, ofStreamAt: index)) }
        }
        return .items(answer)
    }
}

extension ReadableRows {
    /// Returns up to `count` entries of the range, or nil if the answer would be too large.
    fileprivate func entries(in range: ElementRange, of stream: Collection, count: Int64?) throws -> [Outcome]? {
        var found: [Outcome] = []
        var byteCount = 0
        try forEachElement(in: range, of: stream) {
            found.append($0.streamEntry)
            byteCount += $0.streamEntryByteCount
            return found.count < count ?? .max && byteCount <= Outcome.bytesMax
        }
        return byteCount <= Outcome.bytesMax ? found : nil
    }
}

/// `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key … id …`;
/// `XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key … id …`
struct StreamReadOptions {
    private static let repeatedKeysMax: Int = 16

    /// The parsed operands. `XREAD` uses only the keys, the count and the IDs.
    private(set) var read = GroupRead()
    private var timeoutMilliseconds: Int64?

    init(_ request: CommandRequest, isForGroup: Bool) throws(RequestError) {
        var options = request.options(from: 1)
        var hasGroup = false
        while !options.take("STREAMS", operands: 1) {
            switch request.word(try options.next()) {
            case "COUNT":
                let number = try options.integer()
                read.count = number > 0 ? number : nil
            case "BLOCK":
                let span = try request.integer(try options.next(), from: .min, else: "ERR timeout is not an integer or out of range")
                guard span >= 0 else { throw RequestError("ERR timeout is negative") }
                timeoutMilliseconds = span
            case "GROUP" where isForGroup && options.remainingCount >= 2:
                read.group = try options.value()
                read.consumer = try options.value()
                hasGroup = true
            case "NOACK" where isForGroup: read.skipsAcknowledgement = true
            default: throw .syntax
            }
        }
        guard options.remainingCount.isMultiple(of: 2) else {
            let choice = isForGroup ? "an ID or '>'" : "an ID or '$'"
            throw RequestError("ERR Unbalanced '\(request.name)' list of streams: for each stream key \(choice) must be specified.")
        }
        guard hasGroup == isForGroup else { throw RequestError("ERR Missing GROUP option for XREADGROUP") }
        let firstID = (options.index + request.count) / 2
        let keys = try request.keys(options.index..<firstID)
        // Limit repeated keys. Each repetition gets its own answer, so a short request could otherwise use unbounded memory.
        guard keys.count <= Self.repeatedKeysMax || keys.count - Set(keys).count <= Self.repeatedKeysMax else {
            throw RequestError(limit: "ERR the list of streams repeats keys more than \(Self.repeatedKeysMax) times: name each stream once")
        }
        read.keys = keys
        for index in firstID..<request.count { read.ids.append(try Self.parseID(request.arguments.text(index), isForGroup: isForGroup)) }
    }

    private static func parseID(_ text: String, isForGroup: Bool) throws(RequestError) -> StreamID {
        switch (text, isForGroup) {
        case (">", true), ("$", false): return .last
        case ("+", false): return .lastEntry
        case ("$", true):
            throw RequestError(
                "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages."
            )
        case (">", false):
            throw RequestError("ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
        default: return try StreamID(parsing: text)
        }
    }

    /// Makes the command wait if the request has `BLOCK`.
    func blockingIfRequested(_ command: ParsedCommand, for awaited: Blocking.Awaited) -> ParsedCommand {
        timeoutMilliseconds.map { .blocking(command, Blocking(keys: read.keys, awaited: awaited, timeoutMilliseconds: $0)) } ?? command
    }
}

extension KeyPositions {
    static let streams = KeyPositions(runs: [
        Run(first: 1, last: 0, step: 1, access: [.readOnly, .access], followsStreamsKeyword: true)
    ])
}
