import DecreeRESP
import DecreeRows

/// Returns all fields, all values, or both, alternating.
struct HashAll: ReadOperation {
    var key: Key = []
    var withFields: Bool = true
    var withValues: Bool = true

    static let commands: [DataCommand] = [
        command("hgetall", .values { .stringMap($0) }, "Returns all fields and values."),
        command("hkeys", withValues: false, .values, "Returns all fields."),
        command("hvals", withFields: false, .values, "Returns all values."),
    ]

    private static func command(_ name: String, withFields: Bool = true, withValues: Bool = true, _ form: ReplyForm, _ summary: String)
        -> DataCommand
    {
        DataCommand(name, arity: 2, [.readonly], keys: .reads, .hash, tips: [.anyOrder], since: "2.0.0", complexity: "O(N)", summary) {
            .read(HashAll(key: try $0.key(1), withFields: withFields, withValues: withValues), form)
        }
    }

    var code: OperationCode { .collection(16) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.flag(&withFields)
        coder.flag(&withValues)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let hash = try rows.collection(of: key, .hash) else { return .values([]) }
        let due = try rows.expiredFields(of: hash)
        var answer = BoundedAnswer(expecting: Int(clamping: hash.count &* 2))
        try rows.checkReadFitsLimit(elementCount: hash.count)
        if due.isEmpty, hash.count > SmallCollection.countMax,
            try rows.tryReadingInPlace(
                MemberSubkey.all, of: hash.id,
                { subkey, value in
                    if withFields { answer.append(copying: MemberSubkey.member(inPlace: subkey)) }
                    if withValues { answer.append(copying: value) }
                    return !answer.isTooLong
                })
        {
            return answer.outcome
        }
        try rows.forEachMember(of: hash, isOrdered: context.isAtLeastLevel4) { element in
            if !due.isEmpty, due.contains(element.subkey) { return true }
            if withFields { answer.append(nameAt: element.subkey) }
            if withValues { answer.append(element.value) }
            return !answer.isTooLong
        }
        return answer.outcome
    }
}

/// Returns whether a field exists, or the length of its value.
struct HashInspect: ReadOperation {
    var key: Key = []
    var field: Bytes = []
    var answersLength: Bool = false

    static let commands: [DataCommand] = [
        DataCommand("hexists", arity: 3, .fastRead, keys: .inspectsKey, .hash, since: "2.0.0", "Says whether a field exists.") {
            .read(HashInspect(key: try $0.key(1), field: try $0.value(2)), .integer)
        },
        DataCommand("hstrlen", arity: 3, .fastRead, keys: .inspectsKey, .hash, since: "3.2.0", "Returns the length of a field's value.") {
            .read(HashInspect(key: try $0.key(1), field: try $0.value(2), answersLength: true), .integer)
        },
    ]

    var code: OperationCode { .collection(answersLength ? 18 : 17) }
    var variants: [HashInspect] { [HashInspect(), HashInspect(answersLength: true)] }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.string(&field)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let value = try rows.memberValues([field], of: key, .hash)[0] else { return .integer(0) }
        return .integer(answersLength ? Int64(value.count) : 1)
    }
}
