import DecreeRows

/// A stream's metadata, stored in the `details` of its row.
struct StreamState {
    var last: StreamID
    var entriesAdded: UInt64
    /// The highest ID that `XDEL` has removed.
    var maxDeletedID: StreamID
    var groupCount: UInt64
}

extension Collection {
    var streamState: StreamState {
        get {
            let all = details + repeatElement(0, count: max(0, 6 - details.count))
            return StreamState(
                last: StreamID(all[0], all[1]), entriesAdded: all[2], maxDeletedID: StreamID(all[3], all[4]), groupCount: all[5])
        }
        set(new) {
            details = [
                new.last.milliseconds, new.last.sequence, new.entriesAdded, new.maxDeletedID.milliseconds, new.maxDeletedID.sequence,
                new.groupCount,
            ]
        }
    }
}

/// The subkeys of a stream's elements. Ranges of IDs include both ends.
enum StreamSubkey {
    static let entries = ElementRange(under: [1])
    static let groups = ElementRange(under: [2])
    /// The subkeys of all groups' consumers, followed by those of their pending entries.
    static let consumersAndDeliveries = ElementRange(from: [3], to: [5])

    static func isConsumer(_ subkey: Bytes) -> Bool { subkey.first == 3 }

    static func entry(_ id: StreamID) -> Bytes { [1] + id.bytes }
    static func group(_ group: Bytes) -> Bytes { [2] + group }
    static func consumer(_ consumer: Bytes, of group: Bytes) -> Bytes { [3] + lengthPrefixed(group) + consumer }

    /// Returns a pending entry's subkey in the group's list, or in `consumer`'s list if given. Each pending entry is in both.
    static func pending(_ id: StreamID, of group: Bytes, _ consumer: Bytes? = nil) -> Bytes {
        consumer.map { [5] + lengthPrefixed(group) + lengthPrefixed($0) + id.bytes } ?? [4] + lengthPrefixed(group) + id.bytes
    }

    static func entries(_ first: StreamID, _ last: StreamID, isReversed: Bool = false) -> ElementRange {
        ElementRange(from: entry(first), to: entry(last) + [0], isReversed: isReversed)
    }

    /// The subkey range of a group's consumers. Before level 5 it omits names that begin with nine 0xFF bytes, as older releases did.
    static func consumers(of group: Bytes, _ rules: EntryRules) -> ElementRange {
        let prefix = consumer([], of: group)
        return rules >= .level5 ? ElementRange(under: prefix) : ElementRange(from: prefix, to: prefix + Bytes(repeating: 0xFF, count: 9))
    }

    static func pending(of group: Bytes, _ consumer: Bytes? = nil, from first: StreamID = .zero, to last: StreamID = .last) -> ElementRange
    {
        ElementRange(from: pending(first, of: group, consumer), to: pending(last, of: group, consumer) + [0])
    }

    private static func lengthPrefixed(_ name: Bytes) -> Bytes { Bytes(ordered: UInt64(name.count)) + name }
}

extension Element {
    /// The ID of an entry or a pending entry, taken from the end of its subkey.
    var streamID: StreamID { StreamID(bytes: subkey, at: subkey.count - 16) }

    /// An entry as `XRANGE` returns it.
    var streamEntry: Outcome { .items([.value(streamID.text), .values(StreamFields.fields(value))]) }

    /// The bytes that an entry counts toward an answer's size.
    var streamEntryByteCount: Int { BoundedAnswer.byteCount(of: value.count) + 48 }
}

/// Encodes an entry's fields and values as one value. Each is prefixed by its length and a colon, which keeps it human-readable.
enum StreamFields {
    static func bytes(_ fields: [Bytes]) -> Bytes {
        var bytes: Bytes = []
        for field in fields {
            bytes += String(field.count).utf8
            bytes.append(UInt8(ascii: ":"))
            bytes += field
        }
        return bytes
    }

    static func fields(_ bytes: Bytes) -> [Bytes] {
        var fields: [Bytes] = []
        var rest = bytes[...]
        while let colon = rest.firstIndex(of: UInt8(ascii: ":")), let count = [UInt64](text: Bytes(rest[..<colon]))?.first,
            count < rest.endIndex - colon
        {
            fields.append(Bytes(rest[(colon + 1)...].prefix(Int(count))))
            rest = rest[(colon + 1 + Int(count))...]
        }
        return fields
    }
}

/// A consumer group's state, as stored in its element.
struct StreamGroup {
    /// The ID of the last entry that was delivered to the group.
    var last: StreamID
    /// How many entries the group has read. Nil if that is unknown, because the group started mid-stream or entries were removed.
    var entriesRead: UInt64?
    var pendingCount: UInt64 = 0

    var bytes: Bytes { Bytes(numbers: [last.milliseconds, last.sequence, entriesRead ?? .max, pendingCount]) }
}

extension StreamGroup {
    init(bytes: Bytes) {
        let numbers = ([UInt64](text: bytes) ?? []) + [0, 0, 0, 0]
        self.init(last: StreamID(numbers[0], numbers[1]), entriesRead: numbers[2] == .max ? nil : numbers[2], pendingCount: numbers[3])
    }
}

/// A consumer's state, as stored in its element.
struct StreamConsumer {
    var lastSeenAt: UInt64
    /// When the consumer last received an entry; 0 if never.
    var lastActiveAt: UInt64 = 0
    var pendingCount: UInt64 = 0

    var bytes: Bytes { Bytes(numbers: [lastSeenAt, lastActiveAt, pendingCount]) }
}

extension StreamConsumer {
    init(bytes: Bytes) {
        let numbers = ([UInt64](text: bytes) ?? []) + [0, 0, 0]
        self.init(lastSeenAt: numbers[0], lastActiveAt: numbers[1], pendingCount: numbers[2])
    }
}

/// A pending entry's state, as stored in its element: when it was last delivered, how often, and to which consumer.
struct StreamDelivery {
    var time: UInt64
    var count: UInt64
    var consumer: Bytes

    var bytes: Bytes { Bytes(numbers: [time, count]) + [UInt8(ascii: " ")] + consumer }
}

extension StreamDelivery {
    init(bytes: Bytes) {
        let parts = bytes.split(separator: UInt8(ascii: " "), maxSplits: 2, omittingEmptySubsequences: false)
        let numbers = parts.prefix(2).map { [UInt64](text: Bytes($0))?.first ?? 0 } + [0, 0]
        self.init(time: numbers[0], count: numbers[1], consumer: parts.count > 2 ? Bytes(parts[2]) : [])
    }
}

extension UInt64 {
    /// Subtracts `amount`, and returns 0 instead of a negative result.
    func saturatingMinus(_ amount: UInt64) -> UInt64 { self - Swift.min(amount, self) }
}

extension ReadableRows {
    func firstEntry(of stream: Collection) throws -> Element? { try elements(in: StreamSubkey.entries, of: stream, limit: 1).first }

    func lastEntry(of stream: Collection) throws -> Element? {
        try elements(in: StreamSubkey.entries(.zero, .last, isReversed: true), of: stream, limit: 1).first
    }

    func entry(_ id: StreamID, of stream: Collection) throws -> Element? { try elementWithSubkey(StreamSubkey.entry(id), of: stream) }

    func group(_ name: Bytes, of stream: Collection) throws -> StreamGroup? {
        try element(StreamSubkey.group(name), of: stream).map(StreamGroup.init(bytes:))
    }

    func delivery(_ id: StreamID, of group: Bytes, in stream: Collection) throws -> StreamDelivery? {
        try element(StreamSubkey.pending(id, of: group), of: stream).map(StreamDelivery.init(bytes:))
    }

    /// Calls `body` for each pending entry of the group, or of one consumer, until it returns false.
    func forEachPending(
        of group: Bytes, _ consumer: Bytes?, from first: StreamID = .zero, to last: StreamID = .last, in stream: Collection,
        _ body: (StreamID, StreamDelivery) throws -> Bool
    ) throws {
        try forEachElement(in: StreamSubkey.pending(of: group, consumer, from: first, to: last), of: stream) {
            let value = try consumer == nil ? $0.value : element(StreamSubkey.pending($0.streamID, of: group), of: stream) ?? []
            return try body($0.streamID, StreamDelivery(bytes: value))
        }
    }

    func groups(of stream: Collection, budget: AnswerBudget = .unlimited) throws -> [(name: Bytes, state: StreamGroup)] {
        try namesAndValues(in: StreamSubkey.groups, of: stream, budget).map { ($0, StreamGroup(bytes: $1)) }
    }

    func consumers(of group: Bytes, in stream: Collection, _ rules: EntryRules, budget: AnswerBudget = .unlimited) throws -> [(
        name: Bytes, state: StreamConsumer
    )] {
        try namesAndValues(in: StreamSubkey.consumers(of: group, rules), of: stream, budget).map { ($0, StreamConsumer(bytes: $1)) }
    }

    /// Returns each element of the range as a name and a value. The name is the part of the subkey after the range's lower bound.
    private func namesAndValues(in range: ElementRange, of stream: Collection, _ budget: AnswerBudget) throws -> [(
        name: Bytes, value: Bytes
    )] {
        var budget = budget
        var found: [(name: Bytes, value: Bytes)] = []
        try forEachElement(in: range, of: stream) {
            try budget.spend($0.subkey.count - range.lower.count)
            found.append((Bytes($0.subkey.dropFirst(range.lower.count)), $0.value))
            return true
        }
        return found
    }

    /// How many entries the group has not read yet. Nil if that is unknown.
    func lag(of group: StreamGroup, in stream: Collection, _ rules: EntryRules) throws -> UInt64? {
        let state = stream.streamState
        // `entriesRead` is misleading if an unread entry was deleted, since that entry would count as lag.
        let isCountExact = stream.count == 0 || state.maxDeletedID == .zero || state.maxDeletedID < group.last
        let lag = try ((isCountExact ? group.entriesRead : nil) ?? entriesAdded(upTo: group.last, in: stream)).map(
            state.entriesAdded.saturatingMinus)
        // Trimmed entries don't count as lag, so the lag is at most the stream's length.
        return rules >= .level8 ? lag.map { min($0, stream.count) } : lag
    }

    /// Whether entries between `last` and `next` may be gone: `XDEL` deleted one after `last`, or trimming made `next` the first entry.
    func mayHaveRemoved(after last: StreamID, before next: StreamID, in stream: Collection) throws -> Bool {
        let state = stream.streamState
        return try state.maxDeletedID > last || state.entriesAdded > stream.count && firstEntry(of: stream)?.streamID == next
    }

    /// Returns how many entries were ever added up to this ID. Nil if that is unknown, because later entries may have been removed.
    func entriesAdded(upTo id: StreamID, in stream: Collection) throws -> UInt64? {
        let state = stream.streamState
        guard id < state.last, let first = try firstEntry(of: stream)?.streamID else { return state.entriesAdded }
        guard state.maxDeletedID < first, id <= first else { return nil }
        return state.entriesAdded.saturatingMinus(stream.count) + (id == first ? 1 : 0)
    }
}
