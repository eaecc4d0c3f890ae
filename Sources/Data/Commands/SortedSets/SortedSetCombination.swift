import DecreeRESP
import DecreeRows

/// The union, intersection or difference of sorted sets and sets.
struct SortedSetCombination: Equatable, Sendable {
    /// How the scores of one member are combined. The raw values are part of the log format.
    enum Aggregate: Int64 {
        case sum = 0
        case minimum = 1
        case maximum = 2

        fileprivate static let words: KeyValuePairs<StaticString, Aggregate> = ["SUM": .sum, "MIN": .minimum, "MAX": .maximum]

        fileprivate func combine(_ one: Double, _ other: Double) -> Double {
            switch self {
            case .sum: (one + other).isNaN ? 0 : one + other
            case .minimum: min(one, other)
            case .maximum: max(one, other)
            }
        }
    }

    var keys: [Key] = []
    var operation: SetOperation = .union
    var aggregate: Aggregate = .sum
    /// `countsOnly` and `countLimit` apply only to `ZINTERCARD`, but are always encoded. A limit of 0 means no limit.
    var countsOnly: Bool = false
    var countLimit: Int64 = 0
    /// The weight of each key. Empty if the request gave no `WEIGHTS`.
    var weights: [Score] = []

    mutating func operands(_ coder: inout OperandCoder) {
        coder.keys(&keys, .read)
        coder.rawRepresentable(&operation)
        coder.rawRepresentable(&aggregate)
        coder.flag(&countsOnly)
        coder.number(&countLimit)
        coder.list(&weights, Score(1)) { $0.score(&$1) }
        coder.require(weights.isEmpty || weights.count == keys.count, "the weights")
    }

    /// The sets in the order in which their scores are combined.
    fileprivate struct Sources {
        let collections: [Collection?]
        let weights: [Double]
        let isAtLeastLevel4: Bool
    }

    fileprivate func sources(in rows: some ReadableRows, _ context: OperationContext) throws -> Sources {
        let collections: [Collection?] = try keys.map { key in
            guard let source = try rows.collection(of: key) else { return nil }
            guard source.kind == .sortedSet || source.kind == .set else { throw WrongKind() }
            return source
        }
        let sizes = collections.map { $0?.count ?? 0 }
        var order = Array(keys.indices)
        // Combine the sets from smallest to largest, as Redis does. The order affects how a sum is rounded.
        if context.isAtLeastLevel4, operation != .difference { order.sort { (sizes[$0], $0) < (sizes[$1], $1) } }
        return Sources(
            collections: order.map { collections[$0] }, weights: order.map { weights.isEmpty ? 1 : weights[$0].number },
            isAtLeastLevel4: context.isAtLeastLevel4)
    }

    func scores(in rows: some ReadableRows, _ context: OperationContext) throws -> [Bytes: Double] {
        let sources = try sources(in: rows, context)
        var scores: [Bytes: Double] = [:]
        for (index, source) in operation.sourcesToScan(of: sources.collections) {
            try rows.forEachElement(in: MemberSubkey.all, of: source) { element in
                let member = MemberSubkey.member(element.subkey)
                scores[member] = try score(of: element, at: index, after: scores[member], sources, in: rows)
                return true
            }
        }
        return scores
    }

    /// Returns the combined score of `member`, which comes from the source at `index`, or nil if it is not in the result. `earlier` is its
    /// combined score from the sources scanned so far.
    fileprivate func score(
        of member: Element, at index: Int, after earlier: Double?, _ sources: Sources, in rows: some ReadableRows
    ) throws -> Double? {
        func adding(_ value: Bytes, _ index: Int, to earlier: Double?) -> Double {
            // A member of a set has the score 1.
            let product =
                (sources.collections[index]?.kind == .set ? 1 : Score(bytes: value).number) * sources.weights[index]
            // In an intersection, Redis treats 0 * infinity as 0 only in the first source. In a later source, it makes `SUM` 0, and `MIN`
            // and `MAX` ignore it.
            if product.isNaN, let earlier, operation == .intersection, sources.isAtLeastLevel4 { return aggregate == .sum ? 0 : earlier }
            let score = product.isNaN ? 0 : product
            // If the scores are 0 and -0, which compare equal, Redis keeps the earlier one.
            if let earlier, earlier == score, aggregate == .maximum, sources.isAtLeastLevel4 { return earlier }
            return earlier.map { aggregate.combine($0, score) } ?? score
        }
        guard operation == .intersection else {
            return try operation.includes(member.subkey, of: sources.collections, at: index, in: rows)
                ? adding(member.value, index, to: earlier) : nil
        }
        var score: Double?
        for case (let other, let source?) in sources.collections.enumerated() {
            guard let value = other == index ? member.value : try rows.element(member.subkey, of: source) else { return nil }
            score = adding(value, other, to: score)
        }
        return score
    }
}

/// Returns members and scores, alternating, or only the number of members.
struct SortedSetCombine: ReadOperation {
    var combination = SortedSetCombination()

    static let commands: [DataCommand] = [
        command(.union, complexity: "O(N*log(N))", "Returns the union of sorted sets."),
        command(.intersection, complexity: "O(N*K)", "Returns what is in all of the sorted sets."),
        command(.difference, complexity: "O(N*K)", "Returns what is in the first sorted set and in no other."),
        DataCommand(
            "zintercard", arity: -3, [.readonly, .movableKeys], keys: .counted(at: 1, .readOnly, .access), .sortedSet, since: "7.0.0",
            complexity: "O(N*K)", "Returns how many members the sorted sets have in common."
        ) {
            guard $0.arguments.integer(1) != 0 else { throw $0.noInputKeysError }
            let (keys, next) = try $0.countedKeys(at: 1)
            let common = SortedSetCombination(
                keys: keys, operation: .intersection, countsOnly: true, countLimit: try $0.cardinalityLimit(at: next))
            return .read(SortedSetCombine(combination: common), .integer)
        },
    ]

    private static func command(_ operation: SetOperation, complexity: String, _ summary: String) -> DataCommand {
        DataCommand(
            "z\(operation.commandStem)", arity: -3, [.readonly, .movableKeys], keys: .counted(at: 1, .readOnly, .access), .sortedSet,
            since: "6.2.0", complexity: complexity, summary
        ) {
            let (combination, withScores) = try $0.combination(operation, stores: false)
            return .read(SortedSetCombine(combination: combination), withScores ? .scored : .withoutScores)
        }
    }

    var code: OperationCode { .collection(59) }

    mutating func operands(_ coder: inout OperandCoder) { combination.operands(&coder) }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        let scores = try combination.scores(in: rows, context)
        if combination.countsOnly { return .integer(min(Int64(scores.count), combination.countLimit > 0 ? combination.countLimit : .max)) }
        var answer = BoundedAnswer()
        let sorted = scores.sorted { $0.value == $1.value ? $0.key.precedes($1.key) : $0.value < $1.value }
        for (member, score) in sorted where !answer.isTooLong {
            answer.append(member)
            answer.append(Score(score).text)
        }
        return answer.outcome
    }
}

/// Stores the union, intersection or difference of sorted sets. Returns the number of members stored.
struct SortedSetStoreCombined: WriteOperation {
    var destination: Key = []
    var combination = SortedSetCombination()

    static let commands: [DataCommand] = [
        command(.union, since: "2.0.0", complexity: "O(N*log(N))", "Stores the union of sorted sets."),
        command(.intersection, since: "2.0.0", complexity: "O(N*K)", "Stores the intersection of sorted sets."),
        command(.difference, since: "6.2.0", complexity: "O(N*K)", "Stores the difference of sorted sets."),
    ]

    private static func command(_ operation: SetOperation, since: String, complexity: String, _ summary: String) -> DataCommand {
        DataCommand(
            "z\(operation.commandStem)store", arity: -4, .slowWrite + [.movableKeys],
            keys: .one(.overwrite, .update) + .counted(at: 2, .readOnly, .access), .sortedSet, since: since, complexity: complexity, summary
        ) {
            let combination = try $0.combination(operation, stores: true).combination
            return .write(SortedSetStoreCombined(destination: try $0.key(1), combination: combination), .integer)
        }
    }

    var code: OperationCode { .collection(60) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&destination, .write)
        combination.operands(&coder)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        // Sort, since a dictionary's order differs between replicas.
        let scores = try combination.scores(in: rows, context).sorted { $0.key.precedes($1.key) }
        return try rows.storeSortedSet(
            scores.map { ScoredMember(member: $0.key, score: Score($0.value)) }, at: destination, slot: context.slot)
    }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        if progress.phase == 0 { return try applyIfWithinBudget(&progress, to: &rows, in: context) }
        let sources = try combination.sources(in: rows, context)
        return try SortedSetDraft.proceed(&progress, for: destination, on: &rows, slot: context.slot) { draft, progress, rows in
            try combination.operation.scanSources(sources.collections, &progress, in: &rows) { member, index, rows in
                let old = try rows.element(member.subkey, of: draft.set.header).map(Score.init(bytes:))
                guard let score = try combination.score(of: member, at: index, after: old?.number, sources, in: rows) else { return }
                try draft.put(Score(score), at: member.subkey, insteadOf: old, in: &rows)
            }
        }
    }

    func events(for key: Key) -> [KeyEvent] { [.sortedSet("z\(combination.operation.commandStem)store")] }

    var redisCommand: CommandText {
        let name = "Z\(combination.operation.commandStem.uppercased())STORE"
        let weights: CommandText = combination.weights.isEmpty ? "" : "WEIGHTS \(combination.weights.map(\.text))"
        let aggregate: CommandText =
            switch combination.aggregate {
            case .sum: ""
            case .minimum: "AGGREGATE MIN"
            case .maximum: "AGGREGATE MAX"
            }
        return "\(Bytes(name.utf8)) \(key: destination) \(combination.keys.count) \(keys: combination.keys) \(weights) \(aggregate)"
    }
}

extension CommandRequest {
    fileprivate var noInputKeysError: RequestError { RequestError("ERR at least 1 input key is needed for '\(name)' command") }

    /// `[destination] numkeys key … [WEIGHTS weight …] [AGGREGATE <SUM | MIN | MAX>] [WITHSCORES]`
    fileprivate func combination(_ operation: SetOperation, stores: Bool) throws -> (combination: SortedSetCombination, withScores: Bool) {
        let index = stores ? 2 : 1
        guard try integer(index) > 0 else { throw noInputKeysError }
        guard try integer(index) < count - index else { throw RequestError.syntax }
        let (keys, next) = try countedKeys(at: index)
        var combination = SortedSetCombination(keys: keys, operation: operation)
        var withScores = false
        var options = options(from: next)
        while let word = options.word() {
            switch word {
            case "WITHSCORES" where !stores: withScores = true
            case "WEIGHTS" where operation != .difference && options.remainingCount >= keys.count:
                combination.weights = try keys.map { _ in try score(options.next(), else: "ERR weight value is not a float") }
            case "AGGREGATE" where operation != .difference:
                guard let aggregate = options.take(SortedSetCombination.Aggregate.words) else { throw RequestError.syntax }
                combination.aggregate = aggregate
            default: throw RequestError.syntax
            }
        }
        return (combination, withScores)
    }
}
