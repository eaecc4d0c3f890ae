import DecreeRESP
import DecreeRows

/// Returns a collection's size, as clients see it.
struct Count: ReadOperation {
    var key: Key = []
    var kind: Collection.Kind = .hash

    static let commands: [DataCommand] = [
        command("hlen", .hash, .hash, since: "2.0.0", "Returns the number of fields."),
        command("scard", .set, .set, since: "1.0.0", "Returns the number of members."),
        command("zcard", .sortedSet, .sortedSet, since: "1.2.0", "Returns the number of members."),
        command("llen", .list, .list, since: "1.0.0", "Returns the length of a list."),
        command("xlen", .stream, .stream, since: "5.0.0", "Returns the number of entries."),
    ]

    private static func command(
        _ name: String, _ kind: Collection.Kind, _ group: CommandDescription.Group, since: String, _ summary: String
    ) -> DataCommand {
        DataCommand(name, arity: 2, .fastRead, keys: .inspectsKey, group, since: since, summary) {
            .read(Count(key: try $0.key(1), kind: kind), .integer)
        }
    }

    var code: OperationCode { .collection(1) }
    var hasShortAnswer: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.rawRepresentable(&kind)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let collection = try rows.collection(of: key, kind) else { return .integer(0) }
        return .integer(Int64(clamping: collection.count) - Int64(try rows.expiredFields(of: collection).count))
    }
}

/// Returns a page of the members of a hash, a set or a sorted set.
struct MemberScan: ReadOperation {
    var key: Key = []
    var kind: Collection.Kind = .hash
    /// The member hash at which the page starts.
    var cursor: UInt64 = 0
    var count: Int64 = 10
    var omitsValues: Bool = false
    var pattern: Bytes?

    static let commands: [DataCommand] = [
        command("hscan", .hash, .hash, "Iterates over the fields and values of a hash."),
        command("sscan", .set, .set, "Iterates over the members of a set."),
        command("zscan", .sortedSet, .sortedSet, "Iterates over the members and their scores."),
    ]

    /// `HSCAN key cursor [MATCH pattern] [COUNT count] [NOVALUES | NOSCORES]`
    private static func command(_ name: String, _ kind: Collection.Kind, _ group: CommandDescription.Group, _ summary: String)
        -> DataCommand
    {
        DataCommand(name, arity: -3, [.readonly], keys: .reads, group, tips: [.anyOutput], since: "2.8.0", summary) {
            let cursor = MemberCursor(try $0.cursor(2))
            var scan = MemberScan(kind: kind, cursor: cursor.hash)
            var options = $0.options(from: 3)
            while let word = options.word() {
                switch word {
                case "NOVALUES" where kind == .hash, "NOSCORES" where kind == .sortedSet: scan.omitsValues = true
                case "MATCH": scan.pattern = try options.bytes()
                case "COUNT": scan.count = try options.integer(from: 1, else: RequestError.syntax.text)
                default: throw RequestError.syntax
                }
            }
            scan.key = try $0.key(1)
            scan.count = cursor.memberCount(for: scan.count)
            return .read(scan, cursor.form(itemsPerMember: scan.hasValues ? 2 : 1))
        }
    }

    var code: OperationCode { .collection(2) }
    var hasLinearCost: Bool { pattern == nil }
    private var hasValues: Bool { !omitsValues && kind != .set }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.kindWithMembers(&kind)
        coder.number(&cursor)
        coder.number(&count)
        coder.flag(&omitsValues)
        coder.trailingString(&pattern)
    }

    /// Reads one page. Members with the same hash stay on one page, since the next page begins at the following hash.
    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let collection = try rows.collection(of: key, kind) else { return .page(next: 0, keys: []) }
        let limit = min(max(Int(clamping: count), 1), scanCountMax)
        let glob = pattern.map { Glob($0) }
        let due = try rows.expiredFields(of: collection)
        var answer: [Bytes] = []
        var budget = context.budget
        func append(_ element: Element) throws {
            let member = MemberSubkey.member(element.subkey)
            guard glob?.matches(member) ?? true, !due.contains(element.subkey) else { return }
            try budget.spend(member.count + (hasValues ? element.value.count : 0))
            answer.append(member)
            if hasValues { answer.append(element.replyValue(in: kind)) }
        }
        if cursor == 0, let all = try rows.membersIfSmall(of: collection, in: context) {
            for element in all { try append(element) }
            return .page(next: 0, keys: answer)
        }
        var seen = 0
        var last = UInt64(0)
        var isAtEnd = true
        try rows.forEachElement(in: ElementRange(from: MemberSubkey.from(cursor), to: MemberSubkey.all.upper), of: collection) { element in
            let hash = MemberSubkey.hash(at: element.subkey)
            if seen >= limit, hash != last {
                isAtEnd = false
                return false
            }
            seen = seen + 1
            last = hash
            try append(element)
            return true
        }
        return .page(next: isAtEnd ? 0 : last &+ 1, keys: answer)
    }
}

/// Returns random members of a hash, a set or a sorted set.
struct RandomMembers: ReadOperation {
    var key: Key = []
    var kind: Collection.Kind = .hash
    var seed: UInt64 = 0
    /// How many members to return. A negative count allows the same member several times.
    var count: Int64 = 1
    var withValues: Bool = false
    /// Whether the request had no count, so that the outcome is a single value.
    var returnsSingleValue: Bool = false

    static let commands: [DataCommand] = [
        command("hrandfield", .hash, .hash, since: "6.2.0", "Returns random fields."),
        command("srandmember", .set, .set, since: "1.0.0", "Returns random members."),
        command("zrandmember", .sortedSet, .sortedSet, since: "6.2.0", "Returns random members."),
    ]

    /// `HRANDFIELD key [count [WITHVALUES | WITHSCORES]]`
    private static func command(
        _ name: String, _ kind: Collection.Kind, _ group: CommandDescription.Group, since: String, _ summary: String
    ) -> DataCommand {
        DataCommand(name, arity: -2, [.readonly], keys: .reads, group, tips: [.anyOutput], since: since, complexity: "O(N)", summary) {
            let key = try $0.key(1)
            if $0.count == 2 {
                return .read(RandomMembers(key: key, kind: kind, seed: $0.parser.random(), returnsSingleValue: true), .value)
            }
            let count = try $0.integer(2)
            let withValues = $0.count > 3
            guard count.magnitude <= Int64.max / 2 else { throw RequestError("ERR value is out of range") }
            guard !withValues || $0.count == 4 && kind != .set && $0.isWord(3, kind == .hash ? "WITHVALUES" : "WITHSCORES") else {
                throw RequestError.syntax
            }
            let form: ReplyForm = !withValues ? .values : kind == .sortedSet ? .scored : .values { .pairs($0.map(Reply.string)) }
            return .read(RandomMembers(key: key, kind: kind, seed: $0.parser.random(), count: count, withValues: withValues), form)
        }
    }

    var code: OperationCode { .collection(3) }
    var hasLinearCost: Bool { count >= -64 }
    var isExpensive: Bool { count < -16_384 }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.kindWithMembers(&kind)
        coder.number(&seed)
        coder.number(&count)
        coder.flag(&withValues)
        coder.flag(&returnsSingleValue)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let collection = try rows.collection(of: key, kind) else { return returnsSingleValue ? .value(nil) : .values([]) }
        let due = try rows.expiredFields(of: collection)
        var draw = MemberSampler(collection, without: due, seed: seed, withValues: withValues)
        if returnsSingleValue { return .value(try draw.drawOne(from: rows).map { MemberSubkey.member($0.subkey) }) }
        let wanted = Int(clamping: count.magnitude)
        let all: [Element]? =
            try count < collection.count ? nil : rows.membersIfSmall(of: collection, in: context)?.filter { !due.contains($0.subkey) }
        guard
            let drawn = try all
                ?? (count < 0
                    ? draw.drawWithReplacement(wanted, from: rows, in: context) : draw.drawDistinct(wanted, from: rows, in: context))
        else {
            return .failed(.answersTooLarge)
        }
        var answer = BoundedAnswer()
        for element in drawn where !answer.isTooLong {
            answer.append(nameAt: element.subkey)
            if withValues { answer.append(element.replyValue(in: kind)) }
        }
        return answer.outcome
    }
}

extension OperandCoder {
    fileprivate mutating func kindWithMembers(_ kind: inout Collection.Kind) {
        rawRepresentable(&kind)
        require(kind.hasMembers, "a kind with members")
    }
}

extension Element {
    fileprivate func replyValue(in kind: Collection.Kind) -> Bytes { kind == .sortedSet ? Score(bytes: value).text : value }
}
