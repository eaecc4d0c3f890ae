import DecreeRESP
import DecreeRows

/// Returns a member's rank and score, or no items if the member does not exist.
struct SortedSetRank: ReadOperation {
    var key: Key = []
    var isReversed: Bool = false
    var member: Bytes = []

    static let commands: [DataCommand] = [
        command("zrank", isReversed: false, "Returns the rank of a member, by ascending scores."),
        command("zrevrank", isReversed: true, "Returns the rank of a member, by descending scores."),
    ]

    /// `ZRANK key member [WITHSCORE]`
    private static func command(_ name: String, isReversed: Bool, _ summary: String) -> DataCommand {
        DataCommand(name, arity: -3, .fastRead, keys: .reads, .sortedSet, since: "2.0.0", complexity: "O(log(N))", summary) {
            let withScore = $0.count == 4 && $0.isWord(3, "WITHSCORE")
            guard $0.count == 3 || withScore else { throw RequestError.syntax }
            let form = ReplyForm { outcome in
                if outcome == .items([]) { return withScore ? .nullArray : .null }
                guard case .items(let parts) = outcome, parts.count == 2, case .integer(let rank) = parts[0],
                    case .value(let score) = parts[1]
                else { return nil }
                return withScore ? .array([.integer(rank), .score(score)]) : .integer(rank)
            }
            return .read(SortedSetRank(key: try $0.key(1), isReversed: isReversed, member: try $0.value(2)), form)
        }
    }

    var code: OperationCode { .collection(55) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.flag(&isReversed)
        coder.string(&member)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let set = try rows.collection(of: key, .sortedSet), let score = try rows.score(of: member, in: set) else { return .items([]) }
        let rank = try RankIndex.rank(of: RankIndex.entry(score, member), in: set, rows)
        return .items([.integer(Int64(clamping: isReversed ? set.count - 1 - rank : rank)), .value(score.text)])
    }
}

/// Counts the members in a range, from the ranks of its ends.
struct SortedSetCount: ReadOperation {
    var key: Key = []
    var range = SortedSetRange()

    static let commands: [DataCommand] = [
        command("zcount", by: .score, since: "2.0.0", "Counts the members in a range of scores."),
        command("zlexcount", by: .name, since: "2.8.9", "Counts the members in a range of names."),
    ]

    private static func command(_ name: String, by order: SortedSetRange.Order, since: String, _ summary: String) -> DataCommand {
        DataCommand(name, arity: 4, .fastRead, keys: .reads, .sortedSet, since: since, complexity: "O(log(N))", summary) {
            let range = try SortedSetRange($0, at: 2, by: order)
            return .read(SortedSetCount(key: try $0.key(1), range: range), .integer)
        }
    }

    var code: OperationCode { .collection(56) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        range.operands(&coder)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        .integer(Int64(try rows.collection(of: key, .sortedSet).map { try rows.ranks(of: range, in: $0).count } ?? 0))
    }
}

/// Returns the members in a range and their scores, alternating.
struct SortedSetReadRange: ReadOperation {
    var key: Key = []
    var range = SortedSetRange()

    static let commands: [DataCommand] = [
        command("zrange", by: nil, since: "1.2.0", "Returns the members in a range."),
        command("zrevrange", by: .rank, isReversed: true, since: "1.2.0", "Returns members by descending scores."),
        command("zrangebyscore", by: .score, since: "1.0.5", "Returns members in a range of scores."),
        command(
            "zrevrangebyscore", by: .score, isReversed: true, since: "2.2.0", "Returns members in a range of scores, in reverse order."),
        command("zrangebylex", by: .name, since: "2.8.9", "Returns members in a range of names."),
        command("zrevrangebylex", by: .name, isReversed: true, since: "2.8.9", "Returns members in a range of names, in reverse order."),
    ]

    private static func command(
        _ name: String, by order: SortedSetRange.Order?, isReversed: Bool = false, since: String, _ summary: String
    ) -> DataCommand {
        DataCommand(name, arity: -4, [.readonly], keys: .reads, .sortedSet, since: since, complexity: "O(log(N)+M)", summary) {
            let (range, withScores) = try $0.sortedSetRange(at: 2, by: order, isReversed: isReversed)
            return .read(SortedSetReadRange(key: try $0.key(1), range: range), withScores ? .scored : .withoutScores)
        }
    }

    var code: OperationCode { .collection(57) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        range.operands(&coder)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let set = try rows.collection(of: key, .sortedSet) else { return .values([]) }
        var values = StringList.Builder(expecting: 2 * ElementPages.firstPageSize)
        var byteCount = 0
        try rows.forEachElementInPlace(in: range, of: set) { subkey, scoreText in
            values.append(copying: RankIndex.member(inPlace: subkey))
            // A range shows -0 as 0.
            let score = RankIndex.score(inPlace: subkey)
            if score.number == 0 { values.append(score.text) } else { values.append(copying: scoreText) }
            byteCount += subkey.count + 31
            return byteCount <= Outcome.bytesMax
        }
        return byteCount <= Outcome.bytesMax ? .values(values.list) : .failed(.answersTooLarge)
    }
}

/// Stores a range of a sorted set under another key. Returns the number of members stored.
struct SortedSetStoreRange: WriteOperation {
    var destination: Key = []
    var source: Key = []
    var range = SortedSetRange()

    static let commands: [DataCommand] = .single(
        "zrangestore", arity: -5, .slowWrite, keys: .storesFromSource, .sortedSet, since: "6.2.0", complexity: "O(log(N)+M)",
        "Stores the members in a range as another sorted set."
    ) {
        let (range, withScores) = try $0.sortedSetRange(at: 3, by: nil, isReversed: false)
        guard !withScores else { throw RequestError.syntax }
        return .write(SortedSetStoreRange(destination: try $0.key(1), source: try $0.key(2), range: range), .integer)
    }

    var code: OperationCode { .collection(58) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&destination, .write)
        coder.key(&source, .read)
        range.operands(&coder)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let members = try rows.collection(of: source, .sortedSet).flatMap { try rows.scoredMembers(in: range, of: $0, bytesMax: .max) }
        return try rows.storeSortedSet(members ?? [], at: destination, slot: context.slot)
    }

    /// Copies the next page of the range into a draft. `progress.count` is the number of source entries visited so far.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        if progress.phase == 0 { return try applyIfWithinBudget(&progress, to: &rows, in: context) }
        let set = try rows.collection(of: source, .sortedSet)
        return try SortedSetDraft.proceed(&progress, for: destination, on: &rows, slot: context.slot) { draft, progress, rows in
            guard let set, let run = try rows.resolve(range, in: set) else { return true }
            let limit = Int(min(run.count, .max - run.skipCount) + run.skipCount) - progress.count
            let (page, isLast) = try progress.page(of: run.subkeys, set, in: rows, work: Work.write, limit: limit)
            for entry in page.dropFirst(max(Int(run.skipCount) - progress.count, 0)) {
                let member = MemberSubkey.of(RankIndex.member(at: entry.subkey))
                try draft.put(RankIndex.score(at: entry.subkey), at: member, insteadOf: nil, in: &rows)
            }
            progress.count += page.count
            return isLast
        }
    }

    func events(for key: Key) -> [KeyEvent] { [.sortedSet("zrangestore")] }

    var redisCommand: CommandText {
        let limit: CommandText = range.offset == 0 && range.count == -1 ? "" : "LIMIT \(range.offset) \(range.count)"
        let order: CommandText = range.order == .rank ? "" : "\(range.order == .score ? "BYSCORE" : "BYLEX") \(limit)"
        return "ZRANGESTORE \(key: destination) \(key: source) \(range.boundsText) \(order) \("REV", if: range.isReversed)"
    }
}

extension KeyPositions {
    /// Overwrites the first key with data read from the second.
    static let storesFromSource: KeyPositions = .one(.overwrite, .update) + .run(2, 2, [.readOnly, .access])
}

extension CommandRequest {
    /// `start stop [BYSCORE | BYLEX] [REV] [LIMIT offset count] [WITHSCORES]`. The older commands fix the order and the direction.
    fileprivate func sortedSetRange(
        at index: Int, by fixedOrder: SortedSetRange.Order?, isReversed: Bool
    ) throws(RequestError) -> (range: SortedSetRange, withScores: Bool) {
        var isByScore = fixedOrder == .score
        var isByName = fixedOrder == .name
        var isReversed = isReversed
        var withScores = false
        var limit = (offset: Int64, count: Int64)?.none
        var options = options(from: index + 2)
        while let word = options.word() {
            switch word {
            case "WITHSCORES" where fixedOrder != .name: withScores = true
            case "LIMIT" where options.remainingCount >= 2: limit = (try options.integer(), try options.integer())
            case "BYSCORE" where fixedOrder == nil: isByScore = true
            case "BYLEX" where fixedOrder == nil: isByName = true
            case "REV" where fixedOrder == nil: isReversed = true
            default: throw .syntax
            }
        }
        guard !isByScore || !isByName else { throw .syntax }
        guard limit == nil || isByScore || isByName else {
            throw RequestError("ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX")
        }
        guard !withScores || !isByName else { throw RequestError("ERR syntax error, WITHSCORES not supported in combination with BYLEX") }
        var range = try SortedSetRange(self, at: index, by: isByScore ? .score : isByName ? .name : .rank, isReversed: isReversed)
        if let limit { (range.offset, range.count) = limit }
        return (range, withScores)
    }
}
