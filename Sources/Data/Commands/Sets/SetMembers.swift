import DecreeRESP
import DecreeRows

/// The methods for changing a set. A set has one element per member, with an empty value.
extension OpenCollection {
    /// Adds a member, unless the set already has it.
    mutating func addMember(_ member: Bytes, in rows: inout some Rows, _ context: OperationContext) throws {
        let subkey = MemberSubkey.of(member)
        if try rows.element(subkey, of: header) == nil { try addNewMember(at: subkey, in: &rows, context) }
    }

    mutating func addNewMember(at subkey: Bytes, in rows: inout some Rows, _ context: OperationContext) throws {
        try registerNewMember(at: subkey, in: rows, context)
        try put([], at: subkey, insteadOf: nil, in: &rows)
    }

    mutating func removeMember(_ member: Element, from rows: inout some Rows) throws {
        try removeFromOrder(member.subkey, in: rows)
        try remove(member, from: &rows)
        header.count -= 1
    }
}

extension ReplyForm {
    static let members: ReplyForm = .values { .set($0.map(Reply.string)) }
}

/// Adds members. Returns how many are new.
struct SetAdd: WriteOperation {
    var key: Key = []
    var members: [Bytes] = []

    static let commands: [DataCommand] = .single(
        "sadd", arity: -3, .fastWrite, keys: .insertsIntoKey, .set, since: "1.0.0", complexity: "O(N)",
        "Adds members to a set, and returns how many are new."
    ) { .write(SetAdd(key: try $0.key(1), members: try $0.values(from: 2)), .integer) }

    var code: OperationCode { .collection(30) }
    var isBatchable: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.strings(&members)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var set = try OpenCollection(key, .set, in: rows)
        let count = set.header.count
        for member in members { try set.addMember(member, in: &rows, context) }
        try set.writeHeader(in: &rows, slot: context.slot)
        return .integer(Int64(set.header.count - count))
    }

    func events(for key: Key) -> [KeyEvent] { [.set("sadd")] }

    var redisCommand: CommandText { "SADD \(key: key) \(members)" }
}

/// Removes random members, and returns them.
struct SetPop: WriteOperation {
    var key: Key = []
    var seed: UInt64 = 0
    var count: Int64 = 1
    /// Whether the request had no count, so that the outcome is a single value.
    var returnsSingleValue: Bool = false

    /// `SPOP key [count]`
    static let commands: [DataCommand] = .single(
        "spop", arity: -2, .fastRemoval, keys: .readsAndDeletes, .set, tips: [.anyOutput], since: "1.0.0", complexity: "O(N)",
        "Returns random members after removing them."
    ) {
        guard $0.count <= 3 else { throw RequestError.syntax }
        let key = try $0.key(1)
        let count = try $0.optionalPopCount() ?? 1
        let returnsSingleValue = $0.count == 2
        return .write(
            SetPop(key: key, seed: $0.parser.random(), count: count, returnsSingleValue: returnsSingleValue),
            returnsSingleValue ? .value : .members)
    }

    var code: OperationCode { .collection(32) }
    var onlyRemoves: Bool { true }
    var mayAnswerManyElements: Bool { count > 1 }
    /// Above 1024 members, `apply` and `proceed` pop the same hash ranges. Otherwise `apply` samples at random, and picks other members.
    var hasSameEffectInSteps: Bool { count > 1024 }

    /// The two hash ranges that a long pop reads: from a random hash to the end, and then from the beginning to that hash.
    private var rangesOfLongPop: [ElementRange] {
        let start = MemberSubkey.from(seed)
        return [ElementRange(from: start, to: MemberSubkey.all.upper), ElementRange(from: MemberSubkey.all.lower, to: start)]
    }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.number(&seed)
        coder.number(&count)
        coder.flag(&returnsSingleValue)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var set = try OpenCollection(existing: key, .set, in: rows) else { return returnsSingleValue ? .value(nil) : .values([]) }
        guard let drawn = try draw(from: set.header, in: rows, context) else { return .failed(.answersTooLarge) }
        for member in drawn { try set.removeMember(member, from: &rows) }
        try set.writeHeader(in: &rows, slot: context.slot)
        let members = drawn.map { MemberSubkey.member($0.subkey) }
        return returnsSingleValue ? .value(members.first) : .values(members)
    }

    /// Chooses the members to pop. Returns nil if they would not fit in an answer.
    private func draw(from set: Collection, in rows: some ReadableRows, _ context: OperationContext) throws -> [Element]? {
        guard hasSameEffectInSteps, !returnsSingleValue, context.rules >= .level7 else {
            var draw = MemberSampler(set, seed: seed, withValues: true)
            return returnsSingleValue
                ? try draw.drawOne(from: rows).map { [$0] } ?? [] : try draw.drawDistinct(Int(clamping: count), from: rows, in: context)
        }
        var budget = context.budget
        var drawn: [Element] = []
        for range in rangesOfLongPop where drawn.count < count {
            try rows.forEachElement(in: range, of: set) { member in
                try budget.spend(BoundedAnswer.byteCount(of: MemberSubkey.memberLength(member.subkey)))
                drawn.append(member)
                return drawn.count < count
            }
        }
        return drawn
    }

    /// Runs one step of a long pop. Phases 0 and 1 read the two `rangesOfLongPop`; the last phase removes the members.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        let work = Work.lookUp + Work.write
        guard !returnsSingleValue, let set = try rows.collection(of: key, .set),
            !progress.tryChargingWholePop(count, from: set, work: 3 * work)
        else {
            return try apply(to: &rows, in: context)
        }
        let ranges = rangesOfLongPop
        while progress.phase < ranges.count {
            let isRead = try progress.readPopAnswer(ranges[progress.phase], of: set, in: rows, valueCount: Int(count)) {
                [MemberSubkey.member($0.subkey)]
            }
            guard isRead else { return nil }
            progress.phase += 1
        }
        guard progress.isRemoving || progress.beginRemoving(in: context) else { return .failed(.answersTooLarge) }
        let members = Array(progress.strings[progress.count...].prefix(progress.affordableCount(work)))
        _ = try RemoveMembers(key: key, kind: .set, members: members).apply(to: &rows, in: context)
        progress.count = progress.count + members.count
        progress.workLeft = progress.workLeft - members.count * work
        return progress.count < progress.strings.count ? nil : .values(progress.strings)
    }

    func events(for key: Key) -> [KeyEvent] { [.set("spop")] }

    var redisCommand: CommandText { "SPOP \(key: key) \("\(count)", if: !returnsSingleValue)" }
}

/// Moves a member to another set. Returns 1 if the source has it.
struct SetMove: WriteOperation {
    var source: Key = []
    var destination: Key = []
    var member: Bytes = []

    static let commands: [DataCommand] = .single(
        "smove", arity: 4, .fastRemoval, keys: .movesElement, .set, since: "1.0.0", "Moves a member to another set."
    ) { .write(SetMove(source: try $0.key(1), destination: try $0.key(2), member: try $0.value(3)), .integer) }

    var code: OperationCode { .collection(33) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&source, .readWrite)
        coder.key(&destination, .write)
        coder.string(&member)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var set = try OpenCollection(existing: source, .set, in: rows) else { return .integer(0) }
        // Check the destination's type even if there is nothing to move.
        _ = try rows.collection(of: destination, .set)
        guard let element = try rows.member(member, of: set.header) else { return .integer(0) }
        guard destination != source else { return .integer(1) }
        try set.removeMember(element, from: &rows)
        try set.writeHeader(in: &rows, slot: context.slot)
        _ = try SetAdd(key: destination, members: [member]).apply(to: &rows, in: context)
        return .integer(1)
    }

    func events(for key: Key) -> [KeyEvent] { [.set(key == source ? "srem" : "sadd")] }

    var redisCommand: CommandText { "SMOVE \(key: source) \(key: destination) \(member)" }
}

struct SetAll: ReadOperation {
    var key: Key = []

    static let commands: [DataCommand] = .single(
        "smembers", arity: 2, [.readonly], keys: .reads, .set, tips: [.anyOrder], since: "1.0.0", complexity: "O(N)", "Returns all members."
    ) { .read(SetAll(key: try $0.key(1)), .members) }

    var code: OperationCode { .collection(35) }

    mutating func operands(_ coder: inout OperandCoder) { coder.key(&key, .read) }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        try SetCombine(keys: [key], operation: .union).answer(from: rows, in: context)
    }
}

extension SetAdd: SlicedWrite {
    var items: [Bytes] {
        get { members }
        set { members = newValue }
    }
    var workPerItem: Int { Work.lookUp + Work.write }
    var onlyAdds: Bool { true }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context)
    }
}
