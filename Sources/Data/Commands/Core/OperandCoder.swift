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
        /// For the layout of collections: fills the three lists, or takes from them.
        case collect, distribute
        case measure, findFirstKey, findKeys, findKeyUses
        case anchor(time: UInt64, zeroesPast: Bool)
    }

    /// The layout of collections. The tasks that find keys use it too.
    fileprivate struct Lists {
        var keys: [Key] = []
        var numbers: [Int64] = []
        var strings: [Bytes] = []
        /// Instead of `strings`, if the code has `packsStrings`.
        var packed: PackedStrings?
        var uses: [KeyUse] = []
    }

    private let task: Task
    private let isCollection: Bool
    // Each command is visited several times. What a task does not need stays nil, since even an empty array has to be released.
    fileprivate var writer: ByteWriter?
    fileprivate var lists: Lists?
    fileprivate var reader: ByteReader = ByteReader(UnsafeRawBufferPointer(start: nil, count: 0))
    /// The key that stands at the front of the entry, until it has been visited.
    fileprivate var firstKey: Key?
    /// How many items of each list `distribute` has handed out.
    private var taken: (keys: Int, numbers: Int, strings: Int) = (0, 0, 0)
    fileprivate var byteCount: Int = 0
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
        case .write: if firstKey.take() == nil { writer?.write(counted: key) }
        case .read: if let first = firstKey.take() { key = first } else { string(&key) }
        case .collect: lists?.keys.append(key)
        case .distribute: key = present(lists?.keys.next(&taken.keys)) ?? key
        case .measure: byteCount += key.count + 3
        case .findFirstKey: if firstKey == nil { firstKey = key }
        case .findKeys: if firstKey == nil { firstKey = key } else if lists?.keys.append(key) == nil { lists = Lists(keys: [key]) }
        case .findKeyUses: lists?.uses.append(KeyUse(key: key, access: access))
        case .anchor: break
        }
    }

    mutating func keys(_ all: inout [Key], _ access: KeyUse.Access) {
        if task == .measure { return byteCount += all.reduce(isCollection ? 0 : 1) { $0 + $1.count + 3 } }
        guard task == .distribute else { return each(&all, []) { $0.key(&$1, access) } }
        all = lists?.keys.rest(&taken.keys) ?? []
    }

    mutating func string(_ bytes: inout Bytes) {
        switch task {
        case .write: writer?.write(counted: bytes)
        case .read: bytes = read { (reader) throws(CodingError) in try reader.readCounted() } ?? bytes
        case .collect: lists?.strings.append(bytes)
        case .distribute: bytes = present(lists?.strings.next(&taken.strings)) ?? bytes
        case .measure: byteCount += bytes.count + 3
        case .findFirstKey, .findKeys, .findKeyUses, .anchor: break
        }
    }

    mutating func strings(_ all: inout [Bytes]) {
        switch task {
        case .collect: if lists?.strings.isEmpty == true { lists?.strings = all } else { lists?.strings += all }
        case .distribute: all = lists?.strings.rest(&taken.strings) ?? []
        case .write, .read, .measure: each(&all, []) { $0.string(&$1) }
        case .findFirstKey, .findKeys, .findKeyUses, .anchor: break
        }
    }

    /// All strings of an operation whose code has `packsStrings`.
    mutating func strings(_ all: inout PackedStrings) {
        switch task {
        case .collect: lists?.packed = all
        case .distribute: all = present(lists?.packed) ?? all
        case .measure: byteCount += all.byteCount
        case .write, .read, .findFirstKey, .findKeys, .findKeyUses, .anchor: break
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
        case .collect: lists?.numbers.append(Int64(truncatingIfNeeded: number))
        case .distribute:
            let wide = lists?.numbers.next(&taken.numbers)
            number = present(wide.flatMap { Number.bitWidth == 64 ? Number(truncatingIfNeeded: $0) : Number(exactly: $0) }) ?? 0
        case .measure: byteCount += isCollection ? 8 : Number.bitWidth / 8
        case .findFirstKey, .findKeys, .findKeyUses, .anchor: break
        }
    }

    /// In the layout of collections: all numbers that are left.
    mutating func numbers(_ all: inout [Int64]) {
        switch task {
        case .collect: lists?.numbers += all
        case .distribute: all = lists?.numbers.rest(&taken.numbers) ?? []
        case .measure: byteCount += 8 * all.count
        case .write, .read, .findFirstKey, .findKeys, .findKeyUses, .anchor: break
        }
    }

    /// In the layout of collections: one of the last numbers, which may be left out.
    mutating func trailingNumber(_ value: inout Int64?) {
        if task == .distribute { value = lists?.numbers.next(&taken.numbers) } else if var present = value { number(&present) }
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
            if task == .measure, !isCollection { byteCount += 3 }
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
        firstKey?.isEmpty ?? true && lists.map { taken == ($0.keys.count, $0.numbers.count, $0.strings.count) } ?? true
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

        package static let read: Access = Access(rawValue: 1)
        /// It may change the key, and shows the client nothing of the value.
        package static let write: Access = Access(rawValue: 2)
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
}

/// What follows from `operands`.
extension DataOperation {
    @inline(__always) private func visited(_ task: OperandCoder.Task, _ lists: OperandCoder.Lists? = nil) -> OperandCoder {
        var copy = self
        var coder = OperandCoder(task, code, lists)
        copy.operands(&coder)
        return coder
    }

    private var lists: OperandCoder.Lists { visited(.collect, OperandCoder.Lists()).lists ?? OperandCoder.Lists() }

    /// Empty if the operation has no key.
    package var firstKey: Key { visited(.findFirstKey).firstKey ?? [] }

    package var keyUses: [KeyUse] { visited(.findKeyUses, OperandCoder.Lists()).lists?.uses ?? [] }

    /// Includes the ends of each `KeyPattern`.
    package var routedKeys: CommandKeys {
        let coder = visited(.findKeys)
        guard let first = coder.firstKey else { return .none }
        var others = coder.lists?.keys ?? []
        for pattern in keyPatterns { others += KeyPattern.ends(of: pattern) }
        return others.isEmpty ? .one(first) : .several([first] + others)
    }

    /// Whether it reads keys that it does not name.
    package var hasKeyPatterns: Bool { keyPatterns.contains { $0.contains(UInt8(ascii: "*")) } }

    /// The size of the byte form, or a few bytes more.
    package var byteCount: Int { visited(.measure).byteCount + (code.isCollection ? 16 : 4) }

    /// The same with its TTLs as times since 1970, so that it has the same effect whenever it is applied.
    /// With `zeroingPast`, a time that has passed becomes 0.
    package func anchored(at time: UInt64, zeroingPast: Bool = false) -> Self {
        var (copy, coder) = (self, OperandCoder(.anchor(time: time, zeroesPast: zeroingPast), code))
        copy.operands(&coder)
        return copy
    }

    /// Its keys, and its other operands that are no numbers.
    package func collected() -> (keys: [Key], strings: [Bytes]) {
        let lists = lists
        return (lists.keys, lists.packed.map(Array.init) ?? lists.strings)
    }

    /// Writes what follows the code.
    package func writeOperands(to writer: inout ByteWriter, withFirstKey: Bool) {
        guard code.isCollection else {
            var (copy, coder) = (self, OperandCoder(.write, code))
            coder.firstKey = withFirstKey ? nil : []
            coder.writer = exchange(&writer, with: ByteWriter())
            copy.operands(&coder)
            if let filled = coder.writer.take() { writer = filled }
            return
        }
        let lists = lists
        writer.writeVarint(UInt64(lists.keys.count))
        for key in lists.keys.dropFirst(withFirstKey ? 0 : 1) { writer.write(counted: key) }
        writer.write(list: lists.numbers) { $0.write($1) }
        if let packed: PackedStrings = lists.packed { packed.write(to: &writer) } else { writer.write(list: lists.strings) }
    }

    /// An operation with this one's code and the operands that `reader` has. `firstKey` is nil if they include all keys.
    package func decoded(from reader: inout ByteReader, firstKey: Key?) throws(CodingError) -> Self {
        var (copy, coder) = (self, OperandCoder(code.isCollection ? .distribute : .read, code))
        if code.isCollection {
            let keyCount = try reader.readVarint()
            guard keyCount > 0 else { throw .malformed("the keys of a command on collections") }
            var keys = firstKey.map { [$0] } ?? []
            while keys.count < keyCount { keys.append(try reader.readCounted()) }
            let numbers = try reader.readList { (reader) throws(CodingError) in try reader.read(Int64.self) }
            coder.lists =
                try code.packsStrings
                ? OperandCoder.Lists(keys: keys, numbers: numbers, packed: PackedStrings(from: &reader))
                : OperandCoder.Lists(keys: keys, numbers: numbers, strings: reader.readList())
        } else {
            coder.firstKey = firstKey
        }
        coder.reader = reader
        copy.operands(&coder)
        reader = coder.reader
        if let failure = coder.failure { throw failure }
        guard coder.isExhausted, copy.code.number == code.number else { throw .malformed("the operands of \(name)") }
        return copy
    }
}
