import DecreeRESP
import DecreeRows

/// Returns the elements from one index to another.
struct ListRange: ReadOperation {
    var key: Key = []
    var first: Int64 = 0
    var last: Int64 = -1

    static let commands: [DataCommand] = .single(
        "lrange", arity: 4, [.readonly], keys: .reads, .list, since: "1.0.0", complexity: "O(N)",
        "Returns the elements from one index to another."
    ) { .read(ListRange(key: try $0.key(1), first: try $0.integer(2), last: try $0.integer(3)), .values) }

    var code: OperationCode { .collection(77) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.number(&first)
        coder.number(&last)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let list = try rows.collection(of: key, .list), let indexes = list.indexes(first, last),
            let start = try rows.listElement(atIndex: indexes.lowerBound, of: list)
        else { return .values([]) }
        try rows.checkReadFitsLimit(elementCount: UInt64(indexes.count))
        var answer = BoundedAnswer(expecting: indexes.count)
        let range = ElementRange(from: start.subkey, to: ListPositions.all.upper)
        try rows.forEachElement(in: range, of: list, expected: min(indexes.count, 128)) { element in
            answer.append(element.value)
            return answer.count < indexes.count && !answer.isTooLong
        }
        return answer.outcome
    }
}

struct ListGet: ReadOperation {
    var key: Key = []
    var index: Int64 = 0

    static let commands: [DataCommand] = .single(
        "lindex", arity: 3, [.readonly], keys: .reads, .list, since: "1.0.0", "Returns the element at an index."
    ) { .read(ListGet(key: try $0.key(1), index: try $0.integer(2)), .value) }

    var code: OperationCode { .collection(78) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.number(&index)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let list = try rows.collection(of: key, .list) else { return .value(nil) }
        return .value(try rows.listElement(atIndex: index, of: list)?.value)
    }
}

/// Returns the indexes of elements that equal a value.
struct ListFind: ReadOperation {
    var key: Key = []
    var element: Bytes = []
    /// Which match to start from, counting from 1. A negative rank searches from the end.
    var rank: Int64 = 1
    /// How many matches to return. 0 means all, and -1 means one, for a request without `COUNT`.
    var count: Int64 = -1
    /// How many elements are compared. 0 compares all.
    var comparisonsMax: Int64 = 0

    static let commands: [DataCommand] = .single(
        "lpos", arity: -3, [.readonly], keys: .reads, .list, since: "6.0.6", complexity: "O(N)",
        "Returns the indexes of elements that equal a value."
    ) { try parse($0) }

    /// `LPOS key element [RANK rank] [COUNT count] [MAXLEN length]`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> ParsedCommand {
        var find = ListFind()
        var options = request.options(from: 3)
        while let word = options.word() {
            let number = try options.integer()
            switch word {
            case "RANK" where number == .min:
                throw RequestError("ERR value is out of range, value must between \(-Int64.max) and \(Int64.max)")
            case "RANK" where number == 0: throw rankIsZeroError
            case "COUNT" where number < 0: throw RequestError("ERR COUNT can't be negative")
            case "MAXLEN" where number < 0: throw RequestError("ERR MAXLEN can't be negative")
            case "RANK": find.rank = number
            case "COUNT": find.count = number
            case "MAXLEN": find.comparisonsMax = number
            default: throw .syntax
            }
        }
        (find.key, find.element) = (try request.key(1), try request.value(2))
        return .read(find, find.count < 0 ? .firstInteger : .integers)
    }

    private static let rankIsZeroError = RequestError(
        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list"
    )

    var code: OperationCode { .collection(79) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.number(&rank)
        coder.number(&count)
        coder.number(&comparisonsMax)
        coder.string(&element)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let list = try rows.collection(of: key, .list) else { return .integers([]) }
        var skipped = max(rank.magnitude, 1) - 1
        var compared: Int64 = 0
        var found: [Int64?] = []
        try rows.forEachListElement(from: rank < 0 ? .right : .left, of: list) {
            let index = rank < 0 ? Int64(clamping: list.count) - 1 - compared : compared
            if $0.value == element { if skipped == 0 { found.append(index) } else { skipped -= 1 } }
            compared += 1
            return (comparisonsMax == 0 || compared < comparisonsMax) && (count == 0 || found.count < max(count, 1))
        }
        return .integers(found)
    }
}
