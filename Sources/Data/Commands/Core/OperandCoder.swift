package import DecreeRows

/// Visits the operands of an operation: to encode them, to decode them, to measure them, or to find the keys among them.
///
/// There are two layouts. In both, numbers are little-endian, counts are varints, and a string is its length and its bytes. The first key
/// of a write is left out, since it is at the front of the entry.
///
///     OperationCode.kind         the operands in their order. A number has its own width; a list begins with its count.
///     OperationCode.collection   count of keys, and each; count of numbers, and each as i64; count of other strings, and each.
///                                A list has no count of its own, and takes what is left.
package struct OperandCoder {
    fileprivate enum Task: Equatable {
        case write, read
        /// The passes of the collection layout. `count` counts the items of the three lists, each `write…` encodes one list, and
        /// `assignDecoded` assigns the decoded items to the operands.
        case count, writeKeys, writeNumbers, writeStrings, assignDecoded
        case collect, summarize, findKeyUses
        case makeExpiryAbsolute(time: UInt64, zeroesPast: Bool)
    }

    /// The keys and strings that are collected from the operands, or that decoding assigns to them.
    fileprivate struct Lists {
        var keys: [Key] = []
        var strings: [Bytes] = []
        /// Used instead of `strings` if the code has `packsStrings`.
        var packed: PackedStrings?
        var uses: [KeyUse] = []
    }

    fileprivate var task: Task
    private let isCollection: Bool
    // These are optional because each command is visited several times, and releasing even an unused empty array would cost time.
    fileprivate var writer: ByteWriter?
    fileprivate var lists: Lists?
    /// The input being decoded. For `assignDecoded` it holds only the numbers.
    fileprivate var reader = ByteReader(UnsafeRawBufferPointer(start: nil, count: 0))
    /// The entry's first key, which is stored apart from the other operands. Nil once it has been visited.
    fileprivate var firstKey: Key?
    /// The position in each list: how many items the `count` pass has seen, or the `assignDecoded` pass has assigned.
    fileprivate var itemCounts: (keys: Int, numbers: Int, strings: Int) = (0, 0, 0)
    fileprivate var byteCount: Int = 0
    fileprivate var hasTTL: Bool = false
    /// The first decoding error. Later operands keep their previous values.
    fileprivate var failure: CodingError?

    @inline(__always) fileprivate init(_ task: Task, _ code: OperationCode, _ lists: Lists? = nil) {
        self.task = task
        isCollection = code.isCollection
        self.lists = lists
    }

    private var isDecoding: Bool { task == .read || task == .assignDecoded }

    // MARK: Keys and strings

    mutating func key(_ key: inout Key, _ access: KeyUse.Access) {
        switch task {
        case .count: itemCounts.keys += 1
        case .write, .writeKeys: if firstKey.take() == nil { writer?.write(counted: key) }
        case .read: if let first = firstKey.take() { key = first } else { string(&key) }
        case .collect: lists?.keys.append(key)
        case .assignDecoded: key = unwrapOrFail(firstKey.take() ?? lists?.keys.next(&itemCounts.keys)) ?? key
        case .summarize:
            byteCount += key.count + 3
            if firstKey == nil { firstKey = key } else if lists?.keys.append(key) == nil { lists = Lists(keys: [key]) }
        case .findKeyUses: lists?.uses.append(KeyUse(key: key, access: access))
        case .makeExpiryAbsolute, .writeNumbers, .writeStrings: break
        }
    }

    mutating func keys(_ all: inout [Key], _ access: KeyUse.Access) {
        if task == .summarize {
            for var one in all { key(&one, access) }
            return byteCount += isCollection ? 0 : 1
        }
        guard task == .assignDecoded else { return list(&all, []) { $0.key(&$1, access) } }
        all = firstKey.take().map { [$0] } ?? []
        all += lists?.keys.rest(&itemCounts.keys) ?? []
    }

    mutating func string(_ bytes: inout Bytes) {
        switch task {
        case .count: itemCounts.strings += 1
        case .write, .writeStrings: writer?.write(counted: bytes)
        case .read: bytes = read { (reader) throws(CodingError) in try reader.readCounted() } ?? bytes
        case .collect: lists?.strings.append(bytes)
        case .assignDecoded: bytes = unwrapOrFail(lists?.strings.next(&itemCounts.strings)) ?? bytes
        case .summarize: byteCount += bytes.count + 3
        case .writeKeys, .writeNumbers, .findKeyUses, .makeExpiryAbsolute: break
        }
    }

    mutating func strings(_ all: inout [Bytes]) {
        switch task {
        case .collect: if lists?.strings.isEmpty == true { lists?.strings = all } else { lists?.strings += all }
        case .assignDecoded: all = lists?.strings.rest(&itemCounts.strings) ?? []
        case .summarize: byteCount += all.reduce(isCollection ? 0 : 3) { $0 + $1.count + 3 }
        case .write, .read: list(&all, []) { $0.string(&$1) }
        case .count: itemCounts.strings += all.count
        case .writeStrings: for bytes in all { writer?.write(counted: bytes) }
        case .writeKeys, .writeNumbers, .findKeyUses, .makeExpiryAbsolute: break
        }
    }

    /// Visits all strings of an operation whose code has `packsStrings`.
    mutating func strings(_ all: inout PackedStrings) {
        switch task {
        case .collect: lists?.packed = all
        case .assignDecoded: all = unwrapOrFail(lists?.packed) ?? all
        case .summarize: byteCount += all.byteCount
        case .writeStrings:
            guard var own = writer.take() else { return }
            all.write(to: &own)
            writer = own
        case .count, .writeKeys, .writeNumbers, .write, .read, .findKeyUses, .makeExpiryAbsolute: break
        }
    }

    /// Visits an optional final string. Only for the collection layout.
    mutating func trailingString(_ bytes: inout Bytes?) {
        if task == .assignDecoded { bytes = lists?.strings.next(&itemCounts.strings) } else if var present = bytes { string(&present) }
    }

    // MARK: Numbers

    mutating func number<Number: FixedWidthInteger>(_ number: inout Number) {
        switch task {
        case .write: writer?.write(number)
        case .read: number = read { (reader) throws(CodingError) in try reader.read(Number.self) } ?? number
        case .count: itemCounts.numbers += 1
        case .writeNumbers: writer?.write(Int64(truncatingIfNeeded: number))
        case .assignDecoded:
            let wide = try? reader.read(Int64.self)
            number = unwrapOrFail(wide.flatMap { Number.bitWidth == 64 ? Number(truncatingIfNeeded: $0) : Number(exactly: $0) }) ?? 0
        case .summarize: byteCount += isCollection ? 8 : Number.bitWidth / 8
        case .collect, .writeKeys, .writeStrings, .findKeyUses, .makeExpiryAbsolute: break
        }
    }

    /// Visits all remaining numbers. Only for the collection layout.
    mutating func numbers(_ all: inout [Int64]) {
        switch task {
        case .count: itemCounts.numbers += all.count
        case .writeNumbers: for number in all { writer?.write(number) }
        case .assignDecoded: all = (0..<reader.remaining / 8).map { _ in (try? reader.read(Int64.self)) ?? 0 }
        case .summarize: byteCount += 8 * all.count
        case .collect, .writeKeys, .writeStrings, .write, .read, .findKeyUses, .makeExpiryAbsolute: break
        }
    }

    /// Visits an optional last number. Only for the collection layout.
    mutating func trailingNumber(_ value: inout Int64?) {
        if task == .assignDecoded { value = try? reader.read(Int64.self) } else if var present = value { number(&present) }
    }

    mutating func flag(_ flag: inout Bool) {
        var value: UInt8 = flag ? 1 : 0
        number(&value)
        require(value <= 1, "a flag")
        flag = value == 1
    }

    mutating func rawRepresentable<Choice: RawRepresentable>(_ choice: inout Choice) where Choice.RawValue: FixedWidthInteger {
        var value = choice.rawValue
        number(&value)
        if isDecoding { choice = unwrapOrFail(Choice(rawValue: value)) ?? choice }
    }

    /// Visits a TTL. Its encoding is a u8 (0 unlimited, 1 unchanged, 2 milliseconds, 3 time since 1970), followed by an i64 for 2 and 3.
    /// The collection layout always has the i64.
    mutating func timeToLive(_ timeToLive: inout TimeToLive) {
        hasTTL = true
        if case .makeExpiryAbsolute(let time, let zeroesPast) = task {
            timeToLive = zeroesPast && timeToLive.expiry(at: time) == nil ? .until(0) : timeToLive.withAbsoluteExpiry(at: time)
        }
        var (form, amount): (UInt8, Int64) =
            switch timeToLive {
            case .unlimited: (0, 0)
            case .unchanged: (1, 0)
            case .milliseconds(let span): (2, span)
            case .until(let instant): (3, instant)
            }
        number(&form)
        if form >= 2 || isCollection { number(&amount) }
        require(form <= 3, "a time to live")
        timeToLive = form == 0 ? .unlimited : form == 1 ? .unchanged : form == 2 ? .milliseconds(amount) : .until(amount)
    }

    // MARK: Lists and checks

    /// Visits a list whose items consist of operands. Decoding starts each item from `blank`. In the collection layout it must come last.
    mutating func list<Item>(_ items: inout [Item], _ blank: Item, _ operands: (inout OperandCoder, inout Item) -> Void) {
        guard isDecoding else {
            if task == .write { writer?.writeVarint(UInt64(items.count)) }
            if task == .summarize, !isCollection { byteCount += 3 }
            // Visit a copy of each item. Passing the items `inout` would make Swift copy a shared array.
            for var item in items { operands(&self, &item) }
            return
        }
        items = []
        // No capacity is reserved, so a forged count is harmless: the input runs out first.
        let count = task == .read ? read { (reader) throws(CodingError) in try reader.readVarint() } ?? 0 : .max
        while failure == nil, items.count < count, task == .read || !isInputConsumed {
            var item = blank
            operands(&self, &item)
            items.append(item)
        }
    }

    /// Fails decoding unless `condition` holds, to reject bytes that no encoder writes. The bytes come from other nodes, so `apply` may
    /// rely only on what is checked here.
    mutating func require(_ condition: Bool, _ operand: @autoclosure () -> String) {
        if isDecoding, !condition, failure == nil { failure = .malformed(operand()) }
    }

    fileprivate var isInputConsumed: Bool {
        guard task == .assignDecoded else { return firstKey?.isEmpty ?? true }
        return firstKey == nil && reader.remaining == 0 && itemCounts.keys == lists?.keys.count
            && itemCounts.strings == lists?.strings.count
    }

    private mutating func unwrapOrFail<Value>(_ value: Value?) -> Value? {
        require(value != nil, "an operand")
        return value
    }

    private mutating func read<Value>(_ body: (inout ByteReader) throws(CodingError) -> Value) -> Value? {
        guard failure == nil else { return nil }
        do { return try body(&reader) } catch { failure = error }
        return nil
    }
}

extension Array {
    fileprivate func next(_ position: inout Int) -> Element? {
        guard position < count else { return nil }
        position += 1
        return self[position - 1]
    }

    fileprivate func rest(_ position: inout Int) -> [Element] {
        defer { position = count }
        return position == 0 ? self : Array(self[position...])
    }
}

/// A key that an operation names, and how the operation accesses it.
package struct KeyUse: Hashable, Sendable {
    package struct Access: OptionSet, Hashable, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        package static let read = Access(rawValue: 1)
        /// The operation may change the key, but reveals nothing of its value to the client.
        package static let write = Access(rawValue: 2)
        package static let readWrite: Access = [.read, .write]
    }

    package let key: Key
    package let access: Access
}

/// The keys by which a command is routed. Most commands have one, which needs no array.
package enum CommandKeys: Hashable, Sendable {
    case none
    case one(Key)
    case several([Key])

    package var all: [Key] {
        switch self {
        case .none: []
        case .one(let key): [key]
        case .several(let keys): keys
        }
    }

    package var first: Key? { if case .one(let key) = self { key } else { all.first } }
}

struct OperandSummary {
    let keys: CommandKeys
    let byteCount: Int
    let hasTTL: Bool
}

/// The default implementations that are derived from `operands`.
extension DataOperation {
    private func lists(for task: OperandCoder.Task) -> OperandCoder.Lists {
        var copy = self
        var coder = OperandCoder(task, code, OperandCoder.Lists())
        copy.operands(&coder)
        return coder.lists.take() ?? OperandCoder.Lists()
    }

    var summary: OperandSummary {
        var copy = self
        var coder = OperandCoder(.summarize, code)
        copy.operands(&coder)
        let keys: CommandKeys? = coder.firstKey.take().map { first in
            guard coder.lists != nil || hasKeyPatterns else { return .one(first) }
            return .several([first] + (coder.lists?.keys ?? []) + keyPatterns.flatMap(KeyPattern.endKeys))
        }
        return OperandSummary(keys: keys ?? .none, byteCount: coder.byteCount + (code.isCollection ? 16 : 4), hasTTL: coder.hasTTL)
    }

    /// Empty if the operation has no key.
    package var firstKey: Key { routedKeys.first ?? [] }

    package var keyUses: [KeyUse] { lists(for: .findKeyUses).uses }

    /// The keys by which the operation is routed. For a `KeyPattern`, they include the two keys that stand for its matches.
    package var routedKeys: CommandKeys { summary.keys }

    /// Whether the operation reads keys that it does not name.
    package var hasKeyPatterns: Bool { keyPatterns.contains { $0.contains(UInt8(ascii: "*")) } }

    /// The encoded size, possibly overestimated by a few bytes.
    package var byteCount: Int { summary.byteCount }

    /// Returns a copy with relative TTLs converted to times since 1970, so that it has the same effect whenever it is applied. With
    /// `zeroingPast`, a time that has passed becomes 0.
    package func withAbsoluteExpiry(at time: UInt64, zeroingPast: Bool = false) -> Self {
        var copy = self
        var coder = OperandCoder(.makeExpiryAbsolute(time: time, zeroesPast: zeroingPast), code)
        copy.operands(&coder)
        return copy
    }

    /// Returns the keys, and the other non-numeric operands.
    package func keysAndStrings() -> (keys: [Key], strings: [Bytes]) {
        let lists = lists(for: .collect)
        return (lists.keys, lists.packed.map(Array.init) ?? lists.strings)
    }

    /// Encodes the operands. The caller has already written the operation's code.
    package func writeOperands(to writer: inout ByteWriter, withFirstKey: Bool) {
        var copy = self
        var coder = OperandCoder(code.isCollection ? .count : .write, code)
        coder.firstKey = withFirstKey ? nil : []
        coder.writer = exchange(&writer, with: ByteWriter())
        copy.operands(&coder)
        func write(_ list: OperandCoder.Task, count: Int?) {
            if let count { coder.writer?.writeVarint(UInt64(count)) }
            coder.task = list
            if count != 0 { copy.operands(&coder) }
        }
        if code.isCollection {
            write(.writeKeys, count: coder.itemCounts.keys)
            write(.writeNumbers, count: coder.itemCounts.numbers)
            // `PackedStrings` writes its own count.
            write(.writeStrings, count: code.packsStrings ? nil : coder.itemCounts.strings)
        }
        if let filled = coder.writer.take() { writer = filled }
    }

    /// Decodes an operation with this one's code from `reader`. `firstKey` is nil if the encoded operands include all keys.
    package func decoded(from reader: inout ByteReader, firstKey: Key?) throws(CodingError) -> Self {
        var copy = self
        var coder = OperandCoder(code.isCollection ? .assignDecoded : .read, code)
        if code.isCollection {
            let keyCount = try reader.readVarint()
            guard keyCount > 0 else { throw .malformed("the keys of a command on collections") }
            var keys: [Key] = []
            while keys.count + (firstKey == nil ? 0 : 1) < keyCount { keys.append(try reader.readCounted()) }
            coder.reader = ByteReader(try reader.readView(8 * reader.readCount()))
            coder.lists =
                try code.packsStrings
                ? OperandCoder.Lists(keys: keys, packed: PackedStrings(from: &reader))
                : OperandCoder.Lists(keys: keys, strings: reader.readList())
        } else {
            coder.reader = reader
        }
        coder.firstKey = firstKey
        copy.operands(&coder)
        if !code.isCollection { reader = coder.reader }
        if let failure = coder.failure { throw failure }
        guard coder.isInputConsumed, copy.code.number == code.number else { throw .malformed("the operands of \(name)") }
        return copy
    }
}
