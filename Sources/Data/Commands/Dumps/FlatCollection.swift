import DecreeRDB
import DecreeRows

/// A whole collection as numbers and strings, which is how the log and outcomes hold it.
///
///     hash        numbers: nothing, or the expiry time of each field (0: never). strings: fields and values, alternating
///     sorted set  numbers: the bits of each score. strings: members
///     set, list   strings: members or elements
///     stream      the properties of `WholeStream`, in their order. A list begins with its count, and an unknown number is -1.
struct FlatCollection<Strings: RandomAccessCollection<Bytes> & Equatable & Sendable>: Equatable where Strings.Index == Int {
    var kind: Collection.Kind = .list
    var numbers: [Int64] = []
    var strings: Strings
}

extension FlatCollection<[Bytes]> {
    var packed: FlatCollection<PackedStrings> { .init(kind: kind, numbers: numbers, strings: PackedStrings(strings)) }
    var parts: [Outcome] { [.integers(numbers), .values(strings)] }

    init?(_ kind: Collection.Kind, parts: ArraySlice<Outcome>) {
        guard parts.count == 2, case .integers(let numbers)? = parts.first, case .values(let strings)? = parts.last else { return nil }
        self.init(kind: kind, numbers: numbers.map { $0 ?? 0 }, strings: strings.map { $0 ?? [] })
    }

    init(_ fields: [RDBValue.Field]) {
        let times = fields.contains { $0.expiresAt != nil } ? fields.map { $0.expiresAt ?? 0 } : []
        self.init(kind: .hash, numbers: times, strings: fields.flatMap { [$0.name, $0.value] })
    }

    init(_ members: [RDBValue.Member]) { self.init(kind: .sortedSet, numbers: members.map(\.score.operand), strings: members.map(\.name)) }

    init(_ stream: WholeStream) {
        self.init(kind: .stream, strings: [])
        append(stream.last)
        append(stream.maxDeletedID)
        append(stream.entriesAdded, UInt64(stream.entries.count))
        for entry in stream.entries {
            append(entry.id, UInt64(entry.fields.count))
            strings += entry.fields
        }
        append(UInt64(stream.groups.count))
        for group in stream.groups {
            strings.append(group.name)
            append(group.last, group.entriesRead, group.lag, UInt64(group.consumers.count))
            for consumer in group.consumers {
                strings.append(consumer.name)
                append(consumer.lastSeenAt, consumer.lastActiveAt, consumer.pendingCount, UInt64(consumer.pending.count))
                for delivery in consumer.pending { append(delivery.id, delivery.time, delivery.count) }
            }
        }
    }

    private mutating func append(_ id: StreamID, _ counts: UInt64?...) {
        numbers += [Int64(bitPattern: id.milliseconds), Int64(bitPattern: id.sequence)]
        for count in counts { append(count) }
    }

    private mutating func append(_ counts: UInt64?...) { numbers += counts.map { $0.map(Int64.init(clamping:)) ?? -1 } }

}

extension FlatCollection {
    /// Whether the numbers and strings form a valid collection. This is cheaper than building `value` to find out.
    var isValid: Bool {
        var reader = FlatStreamReader<Strings.SubSequence>(numbers: numbers[...], strings: strings[...])
        return kind == .stream ? (try? reader.validateStream()) == true : hasMatchingCounts && !strings.isEmpty
    }

    private var hasMatchingCounts: Bool {
        switch kind {
        case .set, .list, .stream: true
        case .sortedSet: numbers.count == strings.count
        case .hash: strings.count.isMultiple(of: 2) && (numbers.isEmpty || numbers.count == strings.count / 2)
        }
    }

    /// The decoded value. Nil if numbers or strings are missing, which is possible since they may come from another node.
    var value: RDBValue? {
        guard hasMatchingCounts else { return nil }
        switch kind {
        case .set: return .set(Array(strings))
        case .list: return .list(Array(strings))
        case .sortedSet: return .sortedSet(zip(strings, numbers).map { RDBValue.Member(name: $0, score: Score(operand: $1)) })
        case .hash:
            return .hash(
                (0..<strings.count / 2).map {
                    RDBValue.Field(name: strings[2 * $0], value: strings[2 * $0 + 1], expiresAt: numbers.isEmpty ? nil : numbers[$0])
                })
        case .stream:
            var reader = FlatStreamReader(numbers: numbers[...], strings: strings[...])
            return try? .stream(reader.stream())
        }
    }
}

struct FlatStreamReader<Strings: Swift.Collection<Bytes>> where Strings.SubSequence == Strings {
    var numbers: ArraySlice<Int64>
    var strings: Strings
    /// Set this to an empty array to skip decoding pending entries. Each consumer's undecoded numbers for them are then appended here.
    var skippedPendingNumbers: [ArraySlice<Int64>]?

    static var numbersPerDelivery: Int { 4 }

    mutating func stream() throws -> WholeStream {
        try WholeStream(
            last: id(), maxDeletedID: id(), entriesAdded: count(), entries: list { try $0.entry() }, groups: groups())
    }

    /// Reads past a stream, and returns whether it is consistent.
    mutating func validateStream() throws -> Bool {
        var ends = try WholeStream(last: id(), maxDeletedID: id(), entriesAdded: count(), entries: [], groups: [])
        var previous: StreamID?
        for _ in 0..<(try count()) {
            let (next, fieldCount): (StreamID, UInt64) = try (id(), count())
            guard previous.map({ $0 < next }) ?? true, next <= ends.last, fieldCount <= strings.count else { return false }
            (previous, strings) = (next, strings.dropFirst(Int(fieldCount)))
        }
        ends.groups = try groups()
        return ends.isConsistent
    }

    mutating func entry() throws -> WholeStream.Entry { try WholeStream.Entry(id: id(), fields: list { try $0.string() }) }
    mutating func groups() throws -> [WholeStream.Group] { try list { try $0.group() } }

    private mutating func group() throws -> WholeStream.Group {
        try WholeStream.Group(
            name: string(), last: id(), entriesRead: UInt64(exactly: number()), lag: UInt64(exactly: number()),
            consumers: list { try $0.consumer() })
    }

    private mutating func consumer() throws -> WholeStream.Consumer {
        try WholeStream.Consumer(
            name: string(), lastSeenAt: count(), lastActiveAt: count(), pendingCount: count(),
            pending: pending())
    }

    private mutating func pending() throws -> [WholeStream.Delivery] {
        guard skippedPendingNumbers != nil else { return try list { try $0.delivery() } }
        let length = try min(Int(clamping: count()), numbers.count) * Self.numbersPerDelivery
        skippedPendingNumbers?.append(numbers.prefix(length))
        numbers = numbers.dropFirst(length)
        return []
    }

    mutating func delivery() throws -> WholeStream.Delivery { try WholeStream.Delivery(id: id(), time: count(), count: count()) }

    private mutating func number() throws -> Int64 { try Self.takeFirst(&numbers) }
    private mutating func string() throws -> Bytes { try Self.takeFirst(&strings) }
    mutating func count() throws -> UInt64 { UInt64(clamping: try number()) }
    mutating func id() throws -> StreamID { try StreamID(UInt64(bitPattern: number()), UInt64(bitPattern: number())) }

    /// Reads a counted list. Each item consumes at least one number or string, so a wrong count fails early.
    private mutating func list<Item>(_ item: (inout Self) throws -> Item) throws -> [Item] {
        var items: [Item] = []
        for _ in 0..<(try count()) { items.append(try item(&self)) }
        return items
    }

    private static func takeFirst<Items: Swift.Collection>(_ items: inout Items) throws -> Items.Element where Items.SubSequence == Items {
        guard let item = items.popFirst() else { throw CodingError.malformed("a stream") }
        return item
    }
}
