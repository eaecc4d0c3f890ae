import KeyValue
import NIOCore

/// How the answers to commands on collections are written.
enum CollectionForm: Hashable, Sendable {
    /// The first of the values.
    case firstValue
    case set
    /// Fields and values in turn.
    case map
    /// The same as pairs, in RESP3.
    case pairs
    /// The members of members and scores.
    case members
    /// Members and scores, in RESP3 as pairs.
    case scored
    case score
    case firstScore
    case scores
    case rank(withScore: Bool)
    case popped(PoppedForm)
    /// Answers in answers, as they are.
    case tree
    /// Entries by the keys of their streams.
    case streams([[UInt8]])
    case description(StreamDescription)
}

/// What was removed, and from which key.
enum PoppedForm: Hashable, Sendable {
    /// `LPOP`.
    case element
    case elements
    /// `BLPOP`: the key and an element.
    case firstElement(of: [[UInt8]])
    /// `LMPOP`: the key and its elements.
    case allElements(of: [[UInt8]])
    /// `ZPOPMIN`.
    case scores(inPairs: Bool)
    /// `BZPOPMIN`: the key, a member and its score.
    case firstScore(of: [[UInt8]])
    /// `ZMPOP`: the key, and pairs.
    case allScores(of: [[UInt8]])
}

/// What `XINFO` describes.
enum StreamDescription: Hashable, Sendable {
    case stream, groups, consumers
    /// With at most so many entries and pending ones (0: all).
    case whole(limit: Int)
}

extension OutcomeForm {
    static let firstValue = OutcomeForm.collection(.firstValue)
    static let set = OutcomeForm.collection(.set)
    static let map = OutcomeForm.collection(.map)
    static let pairs = OutcomeForm.collection(.pairs)
    static let members = OutcomeForm.collection(.members)
    static let scored = OutcomeForm.collection(.scored)
    static let score = OutcomeForm.collection(.score)
    static let firstScore = OutcomeForm.collection(.firstScore)
    static let scores = OutcomeForm.collection(.scores)
    static let tree = OutcomeForm.collection(.tree)
    static func rank(withScore: Bool) -> OutcomeForm { .collection(.rank(withScore: withScore)) }
    static func popped(_ form: PoppedForm) -> OutcomeForm { .collection(.popped(form)) }
    static func streams(_ keys: [[UInt8]]) -> OutcomeForm { .collection(.streams(keys)) }
    static func description(_ description: StreamDescription) -> OutcomeForm { .collection(.description(description)) }
}

extension ByteBuffer {
    /// False if the outcome is of another kind.
    mutating func write(_ outcome: Outcome, in form: CollectionForm, as version: ProtocolVersion) -> Bool {
        switch (form, outcome) {
        case (.firstValue, .values(let values)): writeBulk(values.first ?? nil, as: version)
        case (.set, .values(let values)):
            writeNumber(version == .resp3 ? "~" : "*", Int64(values.count))
            for value in values { writeBulk(value, as: version) }
        case (.map, .values(let values)):
            writeNumber(version == .resp3 ? "%" : "*", Int64(version == .resp3 ? values.count / 2 : values.count))
            for value in values { writeBulk(value, as: version) }
        case (.pairs, .values(let values)): writePairs(values, inPairs: version == .resp3, isScored: false, as: version)
        case (.scored, .values(let values)): writePairs(values, inPairs: version == .resp3, isScored: true, as: version)
        case (.members, .values(let values)):
            writeNumber("*", Int64(values.count / 2))
            for place in stride(from: 0, to: values.count - 1, by: 2) { writeBulk(values[place], as: version) }
        case (.score, .value(let text)): writeScore(text, as: version)
        case (.firstScore, .values(let values)): writeScore(values.first ?? nil, as: version)
        case (.scores, .values(let values)):
            writeNumber("*", Int64(values.count))
            for value in values { writeScore(value, as: version) }
        case (.rank(let withScore), .items(let parts)):
            guard parts.count == 2, case .integer(let rank) = parts[0], case .value(let score) = parts[1] else {
                withScore ? writeNullArray(as: version) : writeNull(as: version)
                return parts.isEmpty
            }
            if withScore { writeStaticString("*2\r\n") }
            writeNumber(":", rank)
            if withScore { writeScore(score, as: version) }
        case (.popped(let form), .items(let parts)): return writePopped(parts, in: form, as: version)
        case (.tree, _): writeTree(outcome, as: version)
        case (.streams(let keys), .items(let streams)): return writeStreams(streams, keys, as: version)
        case (.description(let description), .items(let parts)):
            guard let reply = Reply(description, parts) else { return false }
            write(reply, as: version)
        default: return false
        }
        return true
    }

    mutating func writeNullArray(as version: ProtocolVersion) { writeStaticString(version == .resp3 ? "_\r\n" : "*-1\r\n") }

    private mutating func writeScore(_ text: [UInt8]?, as version: ProtocolVersion) {
        guard let text, version == .resp3 else { return writeBulk(text, as: version) }
        writeStaticString(",")
        writeBytes(text)
        writeStaticString("\r\n")
    }

    /// Two values in turn.
    private mutating func writePairs(_ values: [[UInt8]?], inPairs: Bool, isScored: Bool, as version: ProtocolVersion) {
        writeNumber("*", Int64(inPairs ? values.count / 2 : values.count))
        for place in stride(from: 0, to: values.count - 1, by: 2) {
            if inPairs { writeStaticString("*2\r\n") }
            writeBulk(values[place], as: version)
            if isScored { writeScore(values[place + 1], as: version) } else { writeBulk(values[place + 1], as: version) }
        }
    }

    private mutating func writePopped(_ parts: [Outcome], in form: PoppedForm, as version: ProtocolVersion) -> Bool {
        guard parts.count == 2, case .integer(let place) = parts[0], case .values(let values) = parts[1] else {
            switch form {
            case .element: writeNull(as: version)
            case .scores: writeStaticString("*0\r\n")
            default: writeNullArray(as: version)
            }
            return parts.isEmpty
        }
        func key(_ keys: [[UInt8]]) -> [UInt8] { keys.indices.contains(Int(clamping: place)) ? Database.name(of: keys[Int(place)]) : [] }
        switch form {
        case .element: writeBulk(values.first ?? nil, as: version)
        case .elements: writeTree(.values(values), as: version)
        case .firstElement(let keys): writeTree(.values([key(keys)] + values), as: version)
        case .allElements(let keys):
            writeStaticString("*2\r\n")
            writeBulk(key(keys))
            writeTree(.values(values), as: version)
        case .scores(let inPairs): writePairs(values, inPairs: inPairs && version == .resp3, isScored: true, as: version)
        case .firstScore(let keys):
            guard values.count == 2 else { return false }
            writeStaticString("*3\r\n")
            writeBulk(key(keys))
            writeBulk(values[0], as: version)
            writeScore(values[1], as: version)
        case .allScores(let keys):
            writeStaticString("*2\r\n")
            writeBulk(key(keys))
            writePairs(values, inPairs: true, isScored: true, as: version)
        }
        return true
    }

    private mutating func writeTree(_ outcome: Outcome, as version: ProtocolVersion) {
        switch outcome {
        case .value(let value): writeBulk(value, as: version)
        // A list that does not exist.
        case .transaction(nil): writeNullArray(as: version)
        case .integer(let number): writeNumber(":", number)
        case .integers(let numbers):
            writeNumber("*", Int64(numbers.count))
            for number in numbers { writeInteger(number, as: version) }
        case .values(let values):
            writeNumber("*", Int64(values.count))
            for value in values { writeBulk(value, as: version) }
        case .items(let items):
            writeNumber("*", Int64(items.count))
            for item in items { writeTree(item, as: version) }
        default: writeNull(as: version)
        }
    }

    /// Each stream is the place of its key, and its entries.
    private mutating func writeStreams(_ streams: [Outcome], _ keys: [[UInt8]], as version: ProtocolVersion) -> Bool {
        guard !streams.isEmpty else {
            writeNullArray(as: version)
            return true
        }
        writeNumber(version == .resp3 ? "%" : "*", Int64(streams.count))
        for stream in streams {
            guard case .items(let parts) = stream, parts.count == 2, case .integer(let place) = parts[0],
                keys.indices.contains(Int(clamping: place))
            else { return false }
            if version == .resp2 { writeStaticString("*2\r\n") }
            writeBulk(Database.name(of: keys[Int(place)]))
            writeTree(parts[1], as: version)
        }
        return true
    }
}

extension Reply {
    /// Nil if the parts are not what the state machine answers.
    fileprivate init?(_ description: StreamDescription, _ parts: [Outcome]) {
        switch description {
        case .stream:
            guard parts.count == 7 else { return nil }
            self = .map(
                Self.stream(parts) + [
                    .text("groups"), Reply(parts[4]), .text("first-entry"), Reply(parts[5]), .text("last-entry"), Reply(parts[6]),
                ])
        case .groups: self = .array(parts.map { Self.group($0) })
        case .consumers: self = .array(parts.map { Self.consumer($0) })
        case .whole(let limit):
            guard parts.count == 9, case .integers(let numbers) = parts[7], case .values(let items) = parts[8],
                let stream = WholeStream(numbers: numbers.map { $0 ?? 0 }, items: items.map { $0 ?? [] })
            else { return nil }
            self = .map(
                Self.stream(parts) + [
                    .text("entries"), .array(stream.entries.map { .array([.bulk($0.id.text), .array($0.fields.map { .bulk($0) })]) }),
                    .text("groups"), .array(stream.groups.map { Self.wholeGroup($0, limit: limit > 0 ? limit : .max) }),
                ])
        }
    }

    private init(_ outcome: Outcome) {
        switch outcome {
        case .value(let value): self = value.map { .bulk($0) } ?? .null
        case .integer(let number): self = .integer(number)
        case .values(let values): self = .array(values.map { $0.map { .bulk($0) } ?? .null })
        case .integers(let numbers): self = .array(numbers.map { $0.map { .integer($0) } ?? .null })
        case .items(let items): self = .array(items.map { Reply($0) })
        default: self = .null
        }
    }

    private static func stream(_ parts: [Outcome]) -> [Reply] {
        // Clients expect to learn how many blocks there are. Here these are the entries that `~` removes together.
        var blockCount: Int64 = 0
        if case .integer(let count) = parts[0] {
            blockCount = count > 0 ? (count - 1) / Int64(StreamTrimming.entriesPerBlock) + 1 : 0
        }
        return [
            .text("length"), Reply(parts[0]), .text("radix-tree-keys"), .integer(blockCount), .text("radix-tree-nodes"),
            .integer(blockCount + 1),
            .text("last-generated-id"), Reply(parts[1]), .text("max-deleted-entry-id"), Reply(parts[2]),
            .text("entries-added"), Reply(parts[3]), .text("recorded-first-entry-id"), firstID(parts[5]),
        ]
    }

    private static func firstID(_ entry: Outcome) -> Reply {
        if case .items(let parts) = entry, let id = parts.first { Reply(id) } else { .text("0-0") }
    }

    private static func group(_ group: Outcome) -> Reply {
        guard case .items(let parts) = group, parts.count == 5, case .integers(let counts) = parts[4], counts.count == 2 else {
            return .null
        }
        return .map([
            .text("name"), Reply(parts[0]), .text("consumers"), Reply(parts[1]), .text("pending"), Reply(parts[2]),
            .text("last-delivered-id"), Reply(parts[3]), .text("entries-read"), counts[0].map { .integer($0) } ?? .null,
            .text("lag"), counts[1].map { .integer($0) } ?? .null,
        ])
    }

    private static func consumer(_ consumer: Outcome) -> Reply {
        guard case .items(let parts) = consumer, parts.count == 4 else { return .null }
        return .map([
            .text("name"), Reply(parts[0]), .text("pending"), Reply(parts[1]), .text("idle"), Reply(parts[2]), .text("inactive"),
            Reply(parts[3]),
        ])
    }

    private static func wholeGroup(_ group: WholeStream.Group, limit: Int) -> Reply {
        let pending = group.consumers.flatMap { consumer in consumer.pending.map { (consumer: consumer.name, delivery: $0) } }
            .sorted { $0.delivery.id < $1.delivery.id }.prefix(limit)
        return .map([
            .text("name"), .bulk(group.name), .text("last-delivered-id"), .bulk(group.last.text),
            .text("entries-read"), count(group.readCount), .text("lag"), count(group.lag),
            .text("pel-count"), .integer(Int64(clamping: group.consumers.reduce(0) { $0 &+ $1.pendingCount })),
            .text("pending"),
            .array(
                pending.map { .array([.bulk($0.delivery.id.text), .bulk($0.consumer), count($0.delivery.time), count($0.delivery.count)]) }),
            .text("consumers"), .array(group.consumers.map { wholeConsumer($0) }),
        ])
    }

    private static func wholeConsumer(_ consumer: WholeStream.Consumer) -> Reply {
        .map([
            .text("name"), .bulk(consumer.name), .text("seen-time"), count(consumer.seenAt),
            .text("active-time"), consumer.activeAt == 0 ? .integer(-1) : count(consumer.activeAt),
            .text("pel-count"), count(consumer.pendingCount), .text("pending"),
            .array(consumer.pending.map { .array([.bulk($0.id.text), count($0.time), count($0.count)]) }),
        ])
    }

    private static func count(_ number: UInt64?) -> Reply { number.map { .integer(Int64(clamping: $0)) } ?? .null }
}
