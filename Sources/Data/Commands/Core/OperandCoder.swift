package import DecreeRows

/// Visits the operands of an operation: to encode them, to decode them, to measure them, or to find the keys among them.
///
/// There are two layouts. In both, numbers are little-endian, counts are varints, and a string is a count of bytes and the bytes. The first key
/// of a write is left out, since it stands at the front of the entry.
///
///     OperationCode.kind         the operands in their order. A number has its own width; a list begins with its count.
///     OperationCode.collection   count of keys, and each; count of numbers, and each as i64; count of other strings, and each.
///                                A list has no count of its own, and takes what is left.
package struct OperandCoder {
    fileprivate enum Task: Equatable {
        case write, read
        /// For the layout of collections: counts the items of the three lists, writes one list, or takes from all.
        case count, writeKeys, writeNumbers, writeStrings, distribute
        case collect, summarize, findKeyUses
        case anchor(time: UInt64, zeroesPast: Bool)
    }

    /// The keys and strings that a task finds or hands out.
    fileprivate struct Lists {
        var keys: [Key] = []
        var strings: [Bytes] = []
        /// Instead of `strings`, if the code has `packsStrings`.
        var packed: PackedStrings?
        var uses: [KeyUse] = []
    }

    fileprivate var task: Task
    private let isCollection: Bool
    // Each command is visited several times. What a task does not need stays nil, since even an empty array has to be released.
    fileprivate var writer: ByteWriter?
    fileprivate var lists: Lists?
    /// For `distribute` it has only the numbers.
    fileprivate var reader = ByteReader(UnsafeRawBufferPointer(start: nil, count: 0))
    /// The key that stands at the front of the entry, until it has been visited.
    fileprivate var firstKey: Key?
    /// How many items of each list `count` has met, or `distribute` has handed out.
    fileprivate var taken: (keys: Int, numbers: Int, strings: Int) = (0, 0, 0)
    fileprivate var byteCount: Int = 0
    fileprivate var hasTTL: Bool = false
    /// The first error of decoding. Later operands keep the values that they had.
    fileprivate var failure: CodingError?

    @inline(__always) fileprivate init(_ task: Task, _ code: OperationCode, _ lists: Lists? = nil) {
        self.task = task
        isCollection = code.isCollection
        self.lists = lists
    }

    private var isDecoding: Bool { task == .read || task == .distribute }

    // MARK: Keys and strings

    mutating func key(_ key: inout Key, _ access: KeyUse.Access) {
        switch task {
        case .count: taken.keys += 1
        case .write, .writeKeys: if firstKey.take() == nil { writer?.write(counted: key) }
        case .read: if let first = firstKey.take() { key = first } else { string(&key) }
        case .collect: lists?.keys.append(key)
        case .distribute: key = present(firstKey.take() ?? lists?.keys.next(&taken.keys)) ?? key
        case .summarize:
            byteCount += key.count + 3
            if firstKey == nil { firstKey = key } else if lists?.keys.append(key) == nil { lists = Lists(keys: [key]) }
        case .findKeyUses: lists?.uses.append(KeyUse(key: key, access: access))
        case .anchor, .writeNumbers, .writeStrings: break
        }
    }

    mutating func keys(_ all: inout [Key], _ access: KeyUse.Access) {
        if task == .summarize {
            for var one in all { key(&one, access) }
            return byteCount += isCollection ? 0 : 1
        }
        guard task == .distribute else { return each(&all, []) { $0.key(&$1, access) } }
        all = firstKey.take().map { [$0] } ?? []
        all += lists?.keys.rest(&taken.keys) ?? []
    }

    mutating func string(_ bytes: inout Bytes) {
        switch task {
        case .count: taken.strings += 1
        case .write, .writeStrings: writer?.write(counted: bytes)
        case .read: bytes = read { (reader) throws(CodingError) in try reader.readCounted() } ?? bytes
        case .collect: lists?.strings.append(bytes)
        case .distribute: bytes = present(lists?.strings.next(&taken.strings)) ?? bytes
        case .summarize: byteCount += bytes.count + 3
        case .writeKeys, .writeNumbers, .findKeyUses, .anchor: break
        }
    }

    mutating func strings(_ all: inout [Bytes]) {
        switch task {
        case .collect: if lists?.strings.isEmpty == true { lists?.strings = all } else { lists?.strings += all }
        case .distribute: all = lists?.strings.rest(&taken.strings) ?? []
        case .summarize: byteCount += all.reduce(isCollection ? 0 : 3) { $0 + $1.count + 3 }
        case .write, .read: each(&all, []) { $0.string(&$1) }
        case .count: taken.strings += all.count
        case .writeStrings: for bytes in all { writer?.write(counted: bytes) }
        case .writeKeys, .writeNumbers, .findKeyUses, .anchor: break
        }
    }

    /// All strings of an operation whose code has `packsStrings`.
    mutating func strings(_ all: inout PackedStrings) {
        switch task {
        case .collect: lists?.packed = all
        case .distribute: all = present(lists?.packed) ?? all
        case .summarize: byteCount += all.byteCount
        case .writeStrings:
            guard var own = writer.take() else { return }
            all.write(to: &own)
            writer = own
        case .count, .writeKeys, .writeNumbers, .write, .read, .findKeyUses, .anchor: break
        }
    }

    /// In the layout of collections: a last string that may be left out.
    mutating func trailingString(_ bytes: inout Bytes?) {
        if task == .distribute { bytes = lists?.strings.next(&taken.strings) } else if var present = bytes { string(&present) }
    }

    // MARK: Numbers

    mutating func number<Number: FixedWidthInteger>(_ number: inout Number) {
        switch task {
        case .write: writer?.write(number)
        case .read: number = read { (reader) throws(CodingError) in try reader.read(Number.self) } ?? number
        case .count: taken.numbers += 1
        case .writeNumbers: writer?.write(Int64(truncatingIfNeeded: number))
        case .distribute:
            let wide = try? reader.read(Int64.self)
            number = present(wide.flatMap { Number.bitWidth == 64 ? Number(truncatingIfNeeded: $0) : Number(exactly: $0) }) ?? 0
        case .summarize: byteCount += isCollection ? 8 : Number.bitWidth / 8
        case .collect, .writeKeys, .writeStrings, .findKeyUses, .anchor: break
        }
    }

    /// In the layout of collections: all numbers that are left.
    mutating func numbers(_ all: inout [Int64]) {
        switch task {
        case .count: taken.numbers += all.count
        case .writeNumbers: for number in all { writer?.write(number) }
        case .distribute: all = (0..<reader.remaining / 8).map { _ in (try? reader.read(Int64.self)) ?? 0 }
        case .summarize: byteCount += 8 * all.count
        case .collect, .writeKeys, .writeStrings, .write, .read, .findKeyUses, .anchor: break
        }
    }

    /// In the layout of collections: one of the last numbers, which may be left out.
    mutating func trailingNumber(_ value: inout Int64?) {
        if task == .distribute { value = try? reader.read(Int64.self) } else if var present = value { number(&present) }
    }

    mutating func flag(_ flag: inout Bool) {
        var value: UInt8 = flag ? 1 : 0
        number(&value)
        require(value <= 1, "a flag")
        flag = value == 1
    }

    mutating func choice<Choice: RawRepresentable>(_ choice: inout Choice) where Choice.RawValue: FixedWidthInteger {
        var value = choice.rawValue
        number(&value)
        if isDecoding { choice = present(Choice(rawValue: value)) ?? choice }
    }

    /// 0 unlimited, 1 unchanged, 2 milliseconds or 3 a time since 1970, as u8; then, for the last two or in the layout of collections, an i64.
    mutating func timeToLive(_ timeToLive: inout TimeToLive) {
        hasTTL = true
        if case .anchor(let time, let zeroesPast) = task {
            timeToLive = zeroesPast && timeToLive.expiry(at: time) == nil ? .until(0) : timeToLive.anchored(at: time)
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

    /// A list whose items consist of operands. Decoding starts each item from `blank`. In the layout of collections it has to come last.
    mutating func each<Item>(_ items: inout [Item], _ blank: Item, _ operands: (inout OperandCoder, inout Item) -> Void) {
        guard isDecoding else {
            if task == .write { writer?.writeVarint(UInt64(items.count)) }
            if task == .summarize, !isCollection { byteCount += 3 }
            // The visit changes copies, so that a shared array is not copied.
            for var item in items { operands(&self, &item) }
            return
        }
        items = []
        // A forged count reserves nothing: the bytes end first.
        let count = task == .read ? read { (reader) throws(CodingError) in try reader.readVarint() } ?? 0 : .max
        while failure == nil, items.count < count, task == .read || !isExhausted {
            var item = blank
            operands(&self, &item)
            items.append(item)
        }
    }

    /// Refuses bytes that no encoder writes. They come from other nodes, so `apply` may rely only on what is checked here.
    mutating func require(_ condition: Bool, _ operand: @autoclosure () -> String) {
        if isDecoding, !condition, failure == nil { failure = .malformed(operand()) }
    }

    fileprivate var isExhausted: Bool {
        guard task == .distribute else { return firstKey?.isEmpty ?? true }
        return firstKey == nil && reader.remaining == 0 && taken.keys == lists?.keys.count && taken.strings == lists?.strings.count
    }

    private mutating func present<Value>(_ value: Value?) -> Value? {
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
    fileprivate func next(_ taken: inout Int) -> Element? {
        guard taken < count else { return nil }
        taken += 1
        return self[taken - 1]
    }

    fileprivate func rest(_ taken: inout Int) -> [Element] {
        defer { taken = count }
        return taken == 0 ? self : Array(self[taken...])
    }
}

/// A key that an operation names, and what it does with it.
package struct KeyUse: Hashable, Sendable {
    package struct Access: OptionSet, Hashable, Sendable {
        package let rawValue: UInt8

        package init(rawValue: UInt8) { self.rawValue = rawValue }

        package static let read = Access(rawValue: 1)
        /// It may change the key, and shows the client nothing of the value.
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

/// What one visit of the operands finds.
struct OperandSummary {
    let keys: CommandKeys
    let byteCount: Int
    let hasTTL: Bool
}

/// What follows from `operands`.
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
            return .several([first] + (coder.lists?.keys ?? []) + keyPatterns.flatMap(KeyPattern.ends))
        }
        return OperandSummary(keys: keys ?? .none, byteCount: coder.byteCount + (code.isCollection ? 16 : 4), hasTTL: coder.hasTTL)
    }

    /// Empty if the operation has no key.
    package var firstKey: Key { routedKeys.first ?? [] }

    package var keyUses: [KeyUse] { lists(for: .findKeyUses).uses }

    /// Includes the ends of each `KeyPattern`.
    package var routedKeys: CommandKeys { summary.keys }

    /// Whether it reads keys that it does not name.
    package var hasKeyPatterns: Bool { keyPatterns.contains { $0.contains(UInt8(ascii: "*")) } }

    /// The size of the byte form, or a few bytes more.
    package var byteCount: Int { summary.byteCount }

    /// The same with its TTLs as times since 1970, so that it has the same effect whenever it is applied.
    /// With `zeroingPast`, a time that has passed becomes 0.
    package func anchored(at time: UInt64, zeroingPast: Bool = false) -> Self {
        var copy = self
        var coder = OperandCoder(.anchor(time: time, zeroesPast: zeroingPast), code)
        copy.operands(&coder)
        return copy
    }

    /// Its keys, and its other operands that are no numbers.
    package func collected() -> (keys: [Key], strings: [Bytes]) {
        let lists = lists(for: .collect)
        return (lists.keys, lists.packed.map(Array.init) ?? lists.strings)
    }

    /// Writes what follows the code.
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
            write(.writeKeys, count: coder.taken.keys)
            write(.writeNumbers, count: coder.taken.numbers)
            // Packed strings write their own count.
            write(.writeStrings, count: code.packsStrings ? nil : coder.taken.strings)
        }
        if let filled = coder.writer.take() { writer = filled }
    }

    /// An operation with this one's code and the operands that `reader` has. `firstKey` is nil if they include all keys.
    package func decoded(from reader: inout ByteReader, firstKey: Key?) throws(CodingError) -> Self {
        var copy = self
        var coder = OperandCoder(code.isCollection ? .distribute : .read, code)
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
        guard coder.isExhausted, copy.code.number == code.number else { throw .malformed("the operands of \(name)") }
        return copy
    }
}
