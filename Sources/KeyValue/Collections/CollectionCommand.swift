/// A command on hashes, sets, sorted sets, lists or streams: an operation, with its operands in three lists. Each operation says what it takes.
package struct CollectionCommand: Hashable, Sendable {
    package let operation: Operation
    /// The first one names the command in the log. A command that makes a collection of others has its destination there.
    package let keys: [[UInt8]]
    package let numbers: [Int64]
    package let items: [[UInt8]]

    package init(_ operation: Operation, _ keys: [[UInt8]], numbers: [Int64] = [], items: [[UInt8]] = []) {
        self.operation = operation
        self.keys = keys
        self.numbers = numbers
        self.items = items
    }

    /// Of `awaitTurn`: what the client asks from now on. That a key gets another kind of value does not concern it any more.
    package var afterWaiting: Self {
        guard numbers.count > 1 else { return self }
        return Self(operation, keys, numbers: [numbers[0], min(numbers[1], 0 &- numbers[1])] + numbers.dropFirst(2), items: items)
    }

    var key: [UInt8] { keys.first ?? [] }

    /// 0 where the command has no such number. A command from outside may lack operands.
    func number(_ place: Int) -> Int64 { place < numbers.count ? numbers[place] : 0 }

    func item(_ place: Int) -> [UInt8] { place < items.count ? items[place] : [] }

    /// Items in pairs.
    var pairs: [(first: [UInt8], second: [UInt8])] {
        stride(from: 0, to: items.count - items.count % 2, by: 2).map { (items[$0], items[$0 + 1]) }
    }

    /// The numbers are part of the log's format. `numbers` and `items` name the operands, in their order.
    package enum Operation: UInt8, Hashable, Sendable, CaseIterable {
        // MARK: Any kind

        /// numbers: the kind. Returns how many elements there are.
        case count = 1
        /// numbers: the kind, where to go on, the count, 1 without values. items: perhaps a pattern.
        case scan = 2
        /// numbers: the kind, a seed, the count (negative: elements may repeat), 1 with values, 1 for a single element.
        case random = 3
        /// numbers: 1 descending, 1 by text, the offset, the count (-1: all), 1 unsorted. items: the pattern of the weights (empty: none),
        /// patterns of what is returned.
        case sort = 4
        /// keys: the destination, what is sorted. Otherwise as for `sort`.
        case sortInto = 5
        /// Asks the leader to answer once it is the sender's turn to take something. numbers: when the client came, in microseconds; the kind,
        /// negative once the client has waited; for streams the IDs behind which to read. items: perhaps the group. Its own answer is how much
        /// there is for each key; null where the client gets an error.
        case awaitTurn = 6
        /// Returns the name of the encoding that Redis would choose, or of a string its beginning. numbers: how much of that.
        case encoding = 7
        /// Returns about how many bytes the key's value takes; null if the key does not exist.
        case size = 8
        /// Tells the leader that a client does not wait any more. numbers: when it came, as in `awaitTurn`.
        case leaveTurn = 9

        // MARK: Hashes

        /// numbers: 1 only if the field is absent. items: fields and values in turn.
        case hashSet = 10
        /// items: fields.
        case hashRemove = 11
        /// numbers: the amount. items: the field.
        case hashIncrement = 12
        /// numbers: the longest result. items: the field, the amount.
        case hashIncrementDecimal = 13
        /// items: fields. Returns their values and removes them.
        case hashTake = 14
        /// items: fields.
        case hashGet = 15
        /// numbers: 1 with fields, 1 with values.
        case hashAll = 16
        /// items: the field.
        case hashHas = 17
        /// items: the field. Returns the length of its value.
        case hashValueLength = 18
        /// numbers: a time to live, as in `TimeToLive.numbers`; the condition, as in `ExpiryCondition`. items: fields.
        case hashExpire = 19
        /// items: fields.
        case hashPersist = 20
        /// numbers: a time to live. items: fields.
        case hashGetAndExpire = 21
        /// numbers: a time to live; 1 only if no field exists, 2 only if all do. items: fields and values in turn.
        case hashSetForTime = 22
        /// numbers: 1 for instants. items: fields.
        case hashTimes = 23

        // MARK: Sets

        /// items: members.
        case setAdd = 30
        /// items: members.
        case setRemove = 31
        /// numbers: a seed, the count, 1 for a single member.
        case setPop = 32
        /// keys: source, destination. items: the member.
        case setMove = 33
        /// items: members.
        case setHas = 34
        case setAll = 35
        /// keys: the sets. numbers: as numbered in `SetOperation`, 1 for the count alone, the highest count (0: none).
        case setCombine = 36
        /// keys: the destination, the sets. numbers: the operation.
        case setCombineInto = 37

        // MARK: Sorted sets

        /// numbers: flags as in `SortedSetAddition`, then the bits of a score for each member. items: members.
        case sortedAdd = 50
        /// items: members.
        case sortedRemove = 51
        /// keys: sorted sets; the first one with members counts. numbers: 1 from the end, the count. Returns members and scores in turn.
        case sortedPop = 52
        /// numbers and items: the range, as in `SortedSetRange`.
        case sortedRemoveRange = 53
        /// items: members. Returns their scores.
        case sortedScores = 54
        /// numbers: 1 from the end. items: the member. Returns the rank and the score.
        case sortedRank = 55
        /// numbers and items: the range.
        case sortedCount = 56
        /// numbers and items: the range. Returns members and scores in turn.
        case sortedRange = 57
        /// keys: destination, source. numbers and items: the range.
        case sortedRangeInto = 58
        /// keys: sorted sets and sets. numbers: as numbered in `SetOperation`, the aggregate, 1 for the count alone, the highest count, the bits of
        /// the weights.
        case sortedCombine = 59
        /// keys: the destination, and then as for `sortedCombine`.
        case sortedCombineInto = 60

        // MARK: Lists

        /// numbers: 1 at the end, 1 only if the list exists. items: elements.
        case listPush = 70
        /// keys: lists; the first one with elements counts. numbers: 1 from the end, the count. Returns the key's place, and the elements.
        case listPop = 71
        /// numbers: the index. items: the element.
        case listSet = 72
        /// numbers: 1 behind the pivot. items: the pivot, the element.
        case listInsert = 73
        /// numbers: how many, from the end if negative; 0 for all. items: the element.
        case listRemove = 74
        /// numbers: the first index and the last.
        case listTrim = 75
        /// keys: source, destination. numbers: 1 from the end, 1 to the end.
        case listMove = 76
        /// numbers: the first index and the last.
        case listRange = 77
        /// numbers: the index.
        case listGet = 78
        /// numbers: the rank, the count (0: all, -1: the first), how many elements to look at (0: all). items: the element.
        case listFind = 79

        // MARK: Streams

        /// numbers: 1 only if the stream exists; how the ID is given (0 none, 1 its first part, 2 whole); its parts; how to trim: as in
        /// `StreamTrimming`. items: fields and values in turn.
        case streamAdd = 90
        /// numbers: IDs, two for each.
        case streamRemove = 91
        /// numbers: as in `StreamTrimming`.
        case streamTrim = 92
        /// numbers: first ID, last ID, 1 from the end, the count (-1: all).
        case streamRange = 93
        /// keys: streams. numbers: the count (-1: all), then for each key the ID behind which to read (-1 -1: its last one; -1 -2: read its last
        /// entry).
        case streamRead = 94
        /// numbers: the last ID, how many entries were ever added (-1: as before), the highest removed ID.
        case streamSetID = 95
        /// numbers: 0 the stream, 1 its groups, 2 the consumers of a group, 3 all, with at most so many entries (0: all). items: perhaps the group.
        case streamDescribe = 96
        /// numbers: the ID (-1 -1: the last one), how many entries were read (-1: unknown), 1 makes the stream. items: the group.
        case groupCreate = 97
        /// As for `groupCreate`.
        case groupSetID = 98
        /// items: the group.
        case groupRemove = 99
        /// items: the group, the consumer.
        case consumerCreate = 100
        /// items: the group, the consumer.
        case consumerRemove = 101
        /// keys: streams. numbers: the count (-1: all), 1 without acknowledgement, then for each key the ID (-1 -1: new entries). items: the group,
        /// the consumer.
        case groupRead = 102
        /// numbers: IDs. items: the group.
        case groupAcknowledge = 103
        /// numbers: first ID, last ID, the count (-1: the summary), the least idle time. items: the group, perhaps the consumer.
        case groupPending = 104
        /// numbers: the least idle time, 1 for IDs alone, 1 by force, 1 with a number of deliveries, it, 1 with a time, it (2: since then), IDs.
        /// items: the group, the consumer.
        case groupClaim = 105
        /// numbers: the least idle time, the first ID's parts, the count, 1 for IDs alone. items: the group, the consumer.
        case groupClaimNext = 106

        /// keys: streams. Returns the parts of their last IDs in turn.
        case streamLast = 107
        /// As `groupRead`, and pending entries that it returns count as delivered again. From feature level 3 on, the leader proposes it in
        /// place of a `groupRead` that reads pending entries.
        case groupReadAgain = 108

        // MARK: Whole values

        /// Returns a string; or of a collection its kind, and what `restore` takes as further numbers and as items.
        case contents = 110
        /// numbers: a time to live, 1 replaces what the key has, the kind; then, by kind: of each field when it expires (0: never), of each member
        /// the bits of its score, or those of `WholeStream`. items: fields and values in turn, members, elements, or those of `WholeStream`.
        case restore = 111

        /// Whether it changes nothing.
        package var isQuery: Bool {
            switch self {
            case .count, .scan, .random, .sort, .awaitTurn, .leaveTurn, .encoding, .size, .hashGet, .hashAll, .hashHas, .hashValueLength,
                .hashTimes,
                .setHas,
                .setAll, .setCombine,
                .sortedScores,
                .sortedRank, .sortedCount, .sortedRange, .sortedCombine, .listRange, .listGet, .listFind, .streamRange, .streamRead,
                .streamDescribe, .groupPending, .streamLast, .contents:
                true
            default: false
            }
        }

        /// Whether it only removes, so that a full disk does not keep it from happening.
        var onlyRemoves: Bool {
            switch self {
            case .hashRemove, .hashTake, .setRemove, .setPop, .sortedRemove, .sortedPop, .sortedRemoveRange, .listPop, .listRemove,
                .listTrim,
                .streamRemove, .streamTrim, .groupRemove, .consumerRemove, .groupAcknowledge:
                true
            default: false
            }
        }
    }
}

/// The byte form: operation u8; count of keys, and each but the first; count of numbers, and each i64; count of items, and each. A query has all of
/// its keys.
extension CollectionCommand {
    package var byteCount: Int {
        items.reduce(keys.reduce(16 + 8 * numbers.count) { $0 + $1.count + 3 }) { $0 + $1.count + 3 }
    }

    func write(to writer: inout ByteWriter, withFirstKey: Bool) {
        writer.write(operation.rawValue)
        writer.writeVarint(UInt64(keys.count))
        for key in keys.dropFirst(withFirstKey ? 0 : 1) { writer.write(counted: key) }
        writer.writeVarint(UInt64(numbers.count))
        for number in numbers { writer.write(number) }
        writer.write(list: items)
    }

    /// `firstKey` is nil where the form has all keys.
    init(firstKey: [UInt8]?, from reader: inout ByteReader) throws(CodingError) {
        let code = try reader.read(UInt8.self)
        guard let operation = Operation(rawValue: code), operation.isQuery == (firstKey == nil) else { throw .unknownKind(code) }
        let count = try reader.readVarint()
        guard count > 0, count - 1 <= UInt64(reader.remaining) else { throw .malformed("the keys of a command on collections") }
        var keys = firstKey.map { [$0] } ?? []
        while keys.count < Int(count) { keys.append(try reader.readCounted()) }
        var numbers: [Int64] = []
        for _ in 0..<(try reader.readCount()) { numbers.append(try reader.read()) }
        self.init(operation, keys, numbers: numbers, items: try reader.readList())
    }
}
