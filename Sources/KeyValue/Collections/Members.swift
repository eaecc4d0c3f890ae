import Hashing
import Randomness

/// Where the fields of a hash and the members of a set or a sorted set stand: in the order of their hashes. So a scan can go on at a number, and a
/// random member is found without counting.
enum MemberPlace {
    static let all = ElementRange(under: [1])
    private static let nameOffset = 9

    static func of(_ member: [UInt8]) -> [UInt8] { from(hash(of: member)) + member }

    static func from(_ hash: UInt64) -> [UInt8] { [1] + [UInt8](ordered: hash) }

    static func member(_ place: [UInt8]) -> [UInt8] { [UInt8](place.dropFirst(nameOffset)) }

    static func hash(of member: [UInt8]) -> UInt64 { Checksum.of(member) }

    static func hash(at place: [UInt8]) -> UInt64 { place.orderedNumber(at: 1) }
}

/// What hashes, sets and sorted sets have in common.
extension StateMachine {
    /// Nil for what is no member.
    func memberValues(_ command: CollectionCommand, _ kind: Collection.Kind, _ rows: some ReadableRows) throws -> [[UInt8]?] {
        guard let collection = try rows.collection(of: command.key, kind) else { return command.items.map { _ in nil } }
        let due = try rows.dueFields(of: collection)
        var reads = SharedReads<[UInt8], [UInt8]>()
        return try command.items.map { member in
            let place = MemberPlace.of(member)
            return due.contains(place) ? nil : try reads.value(of: place, byteCount: \.count) { try rows.element(place, of: collection) }
        }
    }

    /// Of a set. Returns those that were there.
    func removeMembers(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> [[UInt8]] {
        guard var open = try OpenCollection(existing: command.key, .set, in: rows) else { return [] }
        var removed: [[UInt8]] = []
        for member in command.items {
            let place = MemberPlace.of(member)
            guard let value = try rows.element(place, of: open.header) else { continue }
            try open.remove(Element(place: place, value: value), from: &rows)
            open.header.count -= 1
            removed.append(member)
        }
        try open.finish(in: &rows, slot: slot)
        return removed
    }

    /// A page ends behind all members of one hash, since the next one begins with the following hash.
    func scanMembers(_ command: CollectionCommand, _ rows: some ReadableRows) throws -> Outcome {
        guard let kind = Collection.Kind(rawValue: UInt8(truncatingIfNeeded: command.number(0))), kind.hasMembers,
            let collection = try rows.collection(of: command.key, kind)
        else { return .page(next: 0, keys: []) }
        let limit = min(max(Int(clamping: command.number(2)), 1), Self.scanCountMax)
        let glob = command.items.first.map { Glob($0) }
        var answer: [[UInt8]] = []
        var (seen, last) = (0, UInt64(0))
        var isAtEnd = true
        let start = MemberPlace.from(UInt64(bitPattern: command.number(1)))
        let due = try rows.dueFields(of: collection)
        try rows.forEachElement(in: ElementRange(from: start, to: MemberPlace.all.upper), of: collection) { element in
            let hash = MemberPlace.hash(at: element.place)
            if seen >= limit, hash != last {
                isAtEnd = false
                return false
            }
            (seen, last) = (seen + 1, hash)
            let member = MemberPlace.member(element.place)
            guard glob?.matches(member) ?? true, !due.contains(element.place) else { return true }
            answer.append(member)
            if command.number(3) == 1 { return true }
            switch kind {
            case .hash: answer.append(element.value)
            case .sortedSet: answer.append(Score(bytes: element.value).text)
            default: break
            }
            return true
        }
        return .page(next: isAtEnd ? 0 : last &+ 1, keys: answer)
    }

    func randomMembers(_ command: CollectionCommand, _ rows: some ReadableRows) throws -> Outcome {
        let isSingle = command.number(4) == 1
        guard let kind = Collection.Kind(rawValue: UInt8(truncatingIfNeeded: command.number(0))), kind.hasMembers,
            let collection = try rows.collection(of: command.key, kind)
        else { return isSingle ? .value(nil) : .values([]) }
        var draw = MemberDraw(collection, without: try rows.dueFields(of: collection), seed: UInt64(bitPattern: command.number(1)))
        if isSingle { return .value(try draw.next(from: rows).map { MemberPlace.member($0.place) }) }
        let count = command.number(2)
        let drawn =
            count < 0
            ? try draw.repeatedly(Int(clamping: 0 - max(count, -.max)), from: rows) : try draw.distinct(Int(clamping: count), from: rows)
        guard let drawn else { return .failed(.answersTooLarge) }
        var answer = BoundedAnswer()
        for element in drawn where !answer.isTooLong {
            answer.append(MemberPlace.member(element.place))
            guard command.number(3) == 1 else { continue }
            answer.append(kind == .sortedSet ? Score(bytes: element.value).text : element.value)
        }
        return answer.outcome
    }
}

/// Draws members, each equally likely, at a cost that does not grow with their number. The same seed draws the same ones on every replica.
///
/// A window over the hashes is chosen at random, wide enough for a few members. One of its places is drawn, of more than there are members: an empty
/// place means another window. So a member is as likely as any other, however close its neighbours are.
struct MemberDraw {
    private static let readAtOnceMax: UInt64 = 256
    private static let expected: UInt64 = 8
    private static let places = 32

    private let collection: Collection
    private let due: Set<[UInt8]>
    private var random: SplitMix64
    /// All members, if there are few, or few that are not due.
    private var few: [Element]?
    private var readsAll: Bool { collection.count <= Self.readAtOnceMax || due.count > Int(clamping: collection.count / 2) }

    /// `due` are fields that do not count any more.
    init(_ collection: Collection, without due: Set<[UInt8]> = [], seed: UInt64) {
        self.collection = collection
        self.due = due
        random = SplitMix64(seed: seed)
    }

    mutating func next(from rows: some ReadableRows) throws -> Element? {
        if readsAll {
            let all = try few ?? all(from: rows)
            few = all
            return all.isEmpty ? nil : all[random.number(below: all.count)]
        }
        let width = UInt64.max / collection.count * Self.expected
        // A collection whose count is wrong has no members to find.
        for _ in 0..<10_000 {
            let start = random.next()
            let place = random.number(below: Self.places)
            let (end, isWrapped) = start.addingReportingOverflow(width)
            var range = ElementRange(from: MemberPlace.from(start), to: isWrapped ? MemberPlace.all.upper : MemberPlace.from(end))
            var found = try rows.elements(in: range, of: collection, limit: Self.places)
            if isWrapped, found.count < Self.places {
                range = ElementRange(from: MemberPlace.all.lower, to: MemberPlace.from(end))
                found += try rows.elements(in: range, of: collection, limit: Self.places - found.count)
            }
            if place < found.count, !due.contains(found[place].place) { return found[place] }
        }
        return nil
    }

    /// Nil if that is more than an answer may have.
    mutating func repeatedly(_ count: Int, from rows: some ReadableRows) throws -> [Element]? {
        guard count <= StateMachine.answerBytesMax / 16 else { return nil }
        var drawn: [Element] = []
        var reads = SharedReads<[UInt8], Element>()
        while drawn.count < count, let element = try next(from: rows) {
            drawn.append(reads.value(of: element.place, byteCount: { $0.place.count + $0.value.count }, read: { element }) ?? element)
        }
        return drawn
    }

    mutating func distinct(_ count: Int, from rows: some ReadableRows) throws -> [Element]? {
        let count = min(max(count, 0), Int(clamping: collection.count) - due.count)
        guard count <= StateMachine.answerBytesMax / 16 else { return nil }
        if readsAll || count > Int(clamping: collection.count / 4) {
            var all = try all(from: rows)
            if count >= all.count { return all }
            for place in 0..<count { all.swapAt(place, place + random.number(below: all.count - place)) }
            return Array(all.prefix(count))
        }
        var places: Set<[UInt8]> = []
        var drawn: [Element] = []
        while drawn.count < count, let element = try next(from: rows) { if places.insert(element.place).inserted { drawn.append(element) } }
        return drawn
    }

    private func all(from rows: some ReadableRows) throws -> [Element] {
        var all: [Element] = []
        try rows.forEachElement(in: MemberPlace.all, of: collection) {
            if !due.contains($0.place) { all.append($0) }
            return true
        }
        return all
    }
}
