import RESP
import Rows

/// Replaces the element at an index.
struct ListSet: WriteOperation {
    var key: Key = []
    var index: Int64 = 0
    var element: Bytes = []

    static let commands: [DataCommand] = .single(
        "lset", arity: 4, .slowWrite, keys: .updates, .list, since: "1.0.0", "Sets the element at an index."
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
        try list.finish(in: &rows, slot: context.slot)
        return .done
    }

    func events(for key: Key) -> [KeyEvent] { [.list("lset")] }
}

/// Inserts an element beside the first one that equals the pivot. Returns the new length, or -1 without such a pivot.
struct ListInsert: WriteOperation {
    var key: Key = []
    var side: ListEnd = .left
    var pivot: Bytes = []
    var element: Bytes = []

    static let commands: [DataCommand] = .single(
        "linsert", arity: 5, .slowWrite, keys: .inserts, .list, since: "2.2.0", complexity: "O(N)",
        "Inserts an element before or after another one."
    ) {
        guard $0.isWord(2, "BEFORE") || $0.isWord(2, "AFTER") else { throw RequestError.syntax }
        let side: ListEnd = $0.isWord(2, "AFTER") ? .right : .left
        return .write(ListInsert(key: try $0.key(1), side: side, pivot: try $0.value(3), element: try $0.value(4)), .integer)
    }

    var code: OperationCode { .collection(73) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.choice(&side)
        coder.string(&pivot)
        coder.string(&element)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var list = try OpenCollection(existing: key, .list, in: rows) else { return .integer(0) }
        var (before, found, after): (UInt64?, UInt64?, UInt64?)
        try rows.forEachElement(in: ListPositions.all, of: list.header) { candidate in
            let position = ListPositions.position(of: candidate)
            if found != nil { after = position } else if candidate.value == pivot { found = position } else { before = position }
            return after == nil
        }
        guard let found else { return .integer(-1) }
        if let neighbour = side == .right ? after : before {
            try insert(between: min(found, neighbour), max(found, neighbour), in: &list, &rows)
        } else {
            try list.push(element, at: side, in: &rows)
        }
        try list.finish(in: &rows, slot: context.slot)
        return .integer(Int64(clamping: list.header.count))
    }

    private func insert(between lower: UInt64, _ upper: UInt64, in list: inout OpenCollection, _ rows: inout some Rows) throws {
        var (lower, positions) = (lower, ListPositions(list.header))
        // After many insertions the gap is used up. Then all elements before it move one step to the left.
        if upper - lower < 2 {
            var pages = ElementPages(ElementRange(from: ListPositions.all.lower, to: ListPositions.subkey(upper)), of: list.header)
            while case let page = try pages.next(from: rows), !page.isEmpty {
                for moved in page {
                    let subkey = ListPositions.subkey(ListPositions.position(of: moved) &- ListPositions.step)
                    try list.remove(moved, from: &rows)
                    try list.put(moved.value, at: subkey, insteadOf: nil, in: &rows)
                }
            }
            positions.first &-= ListPositions.step
            lower &-= ListPositions.step
        }
        let position = lower + (upper - lower) / 2
        try list.put(element, at: ListPositions.subkey(position), insteadOf: nil, in: &rows)
        positions.inserted(position)
        list.header.count += 1
        list.header.details = positions.details
    }

    func events(for key: Key) -> [KeyEvent] { [.list("linsert")] }
}

/// Removes elements that equal a value. Returns how many.
struct ListRemove: WriteOperation {
    var key: Key = []
    /// A negative count removes from the end, and 0 removes all.
    var count: Int64 = 0
    var element: Bytes = []

    static let commands: [DataCommand] = .single(
        "lrem", arity: 4, [.write], keys: .deletes, .list, since: "1.0.0", complexity: "O(N)", "Removes elements that equal a value."
    ) { .write(ListRemove(key: try $0.key(1), count: try $0.integer(2), element: try $0.value(3)), .integer) }

    var code: OperationCode { .collection(74) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.number(&count)
        coder.string(&element)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var list = try OpenCollection(existing: key, .list, in: rows) else { return .integer(0) }
        var found: [ElementRemoval] = []
        try rows.forEachListElement(from: count < 0 ? .right : .left, of: list.header) {
            if $0.value == element { found.append(ElementRemoval($0)) }
            return count == 0 || found.count < count.magnitude
        }
        try list.removeListElements(found, from: &rows)
        try list.finish(in: &rows, slot: context.slot)
        return .integer(Int64(found.count))
    }

    func events(for key: Key) -> [KeyEvent] { [.list("lrem")] }
}

/// Keeps only the elements from one index to another.
struct ListTrim: WriteOperation {
    var key: Key = []
    var first: Int64 = 0
    var last: Int64 = 0

    static let commands: [DataCommand] = .single(
        "ltrim", arity: 4, [.write], keys: .deletes, .list, since: "1.0.0", complexity: "O(N)",
        "Removes all elements outside a range of indexes."
    ) { .write(ListTrim(key: try $0.key(1), first: try $0.integer(2), last: try $0.integer(3)), .ok) }

    var code: OperationCode { .collection(75) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.number(&first)
        coder.number(&last)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var list = try OpenCollection(existing: key, .list, in: rows) else { return .done }
        guard let kept = list.header.indexes(first, last) else {
            _ = try rows.remove(key)
            return .done
        }
        var removed: [ElementRemoval] = []
        let afterCount = Int64(clamping: list.header.count) - 1 - kept.upperBound
        for (count, end) in [(kept.lowerBound, ListEnd.left), (afterCount, .right)] where count > 0 {
            removed += try rows.removals(in: ListPositions(list.header).range(from: end), of: list.header, limit: Int(count))
        }
        try list.removeListElements(removed, from: &rows)
        try list.finish(in: &rows, slot: context.slot)
        return .done
    }

    func events(for key: Key) -> [KeyEvent] { [.list("ltrim")] }
}
