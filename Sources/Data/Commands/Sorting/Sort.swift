import DecreeRESP
import DecreeRows

/// Returns the elements of a list, a set or a sorted set, sorted as `SORT` asks.
struct Sort: ReadOperation {
    var key: Key = []
    var isDescending: Bool = false
    var isAlphabetic: Bool = false
    var offset: Int64 = 0
    /// The count of `LIMIT`. Negative means all elements.
    var count: Int64 = -1
    var skipsSorting: Bool = false
    /// Whether a set's members are sorted by their bytes even if no order is requested. Redis does this in scripts and for `STORE`.
    var alwaysSortsSets: Bool = false
    /// The `BY` pattern. If it is empty, each element is its own weight.
    var weightPattern: Bytes = []
    var resultPatterns: [Bytes] = []

    private static let categories: [CommandDescription.Category] = [.set, .sortedset, .list, .dangerous]

    static let commands: [DataCommand] = [
        DataCommand(
            "sort", arity: -2, .slowWrite + [.movableKeys], keys: .reads, .generic, categories: categories, since: "1.0.0",
            complexity: "O(N+M*log(M))", "Sorts the elements of a list, a set or a sorted set, and optionally stores them."
        ) { try parse($0, mayStore: true) },
        DataCommand(
            "sort_ro", arity: -2, [.readonly, .movableKeys], keys: .reads, .generic, categories: categories, since: "7.0.0",
            complexity: "O(N+M*log(M))", "Sorts the elements of a list, a set or a sorted set."
        ) { try parse($0, mayStore: false) },
    ]

    /// `SORT key [BY pattern] [LIMIT offset count] [GET pattern …] [ASC | DESC] [ALPHA] [STORE destination]`
    private static func parse(_ request: CommandRequest, mayStore: Bool) throws(RequestError) -> ParsedCommand {
        var sort = Sort()
        var options = request.options(from: 2)
        var destination = Key?.none
        while let word = options.word() {
            switch word {
            case "ASC": sort.isDescending = false
            case "DESC": sort.isDescending = true
            case "ALPHA": sort.isAlphabetic = true
            case "LIMIT" where options.remainingCount >= 2: (sort.offset, sort.count) = (try options.integer(), try options.integer())
            case "BY": sort.weightPattern = try options.bytes()
            case "GET": sort.resultPatterns.append(try options.bytes())
            case "STORE" where mayStore: destination = try options.key()
            default: throw .syntax
            }
        }
        // A pattern without `*` gives all elements the same weight, so they stay unsorted.
        sort.skipsSorting = !sort.weightPattern.isEmpty && !sort.weightPattern.contains(UInt8(ascii: "*"))
        sort.key = try request.key(1)
        sort.alwaysSortsSets = destination != nil
        return destination.map { .write(SortInto(destination: $0, sort: sort), .integer) } ?? .read(sort, .values)
    }

    var code: OperationCode { .collection(4) }
    var hasLinearCost: Bool { false }
    var keyPatterns: [Bytes] { [weightPattern] + resultPatterns }

    var scriptVariant: Sort {
        var sort = self
        sort.alwaysSortsSets = true
        return sort
    }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.flag(&isDescending)
        coder.flag(&isAlphabetic)
        coder.number(&offset)
        coder.number(&count)
        coder.flag(&skipsSorting)
        var lastFlag: Int64? = alwaysSortsSets ? 1 : nil
        coder.trailingNumber(&lastFlag)
        coder.require(lastFlag ?? 1 == 1, "a flag")
        alwaysSortsSets = lastFlag != nil
        coder.string(&weightPattern)
        coder.strings(&resultPatterns)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        switch try result(from: rows, in: context, isBounded: true) {
        case .success(let answer): answer.outcome
        case .failure(let failure): .failed(failure)
        }
    }

    /// Computes the sorted result, with one value per element and `GET` pattern. With `isBounded`, it fails above the answer limit.
    fileprivate func result(
        from rows: some ReadableRows, in context: OperationContext, isBounded: Bool
    ) throws -> Result<BoundedAnswer, CommandFailure> {
        let collection = try rows.collection(of: key)
        var elements = try collection.map { try self.elements(of: $0, in: rows, context) } ?? []
        if let collection, needsSorting(collection.kind) {
            var entries: [SortEntry] = []
            for element in elements {
                guard let entry: SortEntry = try entry(of: element, in: rows, context) else { return .failure(.scoresNotNumbers) }
                entries.append(entry)
            }
            entries.sort { isDescending ? $1.precedes($0) : $0.precedes($1) }
            elements = entries.map(\.element)
        }
        // Release 0.2.0 does not reverse a list that is not sorted.
        if collection?.kind == .list, skipsSorting, isDescending, !context.isBelowLevel3 { elements.reverse() }
        var answer = BoundedAnswer()
        for element in elements[indexesWithinLimit(of: elements.count)] {
            let fits: Bool = try forEachResult(of: element, in: rows, context) { result in
                answer.append(result)
                return resultPatterns.isEmpty || !isBounded || !answer.isTooLong
            }
            guard fits else { return .failure(.answersTooLarge) }
        }
        return .success(answer)
    }

    func needsSorting(_ kind: Collection.Kind) -> Bool { !skipsSorting || alwaysSortsSets && kind == .set }

    /// Returns the element with its weight, or nil if the weight must be a number and is not.
    func entry(of element: Bytes, in rows: some ReadableRows, _ context: OperationContext) throws -> SortEntry? {
        if skipsSorting || isAlphabetic && weightPattern.isEmpty { return SortEntry(element: element) }
        let weight = weightPattern.isEmpty ? element : try value(of: weightPattern, for: element, in: rows, context)
        guard !isAlphabetic, let weight else { return SortEntry(element: element, textWeight: weight ?? []) }
        if weight.isEmpty, context.isAtLeastLevel4 { return SortEntry(element: element) }
        return Double(String(decoding: weight, as: UTF8.self)).flatMap { $0.isNaN ? nil : SortEntry(element: element, numberWeight: $0) }
    }

    /// Returns the indexes that `LIMIT` selects.
    func indexesWithinLimit(of elementCount: Int) -> Range<Int> {
        (0..<elementCount).dropFirst(max(Int(clamping: offset), 0)).prefix(count < 0 ? .max : Int(clamping: count))
    }

    /// Calls `body` with the value of each `GET` pattern, or with the element if there are none. Returns false as soon as `body` does.
    func forEachResult(of element: Bytes, in rows: some ReadableRows, _ context: OperationContext, _ body: (Bytes?) throws -> Bool) throws
        -> Bool
    {
        try resultPatterns.isEmpty ? body(element) : resultPatterns.allSatisfy { try body(value(of: $0, for: element, in: rows, context)) }
    }

    private func elements(of collection: Collection, in rows: some ReadableRows, _ context: OperationContext) throws -> [Bytes] {
        switch collection.kind {
        case .hash, .stream: throw WrongKind()
        case .list: return try rows.allElements(in: ListPositions.all, of: collection).map(\.value)
        case .set:
            let ordered = try needsSorting(.set) ? nil : rows.membersIfSmall(of: collection, in: context)
            return try (ordered ?? rows.allElements(in: MemberSubkey.all, of: collection)).map { MemberSubkey.member($0.subkey) }
        case .sortedSet:
            let range = SortedSetRange(isReversed: skipsSorting && isDescending)
            return try rows.scoredMembers(in: range, of: collection, bytesMax: .max)?.map(\.member) ?? []
        }
    }

    /// Looks up a pattern's value. `#` is the element itself. Otherwise the element replaces the `*`, and `->` precedes a hash field.
    private func value(of pattern: Bytes, for element: Bytes, in rows: some ReadableRows, _ context: OperationContext) throws -> Bytes? {
        if pattern == [UInt8(ascii: "#")] { return element }
        guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else { return nil }
        let rest = pattern[(star + 1)...]
        let arrow = rest.indices.first { $0 + 2 < rest.endIndex && rest[$0] == UInt8(ascii: "-") && rest[$0 + 1] == UInt8(ascii: ">") }
        let name = Bytes(pattern[..<star] + element + rest[..<(arrow ?? rest.endIndex)])
        let database = Database(of: key)
        // Release 0.2.0 did not escape a name in database 0, and its log entries must get the same result.
        let stored = context.isBelowLevel3 && database == .first ? name : database.stored(name)
        do {
            guard let arrow else { return try rows.value(of: stored) }
            return try rows.collection(of: stored, .hash).flatMap { try rows.member(Bytes(rest[(arrow + 2)...]), of: $0)?.value }
        } catch is WrongKind {
            return nil
        }
    }
}

/// Stores the result of a `Sort` as a list. Returns its length.
struct SortInto: WriteOperation {
    var destination: Key = []
    var sort = Sort()

    var code: OperationCode { .collection(5) }
    var keyPatterns: [Bytes] { sort.keyPatterns }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&destination, .write)
        sort.operands(&coder)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        // Release 0.2.0 stores a result of any size, so its log entries must do the same here.
        switch try sort.result(from: rows, in: context, isBounded: !context.isBelowLevel3) {
        case .failure(let failure): return .failed(failure)
        case .success(let result):
            var list = try OpenCollection(replacing: destination, .list, in: &rows)
            for value in result.values { try list.push(value ?? [], at: .right, in: &rows) }
            try list.writeHeader(in: &rows, expiry: .never, slot: context.slot)
            return .integer(Int64(result.values.count))
        }
    }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard progress.phase > 0, let source: Collection = try rows.collection(of: sort.key) else {
            return try applyIfWithinBudget(&progress, to: &rows, in: context)
        }
        return try SortSteps(sort: sort, source: source, destination: destination, context: context).proceed(&progress, on: &rows)
    }

    func events(for key: Key) -> [KeyEvent] { [.list("sortstore")] }

    var redisCommand: CommandText {
        let weights: CommandText = sort.weightPattern.isEmpty ? "" : "BY \(sort.weightPattern)"
        let limit: CommandText = sort.offset == 0 && sort.count == -1 ? "" : "LIMIT \(sort.offset) \(sort.count)"
        let results = sort.resultPatterns.flatMap { [Bytes("GET".utf8), $0] }
        let order: CommandText = "\("DESC", if: sort.isDescending) \("ALPHA", if: sort.isAlphabetic)"
        return "SORT \(key: sort.key) \(weights) \(limit) \(results) \(order) STORE \(key: destination)"
    }
}
