extension StateMachine {
    /// The most bytes that the answer to one command on collections may take. It is refused before it is read to its end.
    package static let answerBytesMax = 64 << 20

    func perform(_ command: CollectionCommand, slot: UInt64, on rows: inout some Rows) throws -> Outcome {
        switch command.operation {
        case .hashSet: return try setFields(command, slot, &rows)
        case .hashRemove: return .integer(try removeFields(command, slot, &rows))
        case .hashTake: return .values(try takeFields(command, slot, &rows))
        case .hashIncrement: return try incrementField(command, slot, &rows)
        case .hashIncrementDecimal: return try incrementFieldDecimally(command, slot, &rows)
        case .hashExpire: return try expireFields(command, slot, &rows)
        case .hashPersist: return try persistFields(command, slot, &rows)
        case .hashGetAndExpire: return try getAndExpireFields(command, slot, &rows)
        case .hashSetForTime: return try setFieldsForTime(command, slot, &rows)
        case .setAdd: return try addMembers(command, slot, &rows)
        case .setRemove: return .integer(Int64(try removeMembers(command, slot, &rows).count))
        case .setPop: return try popMembers(command, slot, &rows)
        case .setMove: return try moveMember(command, slot, &rows)
        case .setCombineInto: return try combineSetsInto(command, slot, &rows)
        case .sortedAdd: return try addScores(command, slot, &rows)
        case .sortedRemove: return try removeScores(command, slot, &rows)
        case .sortedPop: return try popScores(command, slot, &rows)
        case .sortedRemoveRange: return try removeScoreRange(command, slot, &rows)
        case .sortedRangeInto: return try storeScoreRange(command, slot, &rows)
        case .sortedCombineInto: return try combineScoresInto(command, slot, &rows)
        case .listPush: return try push(command, slot, &rows)
        case .listPop: return try pop(command, slot, &rows)
        case .listSet: return try setElement(command, slot, &rows)
        case .listInsert: return try insertElement(command, slot, &rows)
        case .listRemove: return try removeElements(command, slot, &rows)
        case .listTrim: return try trimList(command, slot, &rows)
        case .listMove: return try moveElement(command, slot, &rows)
        case .sortInto: return try sortInto(command, slot, &rows)
        case .streamAdd: return try addEntry(command, slot, &rows)
        case .streamRemove: return try removeEntries(command, slot, &rows)
        case .streamTrim: return try trimStream(command, slot, &rows)
        case .streamSetID: return try setStreamID(command, slot, &rows)
        case .groupCreate, .groupSetID: return try createGroup(command, slot, &rows)
        case .groupRemove: return try removeGroup(command, slot, &rows)
        case .consumerCreate: return try createConsumer(command, slot, &rows)
        case .consumerRemove: return try removeConsumer(command, slot, &rows)
        case .groupRead, .groupReadAgain: return try readGroup(command, slot, &rows)
        case .groupAcknowledge: return try acknowledge(command, slot, &rows)
        case .groupClaim: return try claim(command, slot, &rows)
        case .groupClaimNext: return try claimNext(command, slot, &rows)
        case .restore: return try restore(command, slot, &rows)
        default: return try answer(command, from: rows)
        }
    }

    /// `time` may be later than what the rows know.
    func answer(_ command: CollectionCommand, from rows: some ReadableRows, at time: UInt64 = 0) throws -> Outcome {
        let now = max(time, rows.time)
        switch command.operation {
        case .count:
            guard let kind = Collection.Kind(rawValue: UInt8(truncatingIfNeeded: command.number(0))) else { return .integer(0) }
            guard let collection = try rows.collection(of: command.key, kind) else { return .integer(0) }
            return .integer(Int64(clamping: collection.count) - Int64(try rows.dueFields(of: collection).count))
        case .scan: return try scanMembers(command, rows)
        case .random: return try randomMembers(command, rows)
        case .sort: return try sort(command, rows)
        case .encoding: return try encoding(command, rows)
        // The leader has done it.
        case .leaveTurn: return .done
        case .size: return .integers([try size(of: command.key, rows)])
        case .awaitTurn: return .integers(try available(command, rows))
        case .hashGet: return .values(try memberValues(command, .hash, rows))
        case .hashAll: return try allFields(command, rows)
        case .hashHas: return .integer(try memberValues(command, .hash, rows).first?.map { _ in 1 } ?? 0)
        case .hashValueLength: return .integer(Int64(try memberValues(command, .hash, rows).first??.count ?? 0))
        case .hashTimes: return try fieldTimes(command, rows, at: now)
        case .setHas: return .integers(try memberValues(command, .set, rows).map { $0 == nil ? 0 : 1 })
        case .setAll: return try allMembers(command, rows)
        case .setCombine: return try combineSets(command, rows)
        case .sortedScores: return .values(try memberValues(command, .sortedSet, rows).map { $0.map { Score(bytes: $0).text } })
        case .sortedRank: return try rank(command, rows)
        case .sortedCount: return try countScores(command, rows)
        case .sortedRange: return try scoreRange(command, rows)
        case .sortedCombine: return try combineScores(command, rows)
        case .listRange: return try listRange(command, rows)
        case .listGet: return try listElement(command, rows)
        case .listFind: return try findElement(command, rows)
        case .streamRange: return try streamRange(command, rows)
        case .streamRead: return try readStreams(command, rows)
        case .streamDescribe: return try describeStream(command, rows, at: now)
        case .groupPending: return try pendingEntries(command, rows, at: now)
        case .contents: return try contents(command, rows, at: now)
        case .streamLast:
            return .integers(
                try command.keys.flatMap { key in try (rows.collection(of: key, .stream).map { StreamState($0).last } ?? .zero).numbers })
        default: return .failed(.wrongKind)
        }
    }
}

extension StateMachine {
    /// What is looked at is bounded like the small encodings.
    private func encoding(_ command: CollectionCommand, _ rows: some ReadableRows) throws -> Outcome {
        guard let state = try rows.state(of: command.key) else { return .value(nil) }
        guard state.kind != nil, let collection = try rows.collection(of: command.key) else {
            return .value(try rows.value(of: command.key).map { Array($0.prefix(Int(clamping: max(command.number(0), 0)))) })
        }
        let count = Int64(clamping: collection.count)
        let bounds = command.numbers + repeatElement(0, count: max(0, 9 - command.numbers.count))
        var (longest, byteCount, areIntegers) = (0, 0, true)
        if collection.kind != .stream, count <= max(bounds[1], bounds[3], bounds[4], bounds[6], 8192) {
            try rows.forEachElement(in: ElementRange(under: [1]), of: collection) { element in
                let member = collection.kind == .list ? element.value : MemberPlace.member(element.place)
                longest = max(longest, member.count, collection.kind == .hash ? element.value.count : 0)
                byteCount += member.count + 2
                areIntegers = areIntegers && member.withUnsafeBytes { Int64(digits: $0) } != nil
                return true
            }
        }
        func isSmall(_ entries: Int, _ value: Int) -> Bool { count <= bounds[entries] && longest <= bounds[value] }
        switch collection.kind {
        case .hash: return .type(isSmall(1, 2) ? "listpack" : "hashtable")
        case .set: return .type(areIntegers && count <= bounds[3] ? "intset" : isSmall(4, 5) ? "listpack" : "hashtable")
        case .sortedSet: return .type(isSmall(6, 7) ? "listpack" : "skiplist")
        case .list:
            // A negative bound is one of bytes: -1 stands for 4 KiB, -2 for 8, and so on.
            let isShort = bounds[8] < 0 ? byteCount <= 2048 << min(bounds[8].magnitude, 5) : count <= max(bounds[8], 1)
            return .type(isShort ? "listpack" : "quicklist")
        case .stream: return .type("stream")
        }
    }

    /// Of a large collection, from its first elements.
    private func size(of key: [UInt8], _ rows: some ReadableRows) throws -> Int64? {
        guard let state = try rows.state(of: key) else { return nil }
        guard state.kind != nil, let collection = try rows.collection(of: key) else { return Int64(try rows.length(of: key) ?? 0) }
        let sample = try rows.elements(in: ElementRange(under: [1]), of: collection, limit: 64)
        let byteCount = sample.reduce(0) { $0 + $1.place.count + $1.value.count + 24 }
        return Int64(clamping: collection.count) &* Int64(byteCount) / Int64(max(sample.count, 1)) &+ Int64(collection.bytes.count)
    }

    /// How many elements there are to take, by key. Nil where the client has to learn that there is another kind of value, or no group.
    private func available(_ command: CollectionCommand, _ rows: some ReadableRows) throws -> [Int64?] {
        let awaited = command.number(1).magnitude
        let withoutCollection: Int64? = command.number(1) > 0 || !command.items.isEmpty ? nil : 0
        return try command.keys.enumerated().map { place, key in
            guard let state = try rows.state(of: key) else { return command.items.isEmpty ? 0 : nil }
            guard let kind = state.kind, UInt64(kind.rawValue) == awaited, let collection = try rows.collection(of: key) else {
                return withoutCollection
            }
            guard kind == .stream else { return Int64(clamping: collection.count) }
            var last = command.streamID(2 + 2 * place)
            if let group = command.items.first {
                guard let value = try rows.element(StreamPlace.group(group), of: collection) else { return nil }
                last = StreamGroup(bytes: value).last
            }
            guard let first = last.next else { return 0 }
            return try rows.elements(in: StreamPlace.entries(first, .last), of: collection, limit: 1).isEmpty ? 0 : 1
        }
    }
}

/// Collects an answer, and says when it has become too long.
struct BoundedAnswer {
    private(set) var values: [[UInt8]?] = []
    private(set) var isTooLong = false
    private var byteCount = 0

    mutating func append(_ value: [UInt8]) { append(optional: value) }

    mutating func append(optional value: [UInt8]?) {
        byteCount += (value?.count ?? 0) + 16
        isTooLong = byteCount > StateMachine.answerBytesMax
        values.append(value)
    }

    var outcome: Outcome { isTooLong ? .failed(.answersTooLarge) : .values(values) }
}
