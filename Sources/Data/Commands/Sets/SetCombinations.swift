import DecreeRESP
import DecreeRows

/// Returns the union, intersection or difference of sets, or only its size.
struct SetCombine: ReadOperation {
    var keys: [Key] = []
    var operation: SetOperation = .union
    /// If set, the operation only counts the members, up to this limit. 0 means no limit.
    var countLimit: Int64?

    static let commands: [DataCommand] = [
        command(.union, "Returns the union of sets."), command(.intersection, "Returns what is in all of the sets."),
        command(.difference, "Returns what is in the first set and in no other."),
        DataCommand(
            "sintercard", arity: -3, [.readonly, .movableKeys], keys: .counted(at: 1, .readOnly, .access), .set, since: "7.0.0",
            complexity: "O(N*M)", "Returns how many members the sets have in common."
        ) {
            let (keys, next) = try $0.countedKeys(at: 1)
            return .read(SetCombine(keys: keys, operation: .intersection, countLimit: try $0.cardinalityLimit(at: next)), .integer)
        },
    ]

    private static func command(_ operation: SetOperation, _ summary: String) -> DataCommand {
        DataCommand(
            "s\(operation.commandStem)", arity: -2, [.readonly], keys: .all(.readOnly, .access), .set, tips: [.anyOrder], since: "1.0.0",
            complexity: operation.complexity, summary
        ) { .read(SetCombine(keys: try $0.keys(from: 1), operation: operation), .members) }
    }

    var code: OperationCode { .collection(36) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.keys(&keys, .read)
        coder.rawRepresentable(&operation)
        var onlyCounts: Int64? = countLimit == nil ? nil : 1
        coder.trailingNumber(&onlyCounts)
        coder.trailingNumber(&countLimit)
        coder.require(onlyCounts == (countLimit == nil ? nil : 1), "the limit of a count")
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        if let countLimit {
            var count: Int64 = 0
            try operation.forEachMember(of: keys, in: rows, isOrdered: false) { _ in
                count += 1
                return count != countLimit
            }
            return .integer(count)
        }
        var answer = BoundedAnswer()
        try operation.forEachMember(of: keys, in: rows, isOrdered: context.isAtLeastLevel4) { subkey in
            answer.append(nameAt: subkey)
            return !answer.isTooLong
        }
        // Redis collects a union or a difference in a new set, which sorts integers.
        guard context.isAtLeastLevel4, keys.count > 1, operation != .intersection, answer.count <= SmallCollection.intsetCountMax,
            case let members = Array(answer.values),
            let ascending = SmallCollection.ascendingIndexes(of: members, { $0?.asInteger })
        else { return answer.outcome }
        return .values(ascending.map { members[$0] })
    }
}

/// Stores the union, intersection or difference of sets. Returns its size.
struct SetCombineInto: WriteOperation {
    var destination: Key = []
    var sources: [Key] = []
    var operation: SetOperation = .union

    static let commands: [DataCommand] = [SetOperation.union, .intersection, .difference].map { operation in
        DataCommand(
            "s\(operation.commandStem)store", arity: -3, .slowWrite, keys: .one(.overwrite, .update) + .run(2, -1, [.readOnly, .access]),
            .set,
            since: "1.0.0", complexity: operation.complexity, "Stores the \(operation) of sets."
        ) { .write(SetCombineInto(destination: try $0.key(1), sources: try $0.keys(from: 2), operation: operation), .integer) }
    }

    var code: OperationCode { .collection(37) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&destination, .write)
        coder.keys(&sources, .read)
        coder.rawRepresentable(&operation)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var subkeys: [Bytes] = []
        try operation.forEachMember(of: sources, in: rows, isOrdered: context.isAtLeastLevel4) {
            subkeys.append($0)
            return true
        }
        var set = try OpenCollection(replacing: destination, .set, in: &rows)
        for subkey in subkeys { try set.addNewMember(at: subkey, in: &rows, context) }
        try set.writeHeader(in: &rows, expiry: .never, slot: context.slot)
        return .integer(Int64(subkeys.count))
    }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        if progress.phase == 0 { return try applyIfWithinBudget(&progress, to: &rows, in: context) }
        let sets = try sources.map { try rows.collection(of: $0, .set) }
        var draft = OpenCollection(draft: progress, .set, for: destination, in: &rows)
        let isDone = try operation.scanSources(sets, isOrdered: context.isAtLeastLevel4, &progress, in: &rows) { member, index, rows in
            guard try operation.includes(member.subkey, of: sets, at: index, in: rows) else { return }
            try draft.addMember(MemberSubkey.member(member.subkey), in: &rows, context)
        }
        progress.draft = draft.header
        guard isDone else { return nil }
        try draft.storeDraft(in: &rows, slot: context.slot)
        return .count(draft.header.count)
    }

    func events(for key: Key) -> [KeyEvent] { [.set("s\(operation.commandStem)store")] }

    var redisCommand: CommandText {
        let name = "S\(operation.commandStem.uppercased())STORE"
        return "\(Bytes(name.utf8)) \(key: destination) \(keys: sources)"
    }
}

extension SetOperation {
    fileprivate var complexity: String { self == .intersection ? "O(N*M)" : "O(N)" }

    /// Calls `body` once with the subkey of each member of the result, until it returns false.
    fileprivate func forEachMember(of keys: [Key], in rows: some ReadableRows, isOrdered: Bool, _ body: (Bytes) -> Bool) throws {
        let sets = try keys.map { try rows.collection(of: $0, .set) }
        var seen = Set<Bytes>()
        var isWanted = true
        for (index, set) in sourcesToScan(of: sets) where isWanted {
            try rows.forEachMember(of: set, isOrdered: isOrdered) { element in
                let isNew = self != .union || sets.count == 1 || seen.insert(element.subkey).inserted
                if isNew, try includes(element.subkey, of: sets, at: index, in: rows) { isWanted = body(element.subkey) }
                return isWanted
            }
        }
    }
}
