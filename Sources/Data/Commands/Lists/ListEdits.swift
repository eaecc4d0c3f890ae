import DecreeRESP
import DecreeRows

struct ListSet: WriteOperation {
    var key: Key = []
    var index: Int64 = 0
    var element: Bytes = []

    static let commands: [DataCommand] = .single(
        "lset", arity: 4, .slowWrite, keys: .updatesKey, .list, since: "1.0.0", "Sets the element at an index."
    ) { .write(ListSet(key: try $0.key(1), index: try $0.integer(2), element: try $0.value(3)), .ok) }

    var code: OperationCode { .collection(72) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.number(&index)
        coder.string(&element)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var list = try OpenCollection(existing: key, .list, in: rows) else { return .failed(.noSuchKey) }
        guard let old = try rows.listElement(atIndex: index, of: list.header) else { return .failed(.indexOutOfRange) }
        try list.put(element, at: old.subkey, insteadOf: old.value, in: &rows)
        try list.writeHeader(in: &rows, slot: context.slot)
        return .done
    }

    /// Runs one step. If the elements are unevenly spaced, it counts from the nearer end to find the index. `progress.count` is the count
    /// so far.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard var list = try OpenCollection(existing: key, .list, in: rows), let index = list.header.indexes(index, index)?.lowerBound,
            case let positions = ListPositions(list.header), !positions.areEvenlySpaced(list.header.count)
        else { return try apply(to: &rows, in: context) }
        let after = Int(clamping: list.header.count) - 1 - Int(index)
        let before = Int(index)
        var passed = progress.count
        var found = Element?.none
        let isDone = try progress.scan(positions.range(from: after < before ? .right : .left), of: list.header, in: rows) {
            if passed == min(before, after) { found = $0 } else { passed += 1 }
            return found == nil
        }
        progress.count = passed
        guard let found else { return isDone ? .failed(.indexOutOfRange) : nil }
        try list.put(element, at: found.subkey, insteadOf: found.value, in: &rows)
        try list.writeHeader(in: &rows, slot: context.slot)
        return .done
    }

    func events(for key: Key) -> [KeyEvent] { [.list("lset")] }

    var redisCommand: CommandText { "LSET \(key: key) \(index) \(element)" }
}

/// Inserts an element beside the first one that equals the pivot. Returns the new length, or -1 without such a pivot.
struct ListInsert: SteppedWrite {
    var key: Key = []
    var pivotSide: ListEnd = .left
    var pivot: Bytes = []
    var element: Bytes = []

    static let commands: [DataCommand] = .single(
        "linsert", arity: 5, .slowWrite, keys: .insertsIntoKey, .list, since: "2.2.0", complexity: "O(N)",
        "Inserts an element before or after another one."
    ) {
        guard $0.isWord(2, "BEFORE") || $0.isWord(2, "AFTER") else { throw RequestError.syntax }
        let pivotSide: ListEnd = $0.isWord(2, "AFTER") ? .right : .left
        return .write(ListInsert(key: try $0.key(1), pivotSide: pivotSide, pivot: try $0.value(3), element: try $0.value(4)), .integer)
    }

    var code: OperationCode { .collection(73) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.rawRepresentable(&pivotSide)
        coder.string(&pivot)
        coder.string(&element)
    }

    /// Runs one step. Phase 0 searches for the pivot. `progress.numbers` holds the positions of the element before the pivot, the pivot,
    /// and the element after it; 0 for none.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard var list = try OpenCollection(existing: key, .list, in: rows) else { return .integer(0) }
        if progress.phase == 0 {
            var found = progress.numbers.isEmpty ? [0, 0, 0] : progress.numbers
            let isDone = try progress.scan(ListPositions(list.header).range(from: .left), of: list.header, in: rows) { candidate in
                found[found[1] != 0 ? 2 : candidate.value == pivot ? 1 : 0] = ListPositions.position(of: candidate)
                return found[2] == 0
            }
            progress.numbers = found
            guard isDone else { return nil }
            progress.phase = 1
        }
        let found = progress.numbers[1]
        let neighbour = progress.numbers[pivotSide == .right ? 2 : 0]
        guard found != 0 else { return .integer(-1) }
        if neighbour == 0 { try list.push(element, at: pivotSide, in: &rows) }
        let isDone = try neighbour == 0 || insert(between: min(found, neighbour), max(found, neighbour), &progress, in: &list, &rows)
        try list.writeHeader(in: &rows, slot: context.slot)
        return isDone ? .integer(Int64(clamping: list.header.count)) : nil
    }

    /// Inserts the element between two positions. Returns false if more steps are needed.
    private func insert(
        between lower: UInt64, _ upper: UInt64, _ progress: inout WriteProgress, in list: inout OpenCollection, _ rows: inout some Rows
    ) throws -> Bool {
        var lower = lower
        var positions = ListPositions(list.header)
        // If earlier insertions used up the gap, widen it by moving all preceding elements left by `spacing`.
        if upper - lower < 2 {
            let before = ElementRange(from: ListPositions.all.lower, to: ListPositions.subkey(upper))
            let (page, isLast) = try progress.page(of: before, list.header, in: rows, work: 2 * Work.write)
            for moved in page {
                let subkey = ListPositions.subkey(ListPositions.position(of: moved) &- ListPositions.spacing)
                try list.remove(moved, from: &rows)
                try list.put(moved.value, at: subkey, insteadOf: nil, in: &rows)
            }
            guard isLast else { return false }
            positions.first &-= ListPositions.spacing
            lower &-= ListPositions.spacing
        }
        let position = lower + (upper - lower) / 2
        try list.put(element, at: ListPositions.subkey(position), insteadOf: nil, in: &rows)
        positions.recordInsertion(position)
        list.header.count += 1
        list.header.details = positions.details
        return true
    }

    func events(for key: Key) -> [KeyEvent] { [.list("linsert")] }

    var redisCommand: CommandText { "LINSERT \(key: key) \(pivotSide == .left ? "BEFORE" : "AFTER") \(pivot) \(element)" }
}

/// Removes elements that equal a value, and returns the number removed.
struct ListRemove: SteppedWrite {
    var key: Key = []
    /// How many to remove. A negative count removes from the end, and 0 removes all.
    var count: Int64 = 0
    var element: Bytes = []

    static let commands: [DataCommand] = .single(
        "lrem", arity: 4, [.write], keys: .deletesFromKey, .list, since: "1.0.0", complexity: "O(N)", "Removes elements that equal a value."
    ) { .write(ListRemove(key: try $0.key(1), count: try $0.integer(2), element: try $0.value(3)), .integer) }

    var code: OperationCode { .collection(74) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.number(&count)
        coder.string(&element)
    }

    /// Scans the next page, and removes its matches. `progress.count` is the number of elements removed so far.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard var list = try OpenCollection(existing: key, .list, in: rows) else { return .integer(Int64(progress.count)) }
        let range = ListPositions(list.header).range(from: count < 0 ? .right : .left)
        let earlierCount = progress.count
        var found: [ElementRemoval] = []
        // Charge some write work for each element, since any of them may have to be removed.
        let isDone = try progress.scan(range, of: list.header, in: rows, work: Work.write / 3, expected: ElementPages.firstPageSize) {
            if $0.value == element { found.append(ElementRemoval($0)) }
            return count == 0 || earlierCount + found.count < count.magnitude
        }
        try list.removeListElements(found, from: &rows)
        try list.writeHeader(in: &rows, slot: context.slot)
        progress.count += found.count
        return isDone ? .integer(Int64(progress.count)) : nil
    }

    func events(for key: Key) -> [KeyEvent] { [.list("lrem")] }

    var redisCommand: CommandText { "LREM \(key: key) \(count) \(element)" }
}

/// Keeps only the elements from one index to another.
struct ListTrim: SteppedWrite {
    var key: Key = []
    var first: Int64 = 0
    var last: Int64 = 0

    static let commands: [DataCommand] = .single(
        "ltrim", arity: 4, [.write], keys: .deletesFromKey, .list, since: "1.0.0", complexity: "O(N)",
        "Removes all elements outside a range of indexes."
    ) { .write(ListTrim(key: try $0.key(1), first: try $0.integer(2), last: try $0.integer(3)), .ok) }

    var code: OperationCode { .collection(75) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.number(&first)
        coder.number(&last)
    }

    /// Runs one step. `progress.numbers` holds how many elements remain to be removed at each end.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard var list = try OpenCollection(existing: key, .list, in: rows) else { return .done }
        if progress.numbers.isEmpty {
            guard let kept = list.header.indexes(first, last) else {
                _ = try rows.remove(key)
                return .done
            }
            progress.numbers = [UInt64(kept.lowerBound), list.header.count - 1 - UInt64(kept.upperBound)]
        }
        var removed = [ElementRemoval]()
        var isDone = true
        for (index, end) in [ListEnd.left, .right].enumerated() where isDone && progress.numbers[index] > 0 {
            let range = ListPositions(list.header).range(from: end)
            let found = try progress.nextRemovals(in: range, of: list.header, rows, limit: Int(clamping: progress.numbers[index]))
            progress.numbers[index] -= UInt64(found.removals.count)
            removed = removed + found.removals
            isDone = found.isLast
        }
        try list.removeListElements(removed, from: &rows)
        try list.writeHeader(in: &rows, slot: context.slot)
        return isDone ? .done : nil
    }

    func events(for key: Key) -> [KeyEvent] { [.list("ltrim")] }

    var redisCommand: CommandText { "LTRIM \(key: key) \(first) \(last)" }
}
