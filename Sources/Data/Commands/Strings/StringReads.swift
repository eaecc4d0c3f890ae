import DecreeRESP
package import DecreeRows

/// Returns the value of each key. A collection counts as absent.
package struct GetStrings: ReadOperation, SplitsByShard {
    package var keys: [Key]

    package init(keys: [Key] = []) { self.keys = keys }

    package static let commands: [DataCommand] = .single(
        "mget", arity: -2, .fastRead, keys: .all(.readOnly, .access), .string, tips: [.askSeveralShards], since: "1.0.0",
        complexity: "O(N)", "Returns the values of one or more keys."
    ) { .read(GetStrings(keys: try $0.keys(from: 1)), .values) }

    package static var answersPerKey: Bool { true }
    package var code: OperationCode { .kind(2, level: 1) }

    package mutating func operands(_ coder: inout OperandCoder) { coder.keys(&keys, .read) }

    package func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        var budget = context.budget
        var reads = CommandReadCache<Key, Bytes>()
        return .values(
            try keys.map { key in
                let value: Bytes?
                do { value = try reads.value(of: key, byteCount: \.count) { try rows.value(of: key) } } catch is WrongKind { return nil }
                try budget.spend(value?.count ?? 0)
                return value
            })
    }
}

struct GetLength: ReadOperation {
    var key: Key = []

    static let commands: [DataCommand] = .single(
        "strlen", arity: 2, .fastRead, keys: .inspectsKey, .string, since: "2.2.0", "Returns the length of a value."
    ) { .read(GetLength(key: try $0.key(1)), .integer) }

    var code: OperationCode { .kind(4, level: 1) }

    mutating func operands(_ coder: inout OperandCoder) { coder.key(&key, .read) }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        .integer(Int64(try rows.length(of: key) ?? 0))
    }
}

/// Returns a substring of a value. The outcome is nil only if the key does not exist.
struct GetRange: ReadOperation {
    var key: Key = []
    var range = ValueRange()

    static let commands: [DataCommand] = [
        command("getrange", since: "2.4.0", "Returns a part of a value."),
        command("substr", since: "1.0.0", "Returns a part of a value. GETRANGE is the newer name."),
    ]

    private static func command(_ name: String, since: String, _ summary: String) -> DataCommand {
        DataCommand(name, arity: 4, [.readonly], keys: .reads, .string, since: since, complexity: "O(N)", summary) {
            .read(GetRange(key: try $0.key(1), range: try ValueRange($0, from: 2)), .valueOrEmpty)
        }
    }

    var code: OperationCode { .kind(9) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        range.operands(&coder)
        coder.require(!range.isInBits, "a part of a value in bits")
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let value = try rows.string(of: key, reading: range.byteCountMax) else { return .value(nil) }
        guard !range.isReversed, let positions = range.positions(byteCount: value.count) else { return .value([]) }
        return .value(value.bytes(in: positions))
    }
}

/// Finds the longest common subsequence of two values.
struct CompareStrings: ReadOperation {
    enum ResultKind: UInt8 {
        case text = 0
        case length = 1
        /// The total length, and then each match's first and last position in both values, from the last match to the first.
        case matches = 2
    }

    var key: Key = []
    var otherKey: Key = []
    var resultKind: ResultKind = .text
    /// Shorter matches are left out.
    var matchLengthMin: Int64 = 0

    static let commands: [DataCommand] = .single(
        "lcs", arity: -3, [.readonly], keys: .run(1, 2, [.readOnly, .access]), .string, since: "7.0.0", complexity: "O(N*M)",
        "Finds the longest common subsequence of two values."
    ) { try parse($0) }

    /// `LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> ParsedCommand {
        var isLength = false
        var isMatches = false
        var withLengths = false
        var matchLengthMin = Int64(0)
        var options = request.options(from: 3)
        while let word = options.word() {
            switch word {
            case "LEN": isLength = true
            case "IDX": isMatches = true
            case "WITHMATCHLEN": withLengths = true
            case "MINMATCHLEN": matchLengthMin = try options.integer()
            default: throw .syntax
            }
        }
        guard !isLength || !isMatches else { throw RequestError("ERR If you want both the length and indexes, please just use IDX.") }
        let key = try request.key(1)
        let otherKey = try request.key(2)
        let resultKind: ResultKind = isMatches ? .matches : isLength ? .length : .text
        let form = isMatches ? matches(withLengths) : isLength ? .integer : .valueOrEmpty
        return .read(
            Self(key: key, otherKey: otherKey, resultKind: resultKind, matchLengthMin: isMatches ? matchLengthMin : 0),
            form.withErrorText(.wrongKind, as: "ERR The specified keys must contain string values"))
    }

    private static func matches(_ withLengths: Bool) -> ReplyForm {
        .integers { answer in
            guard answer.count % 4 == 1 else { return nil }
            let numbers = answer.map { $0 ?? 0 }
            let matches = stride(from: 1, to: numbers.count, by: 4).map { index -> Reply in
                let positions = numbers[index..<index + 4].map { Reply.integer($0) }
                let length = Reply.integer(numbers[index + 1] &- numbers[index] &+ 1)
                return .array([.array(Array(positions[..<2])), .array(Array(positions[2...]))] + (withLengths ? [length] : []))
            }
            return .map([.text("matches"), .array(matches), .text("len"), .integer(numbers[0])])
        }
    }

    var code: OperationCode { .kind(13) }
    var hasLinearCost: Bool { false }
    /// `LCS` may run as a procedure: its cost is the product of the two lengths, but the log's work limit would count only their sum.
    var hasProcedureFallback: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.key(&otherKey, .read)
        coder.rawRepresentable(&resultKind)
        if resultKind == .matches { coder.number(&matchLengthMin) }
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let common = CommonSubsequence(try rows.value(of: key) ?? [], try rows.value(of: otherKey) ?? []) else {
            return .failed(.comparisonTooLarge)
        }
        switch resultKind {
        case .text: return .value(common.text)
        case .length: return .integer(Int64(common.length))
        case .matches:
            let matches = common.matches.filter { $0.left.count >= matchLengthMin }
            let positions = matches.flatMap { [$0.left.lowerBound, $0.left.upperBound, $0.right.lowerBound, $0.right.upperBound] }
            return .integers([Int64(common.length)] + positions.map { Int64($0) })
        }
    }
}

extension ReplyForm {
    fileprivate static let valueOrEmpty: ReplyForm = .value { .bulk($0 ?? []) }
}
