extension StateMachine {
    /// The most rows that one page of a scan looks at, whatever count the client asks for.
    package static let scanCountMax = 4096

    /// Answers from the current rows. Throws only the errors of `rows`. `time` is the group's, and only counts for how long a key will live.
    package func answer(_ query: Query, from rows: some ReadableRows, at time: UInt64 = 0) throws -> Outcome {
        guard transfers.servesAll || transfers.serves(.query(query)) else { return .failed(.keysElsewhere) }
        do { return try answerKnown(query, from: rows, at: time) } catch is WrongKind { return .failed(.wrongKind) }
    }

    private func answerKnown(_ query: Query, from rows: some ReadableRows, at time: UInt64) throws -> Outcome {
        switch query {
        case .get(let key): return .value(try rows.value(of: key))
        case .getMany(let keys):
            var reads = SharedReads<[UInt8], [UInt8]>()
            return .values(
                try keys.map { key in
                    do { return try reads.value(of: key, byteCount: \.count) { try rows.value(of: key) } } catch is WrongKind { return nil }
                })
        case .exists(let keys):
            var count: Int64 = 0
            for key in keys where try rows.state(of: key) != nil { count += 1 }
            return .integer(count)
        case .collection(let command): return try answer(command, from: rows, at: time)
        case .movingRows(let keys):
            return .items(try [.rows(keys: keys), .modifiedSlots(keys: keys)].map { try answerKnown($0, from: rows, at: time) })
        case .rows(let keys):
            return .items(
                try keys.map { key in
                    let state = try rows.state(of: key)
                    let kind = Int64(state?.kind?.rawValue ?? 0)
                    let value: [UInt8]? =
                        switch try rows.content(of: key, state) {
                        case nil: nil
                        case .string(let value): value
                        case .collection(let collection): collection.bytes
                        }
                    return .items([.value(value), .integer(kind), .integer(Int64(clamping: state?.expiresAt ?? 0))])
                })
        case .elements(let collection, let range, let limit):
            return .values(try rows.elements(in: range, of: collection, limit: limit).flatMap { [$0.place, $0.value] })
        case .length(let key): return .integer(Int64(try rows.length(of: key) ?? 0))
        case .type(let key): return .type(try rows.state(of: key).map { KeyKind($0.kind).name })
        case .scan(let after, let count, let pattern, let kind, let database):
            return try page(after: after, count: count, pattern: pattern, kind, in: database, from: rows)
        case .count: return .integer(transfers.isArriving ? 0 : Int64(clamping: rows.size(of: .first)))
        case .databaseSizes:
            let databases = (0..<Int64(Database.count)).compactMap { Database($0) }
            return .integers(databases.map { transfers.isArriving ? 0 : Int64(clamping: rows.size(of: $0)) })
        case .randomKey(let seed, let database):
            return .value(try randomKey(seed: seed, in: database, from: rows).map { name(of: $0, in: database) })
        case .range(let key, let range):
            guard let value = try rows.value(of: key) else { return .value(nil) }
            guard !range.isReversed, let positions = range.positions(byteCount: value.count) else { return .value([]) }
            return .value([UInt8](value[positions]))
        case .countBits(let key, let range):
            let value = try rows.value(of: key) ?? []
            guard !range.isReversed, let bits = range.bits(byteCount: value.count) else { return .integer(0) }
            return .integer(Int64(value.countOfOnes(in: bits)))
        case .findBit(let key, let isOne, let range): return try findBit(key, isOne: isOne, range, from: rows)
        case .readBits(let key, let fields):
            let value = try rows.value(of: key) ?? []
            return .integers(fields.map { $0.number(in: value) })
        case .commonSubsequence(let key, let other, let answer):
            return try commonSubsequence(key, other, answer, from: rows)
        case .modifiedSlots(let keys): return .integers(try keys.map { Int64(clamping: try version(of: $0, in: rows)) })
        case .premises: return .done
        case .absentKeys: return .value(absentKeys.bytes)
        case .keySet: return .integers([Int64(clamping: rows.largestID), Int64(clamping: rows.count)])
        case .transaction(let transaction): return try answer(transaction, from: rows, at: time)
        case .libraries: return .values(libraries.all.map(\.bytes))
        case .transfers: return .values(transfers.all.map(\.bytes))
        case .timeToLive(let key, let isInstant):
            guard let state = try rows.state(of: key) else { return .integer(-2) }
            guard let expiresAt = state.expiresAt else { return .integer(-1) }
            let now = max(time, rows.time)
            return .integer(Int64(clamping: isInstant ? expiresAt : expiresAt > now ? expiresAt - now : 0))
        }
    }

    /// Leaves out keys of other databases, and those that another shard serves by now.
    private func randomKey(seed: UInt64, in database: Database, from rows: some ReadableRows) throws -> [UInt8]? {
        var draw = RandomKey(seed: seed)
        let size = rows.size(of: database)
        guard size > 0 else { return nil }
        if transfers.servesAll, size == rows.count { return try draw.draw(from: rows) }
        func isWanted(_ key: [UInt8]) -> Bool { Database(of: key) == database && transfers.serves(key) }
        for _ in 0..<64 { if let key = try draw.draw(from: rows), isWanted(key) { return key } }
        var page = try rows.keys(after: 0, limit: Self.scanCountMax)
        while let last = page.last {
            if let found = page.first(where: { isWanted($0.key) }) { return found.key }
            page = try rows.keys(after: last.id, limit: Self.scanCountMax)
        }
        return nil
    }

    private func findBit(_ key: [UInt8], isOne: Bool, _ range: ValueRange, from rows: some ReadableRows) throws -> Outcome {
        guard let value = try rows.value(of: key) else { return .integer(isOne ? -1 : 0) }
        guard let bits = range.bits(byteCount: value.count) else { return .integer(-1) }
        if let position = value.firstBit(isOne, in: bits) { return .integer(Int64(position)) }
        return .integer(isOne || range.through != nil ? -1 : Int64(bits.upperBound))
    }

    private func commonSubsequence(
        _ key: [UInt8], _ other: [UInt8], _ answer: Query.SubsequenceAnswer, from rows: some ReadableRows
    ) throws -> Outcome {
        guard let common = CommonSubsequence(try rows.value(of: key) ?? [], try rows.value(of: other) ?? []) else {
            return .failed(.comparisonTooLarge)
        }
        switch answer {
        case .text: return .value(common.text)
        case .length: return .integer(Int64(common.length))
        case .matches(let lengthMin):
            let matches = common.matches.filter { $0.one.count >= lengthMin }
            let positions = matches.flatMap { [$0.one.lowerBound, $0.one.upperBound, $0.other.lowerBound, $0.other.upperBound] }
            return .integers([Int64(common.length)] + positions.map { Int64($0) })
        }
    }

    /// A row that exists during the whole scan is returned exactly once, because ids neither change nor come back.
    private func page(
        after: UInt64, count: Int, pattern: [UInt8]?, _ kind: KeyKind?, in database: Database?, from rows: some ReadableRows
    ) throws -> Outcome {
        let limit = min(max(count, 1), Self.scanCountMax)
        let found = try rows.keys(after: after, limit: limit)
        let isLast = found.count < limit || found.last.map { $0.id >= rows.largestID } ?? true
        let next = isLast ? 0 : found.last?.id ?? 0
        var keys = transfers.servesAll ? found.map(\.key) : found.map(\.key).filter(transfers.shows)
        if let database, rows.size(of: database) != rows.count { keys = keys.filter { Database(of: $0) == database } }
        if let glob = pattern.map({ Glob($0) }) { keys = keys.filter { glob.matches(name(of: $0, in: database)) } }
        if let kind { keys = try keys.filter { try rows.state(of: $0).map { KeyKind($0.kind) == kind } ?? false } }
        return .page(next: next, keys: keys.map { name(of: $0, in: database) })
    }

    /// Release 0.2.0 shows the keys of the first database as they are stored. Its replicas keep such outcomes, so its entries have to give the same.
    private func name(of key: [UInt8], in database: Database?) -> [UInt8] {
        database == nil || database == .first && rules == .secondLevel ? key : Database.name(of: key)
    }
}
