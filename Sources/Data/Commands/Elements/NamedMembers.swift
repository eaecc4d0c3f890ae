import DecreeRESP
import DecreeRows

/// Looks up members by name. For each, it returns the value in a hash, the score in a sorted set, or 1 or 0 for membership in a set.
struct GetMembers: ReadOperation {
    var key: Key = []
    var kind: Collection.Kind = .hash
    var members: [Bytes] = []

    static let commands: [DataCommand] =
        geospatialCommands + [
            DataCommand("hget", arity: 3, .fastRead, keys: .reads, .hash, since: "2.0.0", "Returns the value of a field.") {
                try parse($0, .hash, .firstValue)
            },
            DataCommand(
                "hmget", arity: -3, .fastRead, keys: .reads, .hash, since: "2.0.0", complexity: "O(N)", "Returns the values of fields."
            ) { try parse($0, .hash, .values) },
            DataCommand("sismember", arity: 3, .fastRead, keys: .inspectsKey, .set, since: "1.0.0", "Says whether a value is a member.") {
                try parse($0, .set, .firstInteger)
            },
            DataCommand(
                "smismember", arity: -3, .fastRead, keys: .reads, .set, since: "6.2.0", complexity: "O(N)", "Says which values are members."
            ) { try parse($0, .set, .integers) },
            DataCommand("zscore", arity: 3, .fastRead, keys: .reads, .sortedSet, since: "1.2.0", "Returns the score of a member.") {
                try parse($0, .sortedSet, .values { .score($0.first ?? nil) })
            },
            DataCommand(
                "zmscore", arity: -3, .fastRead, keys: .reads, .sortedSet, since: "6.2.0", complexity: "O(N)",
                "Returns the scores of members."
            ) { try parse($0, .sortedSet, .values { .array($0.map(Reply.score)) }) },
        ]

    /// `command key member …`
    static func parse(_ request: CommandRequest, _ kind: Collection.Kind, _ form: ReplyForm) throws -> ParsedCommand {
        .read(GetMembers(key: try request.key(1), kind: kind, members: try request.values(from: 2)), form)
    }

    var code: OperationCode { .collection(kind == .hash ? 15 : kind == .set ? 34 : 54) }
    var variants: [GetMembers] { [GetMembers(kind: .hash), GetMembers(kind: .set), GetMembers(kind: .sortedSet)] }
    var name: String { kind == .hash ? "hash get" : kind == .set ? "set has" : "sorted set scores" }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.strings(&members)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        let values = try rows.memberValues(members, of: key, kind, budget: context.budget)
        if kind == .set { return .integers(values.map { $0 == nil ? 0 : 1 }) }
        return .values(kind == .hash ? values : values.map { $0.map { Score(bytes: $0).text } })
    }
}

/// Removes fields of a hash, or members of a set or a sorted set. Returns how many existed.
struct RemoveMembers: WriteOperation {
    var key: Key = []
    var kind: Collection.Kind = .hash
    var members: [Bytes] = []

    static let commands: [DataCommand] = [
        command("hdel", .hash, .hash, since: "2.0.0", complexity: "O(N)", "Deletes fields, and the hash with its last one."),
        command("srem", .set, .set, since: "1.0.0", complexity: "O(N)", "Removes members, and the set with its last one."),
        command(
            "zrem", .sortedSet, .sortedSet, since: "1.2.0", complexity: "O(M*log(N))", "Removes members, and the set with its last one."),
    ]

    private static func command(
        _ name: String, _ kind: Collection.Kind, _ group: CommandDescription.Group, since: String, complexity: String, _ summary: String
    ) -> DataCommand {
        DataCommand(name, arity: -3, .fastRemoval, keys: .deletesFromKey, group, since: since, complexity: complexity, summary) {
            .write(RemoveMembers(key: try $0.key(1), kind: kind, members: try $0.values(from: 2)), .integer)
        }
    }

    var code: OperationCode { .collection(kind == .hash ? 11 : kind == .set ? 31 : 51) }
    var isBatchable: Bool { true }
    var variants: [RemoveMembers] { [RemoveMembers(kind: .hash), RemoveMembers(kind: .set), RemoveMembers(kind: .sortedSet)] }
    var name: String { kind == .hash ? "hash remove" : kind == .set ? "set remove" : "sorted set remove" }
    var onlyRemoves: Bool { true }
    var changedHashKey: Key? { kind == .hash ? key : nil }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.strings(&members)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var open = try kind == .hash ? rows.openExistingHash(key) : OpenCollection(existing: key, kind, in: rows) else {
            return .integer(0)
        }
        var count: Int64 = 0
        for name in members {
            guard let member = try rows.member(name, of: open.header) else { continue }
            switch kind {
            case .hash: try open.removeField(member, from: &rows)
            case .sortedSet: try open.removeFromSortedSet(member, from: &rows)
            default: try open.removeMember(member, from: &rows)
            }
            count += 1
        }
        try open.writeHeader(in: &rows, slot: context.slot)
        return .integer(count)
    }

    func events(for key: Key) -> [KeyEvent] { [kind == .hash ? .hash("hdel") : kind == .set ? .set("srem") : .sortedSet("zrem")] }

    var redisCommand: CommandText { "\(kind == .hash ? "HDEL" : kind == .set ? "SREM" : "ZREM") \(key: key) \(members)" }
}

extension RemoveMembers: SlicedWrite {
    var items: [Bytes] {
        get { members }
        set { members = newValue }
    }
    var workPerItem: Int { kind == .sortedSet ? RankIndex.workPerChange : Work.lookUp + Work.write }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context)
    }
}
