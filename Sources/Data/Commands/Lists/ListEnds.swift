import DecreeRESP
import DecreeRows

/// Adds elements at one end. Returns the new length.
struct ListPush: WriteOperation {
    var key: Key = []
    var end: ListEnd = .left
    var onlyIfExists: Bool = false
    var elements: [Bytes] = []

    static let commands: [DataCommand] = [
        command("lpush", .left, since: "1.0.0", "Adds elements at the beginning, and returns the new length."),
        command("rpush", .right, since: "1.0.0", "Adds elements at the end, and returns the new length."),
        command("lpushx", .left, onlyIfExists: true, since: "2.2.0", "Adds elements at the beginning of a list that exists."),
        command("rpushx", .right, onlyIfExists: true, since: "2.2.0", "Adds elements at the end of a list that exists."),
    ]

    private static func command(_ name: String, _ end: ListEnd, onlyIfExists: Bool = false, since: String, _ summary: String) -> DataCommand
    {
        DataCommand(name, arity: -3, .fastWrite, keys: .insertsIntoKey, .list, since: since, complexity: "O(N)", summary) {
            .write(ListPush(key: try $0.key(1), end: end, onlyIfExists: onlyIfExists, elements: try $0.values(from: 2)), .integer)
        }
    }

    var code: OperationCode { .collection(70) }
    var isBatchable: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.rawRepresentable(&end)
        coder.flag(&onlyIfExists)
        coder.strings(&elements)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        var list = try OpenCollection(key, .list, in: rows)
        if onlyIfExists, list.header.count == 0 { return .integer(0) }
        for element in elements { try list.push(element, at: end, in: &rows) }
        try list.writeHeader(in: &rows, slot: context.slot)
        return .integer(Int64(clamping: list.header.count))
    }

    func events(for key: Key) -> [KeyEvent] { [end.pushEvent] }

    var redisCommand: CommandText {
        let name: CommandText = onlyIfExists ? (end == .left ? "LPUSHX" : "RPUSHX") : (end == .left ? "LPUSH" : "RPUSH")
        return "\(name) \(key: key) \(elements)"
    }
}

/// Removes elements from the first list that has any. Returns them as `PopResult`.
struct ListPop: PopOperation {
    var keys: [Key] = []
    var end: ListEnd = .left
    var count: Int64 = 1

    static let commands: [DataCommand] = [
        popCommand("lpop", .left, "Removes and returns the first elements."),
        popCommand("rpop", .right, "Removes and returns the last elements."),
        blockingPopCommand("blpop", .left, "Waits for an element, and removes and returns the first one."),
        blockingPopCommand("brpop", .right, "Waits for an element, and removes and returns the last one."),
        DataCommand(
            "lmpop", arity: -4, [.write, .movableKeys], keys: .counted(at: 1, .readWrite, .access, .delete), .list, since: "7.0.0",
            complexity: "O(N)", "Removes and returns elements of the first list that has any."
        ) { try parseMultiKeyPop($0, at: 1).command },
        DataCommand(
            "blmpop", arity: -5, [.write, .movableKeys, .blocking], keys: .counted(at: 2, .readWrite, .access, .delete), .list,
            since: "7.0.0", complexity: "O(N)", "Waits for elements, and removes and returns some."
        ) {
            let (command, keys) = try parseMultiKeyPop($0, at: 2)
            return .blocking(command, Blocking(keys: keys, awaited: .elements(.list), timeoutMilliseconds: try $0.timeout(1)))
        },
    ]

    /// `LPOP key [count]`
    private static func popCommand(_ name: String, _ end: ListEnd, _ summary: String) -> DataCommand {
        DataCommand(name, arity: -2, .fastRemoval, keys: .readsAndDeletes, .list, since: "1.0.0", complexity: "O(N)", summary) {
            guard $0.count <= 3 else { throw RequestError.wrongArity(name) }
            let count = try $0.optionalPopCount()
            let pop = ListPop(keys: [try $0.key(1)], end: end, count: count ?? 1)
            if count == nil { return .write(pop, .popped(from: pop.keys, else: .null) { _, elements in .string(elements.first ?? nil) }) }
            return .write(pop, .popped(from: pop.keys) { _, elements in .strings(elements) })
        }
    }

    /// `BLPOP key … timeout`
    private static func blockingPopCommand(_ name: String, _ end: ListEnd, _ summary: String) -> DataCommand {
        DataCommand(
            name, arity: -3, [.write, .blocking], keys: .run(1, -2, [.readWrite, .access, .delete]), .list, since: "2.0.0", summary
        ) {
            let timeout = try $0.timeout($0.count - 1)
            let keys = try $0.keys(1..<$0.count - 1)
            return .blocking(
                .write(ListPop(keys: keys, end: end), .popped(from: keys) { name, elements in .strings([name] + elements) }),
                Blocking(keys: keys, awaited: .elements(.list), timeoutMilliseconds: timeout))
        }
    }

    /// `numkeys key … <LEFT | RIGHT> [COUNT count]`
    private static func parseMultiKeyPop(_ request: CommandRequest, at index: Int) throws(RequestError) -> (
        command: ParsedCommand, keys: [Key]
    ) {
        let (keys, next) = try request.countedKeys(at: index)
        guard next < request.count else { throw .syntax }
        let pop = ListPop(keys: keys, end: try ListEnd(request, next), count: try request.popCount(at: next + 1))
        return (.write(pop, .popped(from: keys) { name, elements in .array([.bulk(name), .strings(elements)]) }), keys)
    }

    var code: OperationCode { .collection(71) }
    var onlyRemoves: Bool { true }
    var mayAnswerManyElements: Bool { count > 1 }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.keys(&keys, .readWrite)
        coder.rawRepresentable(&end)
        coder.number(&count)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        for (index, key) in keys.enumerated() {
            guard var list = try OpenCollection(existing: key, .list, in: rows) else { continue }
            var answer = BoundedAnswer()
            var taken: [Element] = []
            if count == 1, let element = try rows.listElement(at: end, of: list.header) {
                answer.append(element.value)
                taken.append(element)
            } else if count > 0 {
                try rows.forEachListElement(from: end, of: list.header) { element in
                    answer.append(element.value)
                    taken.append(element)
                    return taken.count < count && !answer.isTooLong
                }
            }
            guard !answer.isTooLong else { return .failed(.answersTooLarge) }
            try list.removeListElements(taken.map(ElementRemoval.init), from: &rows)
            try list.writeHeader(in: &rows, slot: context.slot)
            return PopResult(keyIndex: index, values: Array(answer.values)).outcome
        }
        return PopResult.emptyOutcome
    }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        for (index, key) in keys.enumerated() where count > 1 {
            guard var list = try OpenCollection(existing: key, .list, in: rows) else { continue }
            if progress.tryChargingWholePop(count, from: list.header, work: 1 + Work.write) { break }
            let range = ListPositions(list.header).range(from: end)
            if !progress.isRemoving {
                guard try progress.readPopAnswer(range, of: list.header, in: rows, valueCount: Int(count), { [$0.value] }) else {
                    return nil
                }
                guard progress.beginRemoving(in: context) else { return .failed(.answersTooLarge) }
            }
            let (removals, isLast) = try progress.nextRemovals(
                in: range, of: list.header, rows, limit: progress.strings.count - progress.count)
            try list.removeListElements(removals, from: &rows)
            try list.writeHeader(in: &rows, slot: context.slot)
            progress.count += removals.count
            return isLast ? PopResult(keyIndex: index, values: progress.strings).outcome : nil
        }
        return try apply(to: &rows, in: context)
    }

    func events(for key: Key) -> [KeyEvent] { [end.popEvent] }

    func compensatingWrite(_ outcome: Outcome) -> (any WriteOperation)? {
        PopResult(outcome, from: keys).map { ListPush(key: keys[$0.keyIndex], end: end, elements: $0.values.compactMap(\.self).reversed()) }
    }

    var redisCommand: CommandText {
        guard keys.count == 1 else { return "LMPOP \(keys.count) \(keys: keys) \(end.word) COUNT \(count)" }
        return "\(end == .left ? "LPOP" : "RPOP") \(keys: keys) \("\(count)", if: count != 1)"
    }
}

/// Moves an element from one list to another, or to the same one. Returns the element.
struct ListMove: WriteOperation {
    var source: Key = []
    var destination: Key = []
    var from: ListEnd = .left
    var to: ListEnd = .left

    static let commands: [DataCommand] = [
        DataCommand(
            "lmove", arity: 5, .slowWrite, keys: .movesElement, .list, since: "6.2.0",
            "Moves an element to another list, and returns it."
        ) { try parse($0, from: ListEnd($0, 3), to: ListEnd($0, 4)) },
        DataCommand(
            "rpoplpush", arity: 3, .slowWrite, keys: .movesElement, .list, since: "1.2.0",
            "Moves the last element to the beginning of another list."
        ) { try parse($0, from: .right, to: .left) },
        DataCommand(
            "blmove", arity: 6, .slowWrite + [.blocking], keys: .movesElement, .list, since: "6.2.0",
            "Waits for an element, moves it to another list, and returns it."
        ) { try parse($0, timeout: $0.timeout(5), from: ListEnd($0, 3), to: ListEnd($0, 4)) },
        DataCommand(
            "brpoplpush", arity: 4, .slowWrite + [.blocking], keys: .movesElement, .list, since: "2.2.0",
            "Waits for an element, and moves it to the beginning of another list."
        ) { try parse($0, timeout: $0.timeout(3), from: .right, to: .left) },
    ]

    private static func parse(_ request: CommandRequest, timeout: Int64? = nil, from: ListEnd, to: ListEnd) throws -> ParsedCommand {
        let move = ListMove(source: try request.key(1), destination: try request.key(2), from: from, to: to)
        guard let timeout else { return .write(move, .value) }
        return .blocking(.write(move, .value), Blocking(keys: [move.source], awaited: .elements(.list), timeoutMilliseconds: timeout))
    }

    var code: OperationCode { .collection(76) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&source, .readWrite)
        coder.key(&destination, .write)
        coder.rawRepresentable(&from)
        coder.rawRepresentable(&to)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var list = try OpenCollection(existing: source, .list, in: rows) else { return .value(nil) }
        // A destination of the wrong type must fail before the source changes.
        _ = try rows.collection(of: destination, .list)
        guard let element = try rows.listElement(at: from, of: list.header) else { return .value(nil) }
        if destination == source, list.header.count == 1 { return .value(element.value) }
        try list.removeListElements([ElementRemoval(element)], from: &rows)
        if destination != source {
            try list.writeHeader(in: &rows, slot: context.slot)
            list = try OpenCollection(destination, .list, in: rows)
        }
        try list.push(element.value, at: to, in: &rows)
        try list.writeHeader(in: &rows, slot: context.slot)
        return .value(element.value)
    }

    func events(for key: Key) -> [KeyEvent] { (key == source ? [from.popEvent] : []) + (key == destination ? [to.pushEvent] : []) }

    var redisCommand: CommandText { "LMOVE \(key: source) \(key: destination) \(from.word) \(to.word)" }
}

extension ListPush: SlicedWrite {
    var items: [Bytes] {
        get { elements }
        set { elements = newValue }
    }
    var workPerItem: Int { Work.write }
    var onlyAdds: Bool { !onlyIfExists }

    func combinedOutcome(_ outcomes: [Outcome]) -> Outcome { outcomes[outcomes.count - 1] }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context)
    }
}
