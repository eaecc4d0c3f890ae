import DecreeRESP
package import DecreeRows

/// Adds members, or changes their scores. Returns how many are new, unless the options say otherwise.
package struct SortedSetAdd: WriteOperation {
    /// The options of `ZADD`. The raw values are part of the log format.
    struct Options: OptionSet, Sendable {
        let rawValue: Int64

        init(rawValue: Int64) { self.rawValue = rawValue }

        static let onlyNew = Options(rawValue: 1)
        static let onlyExisting = Options(rawValue: 2)
        static let onlyGreater = Options(rawValue: 4)
        static let onlyLess = Options(rawValue: 8)
        static let countsChanged = Options(rawValue: 16)
        /// Adds to the score, and returns the sum.
        static let increments = Options(rawValue: 32)

        /// Consumes consecutive arguments that are among `words`.
        init(taking words: KeyValuePairs<StaticString, Options>, from arguments: inout CommandOptions) {
            self = []
            while let option = arguments.take(words) { insert(option) }
        }
    }

    var key: Key = []
    var options: Options = []
    var members: [ScoredMember] = []

    package static let commands: [DataCommand] =
        geospatialCommands + [
            DataCommand(
                "zadd", arity: -4, .fastWrite, keys: .updatesKey, .sortedSet, since: "1.2.0", complexity: "O(log(N))",
                "Adds members with scores, or changes the scores of members.", parse: parse),
            DataCommand(
                "zincrby", arity: 4, .fastWrite, keys: .readsAndUpdates, .sortedSet, since: "1.2.0", complexity: "O(log(N))",
                "Adds to the score of a member."
            ) {
                let score = try $0.score(2)
                let key = try $0.key(1)
                return .write(
                    SortedSetAdd(key: key, options: .increments, members: [ScoredMember(member: try $0.value(3), score: score)]), .score)
            },
        ]

    private static let optionWords: KeyValuePairs<StaticString, Options> = [
        "NX": .onlyNew, "XX": .onlyExisting, "GT": .onlyGreater, "LT": .onlyLess, "CH": .countsChanged, "INCR": .increments,
    ]

    /// `ZADD key [NX | XX] [GT | LT] [CH] [INCR] score member …`
    private static func parse(_ request: CommandRequest) throws -> ParsedCommand {
        var arguments = request.options(from: 2)
        let options = Options(taking: optionWords, from: &arguments)
        let rest = arguments.remainingCount
        guard rest > 0, rest.isMultiple(of: 2) else { throw RequestError.syntax }
        if options.isSuperset(of: [.onlyNew, .onlyExisting]) {
            throw RequestError("ERR XX and NX options at the same time are not compatible")
        }
        if options.intersection([.onlyNew, .onlyGreater, .onlyLess]).rawValue.nonzeroBitCount > 1 {
            throw RequestError("ERR GT, LT, and/or NX options at the same time are not compatible")
        }
        if options.contains(.increments), rest > 2 { throw RequestError("ERR INCR option supports a single increment-element pair") }
        let members = try stride(from: arguments.index, to: request.count, by: 2).map {
            let score = try request.score($0)
            return ScoredMember(member: try request.value($0 + 1), score: score)
        }
        return .write(
            SortedSetAdd(key: try request.key(1), options: options, members: members), options.contains(.increments) ? .score : .integer)
    }

    package var code: OperationCode { .collection(50) }
    package var isBatchable: Bool { true }
    package var hasShortAnswer: Bool { true }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, options.contains(.increments) ? .readWrite : .write)
        coder.rawRepresentable(&options)
        coder.list(&members, ScoredMember(member: [], score: Score(0))) {
            $0.score(&$1.score)
            $0.string(&$1.member)
        }
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var set = try OpenCollection(key, .sortedSet, in: rows)
        var added = Int64(0)
        var changed = Int64(0)
        var result = Score?.none
        for new in members {
            let old = try rows.score(of: new.member, in: set.header)
            guard options.isDisjoint(with: old == nil ? .onlyExisting : .onlyNew) else { continue }
            var score = new.score
            if let old {
                if options.contains(.increments) { score = Score(old.number + score.number) }
                if score.number.isNaN {
                    // The members before this one keep their new scores, so the header must still be written.
                    try set.writeHeader(in: &rows, slot: context.slot)
                    return .failed(.scoreNotANumber)
                }
                if options.contains(.onlyGreater), score.number <= old.number { continue }
                if options.contains(.onlyLess), score.number >= old.number { continue }
            }
            result = score
            if old == nil { added += 1 } else if old?.number != score.number { changed += 1 } else { continue }
            try set.setScore(score, of: new.member, insteadOf: old, in: &rows)
        }
        try set.writeHeader(in: &rows, slot: context.slot)
        if options.contains(.increments) { return .value(result?.text) }
        return .integer(options.contains(.countsChanged) ? added + changed : added)
    }

    package func events(for key: Key) -> [KeyEvent] { [.sortedSet(options.contains(.increments) ? "zincr" : "zadd")] }

    package var redisCommand: CommandText {
        let flags = Self.optionWords.filter { options.contains($0.value) }.map { Bytes($0.key.description.utf8) }
        let pairs = members.flatMap { [$0.score.text, $0.member] }
        return options == .increments ? "ZINCRBY \(key: key) \(pairs)" : "ZADD \(key: key) \(flags) \(pairs)"
    }
}

/// Removes members from the first sorted set that has any. Returns them as `PopResult`, with their scores.
struct SortedSetPop: PopOperation {
    var keys: [Key] = []
    var takesHighest: Bool = false
    var count: Int64 = 1

    static let commands: [DataCommand] = [
        popCommand("zpopmin", takesHighest: false, "Removes and returns the members with the lowest scores."),
        popCommand("zpopmax", takesHighest: true, "Removes and returns the members with the highest scores."),
        blockingPopCommand("bzpopmin", takesHighest: false, "Waits for a member, and removes and returns the one with the lowest score."),
        blockingPopCommand("bzpopmax", takesHighest: true, "Waits for a member, and removes and returns the one with the highest score."),
        DataCommand(
            "zmpop", arity: -4, [.write, .movableKeys], keys: .counted(at: 1, .readWrite, .access, .delete), .sortedSet, since: "7.0.0",
            complexity: "O(M*log(N))", "Removes and returns members of the first sorted set that has any."
        ) { try parseMultiKeyPop($0, at: 1).command },
        DataCommand(
            "bzmpop", arity: -5, [.write, .movableKeys, .blocking], keys: .counted(at: 2, .readWrite, .access, .delete), .sortedSet,
            since: "7.0.0", complexity: "O(M*log(N))", "Waits for members, and removes and returns some."
        ) {
            let (command, keys) = try parseMultiKeyPop($0, at: 2)
            return .blocking(command, Blocking(keys: keys, awaited: .elements(.sortedSet), timeoutMilliseconds: try $0.timeout(1)))
        },
    ]

    /// `ZPOPMIN key [count]`
    private static func popCommand(_ name: String, takesHighest: Bool, _ summary: String) -> DataCommand {
        DataCommand(name, arity: -2, .fastRemoval, keys: .readsAndDeletes, .sortedSet, since: "5.0.0", complexity: "O(M*log(N))", summary) {
            guard $0.count <= 3 else { throw RequestError.syntax }
            let count = try $0.optionalPopCount()
            let pop = SortedSetPop(keys: [try $0.key(1)], takesHighest: takesHighest, count: count ?? 1)
            let form = ReplyForm.popped(from: pop.keys, else: .array([])) { _, values in
                count == nil ? .array(Reply.membersAndScores(values)) : .pairs(Reply.membersAndScores(values))
            }
            return .write(pop, form)
        }
    }

    /// `BZPOPMIN key … timeout`
    private static func blockingPopCommand(_ name: String, takesHighest: Bool, _ summary: String) -> DataCommand {
        DataCommand(
            name, arity: -3, .fastRemoval + [.blocking], keys: .run(1, -2, [.readWrite, .access, .delete]), .sortedSet, since: "5.0.0",
            complexity: "O(log(N))", summary
        ) {
            let timeout = try $0.timeout($0.count - 1)
            let keys = try $0.keys(1..<$0.count - 1)
            let form = ReplyForm.popped(from: keys) { name, values in
                values.count == 2 ? .array([.bulk(name)] + Reply.membersAndScores(values)) : nil
            }
            return .blocking(
                .write(SortedSetPop(keys: keys, takesHighest: takesHighest), form),
                Blocking(keys: keys, awaited: .elements(.sortedSet), timeoutMilliseconds: timeout))
        }
    }

    /// `numkeys key … <MIN | MAX> [COUNT count]`
    private static func parseMultiKeyPop(_ request: CommandRequest, at index: Int) throws(RequestError) -> (
        command: ParsedCommand, keys: [Key]
    ) {
        let (keys, next) = try request.countedKeys(at: index)
        guard next < request.count, request.isWord(next, "MIN") || request.isWord(next, "MAX") else { throw .syntax }
        let pop = SortedSetPop(keys: keys, takesHighest: request.isWord(next, "MAX"), count: try request.popCount(at: next + 1))
        let form = ReplyForm.popped(from: keys) { name, values in
            .array([.bulk(name), .array(values.inPairs.map { .array([.string($0), .score($1)]) })])
        }
        return (.write(pop, form), keys)
    }

    var code: OperationCode { .collection(52) }
    var onlyRemoves: Bool { true }
    var mayAnswerManyElements: Bool { count > 1 }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.keys(&keys, .readWrite)
        coder.flag(&takesHighest)
        coder.number(&count)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        for (index, key) in keys.enumerated() {
            guard var set = try OpenCollection(existing: key, .sortedSet, in: rows) else { continue }
            guard let taken = try rows.scoredMembers(in: SortedSetRange(isReversed: takesHighest, count: count), of: set.header) else {
                return .failed(.answersTooLarge)
            }
            try set.removeFromSortedSet(taken, from: &rows)
            try set.writeHeader(in: &rows, slot: context.slot)
            return PopResult(keyIndex: index, values: taken.values).outcome
        }
        return PopResult.emptyOutcome
    }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        for (index, key) in keys.enumerated() where count > 1 {
            guard var set = try OpenCollection(existing: key, .sortedSet, in: rows) else { continue }
            if progress.tryChargingWholePop(count, from: set.header, work: RankIndex.workPerChange) { break }
            if !progress.isRemoving {
                let all = RankIndex.subkeys(from: [], to: nil, isReversed: takesHighest)
                let isRead = try progress.readPopAnswer(all, of: set.header, in: rows, valueCount: 2 * Int(min(count, .max / 2))) {
                    [RankIndex.member(at: $0.subkey), RankIndex.score(at: $0.subkey).text]
                }
                guard isRead else { return nil }
                guard progress.beginRemoving(in: context) else { return .failed(.answersTooLarge) }
            }
            let limit = min(progress.strings.count / 2 - progress.count, progress.affordableCount(ScoredRangeRemoval.workPerMember))
            try set.remove(
                ScoredRangeRemoval(SortedSetRange(isReversed: takesHighest), of: set.header, in: rows, limit: limit), from: &rows)
            try set.writeHeader(in: &rows, slot: context.slot)
            progress.count = progress.count + limit
            progress.workLeft = progress.workLeft - limit * ScoredRangeRemoval.workPerMember
            return progress.count < progress.strings.count / 2 ? nil : PopResult(keyIndex: index, values: progress.strings).outcome
        }
        return try apply(to: &rows, in: context)
    }

    func events(for key: Key) -> [KeyEvent] { [.sortedSet(takesHighest ? "zpopmax" : "zpopmin")] }

    func compensatingWrite(_ outcome: Outcome) -> (any WriteOperation)? {
        guard let popped = PopResult(outcome, from: keys) else { return nil }
        let members = popped.values.inPairs.map { ScoredMember(member: $0 ?? [], score: Score(answered: $1) ?? Score(0)) }
        return SortedSetAdd(key: keys[popped.keyIndex], options: .onlyNew, members: members)
    }

    var redisCommand: CommandText {
        guard keys.count == 1 else { return "ZMPOP \(keys.count) \(keys: keys) \(takesHighest ? "MAX" : "MIN") COUNT \(count)" }
        return "\(takesHighest ? "ZPOPMAX" : "ZPOPMIN") \(keys: keys) \("\(count)", if: count != 1)"
    }
}

/// Removes the members in a range, and returns the number removed.
struct SortedSetRemoveRange: SteppedWrite {
    var key: Key = []
    var range = SortedSetRange()

    static let commands: [DataCommand] = [
        command(by: .rank, since: "2.0.0", "Removes the members in a range of ranks."),
        command(by: .score, since: "1.2.0", "Removes the members in a range of scores."),
        command(by: .name, since: "2.8.9", "Removes the members in a range of names."),
    ]

    private static func name(_ order: SortedSetRange.Order) -> String {
        order == .rank ? "zremrangebyrank" : order == .score ? "zremrangebyscore" : "zremrangebylex"
    }

    private static func command(by order: SortedSetRange.Order, since: String, _ summary: String) -> DataCommand {
        DataCommand(name(order), arity: 4, [.write], keys: .deletesFromKey, .sortedSet, since: since, complexity: "O(M*log(N))", summary) {
            let range = try SortedSetRange($0, at: 2, by: order)
            return .write(SortedSetRemoveRange(key: try $0.key(1), range: range), .integer)
        }
    }

    var code: OperationCode { .collection(53) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        range.operands(&coder)
    }

    /// Removes the next members. `progress.count` is the number removed so far; `progress.numbers` holds the range's first rank and size.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard var set = try OpenCollection(existing: key, .sortedSet, in: rows) else { return .integer(Int64(progress.count)) }
        var rest = range
        var limit = progress.affordableCount(ScoredRangeRemoval.workPerMember)
        if let first = progress.numbers.first.map({ Int64(clamping: $0) }) {
            rest = SortedSetRange(bounds: .ranks(first, -1))
            limit = min(limit, Int(clamping: progress.numbers[1]) - progress.count)
        }
        let run = try ScoredRangeRemoval(rest, of: set.header, in: rows, limit: limit)
        if progress.numbers.isEmpty, run.members.count == limit {
            let ranks = try rows.ranks(of: range, in: set.header)
            progress.numbers = [UInt64(ranks.lowerBound), UInt64(ranks.count)]
        }
        let total = progress.numbers.last ?? UInt64(run.members.count)
        if progress.count == 0, total == set.header.count {
            _ = try rows.remove(key)
            return .count(total)
        }
        try set.remove(run, from: &rows)
        try set.writeHeader(in: &rows, slot: context.slot)
        progress.count = progress.count + run.members.count
        progress.workLeft = progress.workLeft - run.members.count * ScoredRangeRemoval.workPerMember
        return progress.count < total && !run.members.isEmpty ? nil : .integer(Int64(progress.count))
    }

    func events(for key: Key) -> [KeyEvent] { [.sortedSet(Self.name(range.order))] }

    var redisCommand: CommandText { "\(Bytes(Self.name(range.order).uppercased().utf8)) \(key: key) \(range.boundsText)" }
}

extension SortedSetAdd: SlicedWrite {
    var items: [ScoredMember] {
        get { members }
        set { members = newValue }
    }
    var workPerItem: Int { RankIndex.workPerChange }
    package var onlyAdds: Bool { !options.contains(.onlyExisting) }

    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        // An increment can fail, and the remaining members must then be skipped, so don't slice it.
        try options.contains(.increments) ? apply(to: &rows, in: context) : applyNextSlice(&progress, on: &rows, in: context)
    }
}
