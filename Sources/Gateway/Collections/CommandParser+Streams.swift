import KeyValue

extension CommandParser {
    func stream(_ verb: CollectionVerb, _ arguments: Arguments) throws(RequestError) -> Action {
        switch verb {
        case .xadd: return try addEntry(arguments)
        case .xlen: return try count(.stream, arguments)
        case .xdel: return act(.streamRemove, try key(arguments, 1), numbers: try ids(arguments, from: 2), .integer)
        case .xack:
            return act(
                .groupAcknowledge, try key(arguments, 1), numbers: try ids(arguments, from: 3), items: [try value(arguments, 2)], .integer)
        case .xtrim:
            var index = 2
            guard let trimming = try trimming(arguments, &index), index == arguments.count else { throw .syntax }
            return act(.streamTrim, try key(arguments, 1), numbers: trimming.numbers, .integer)
        case .xrange, .xrevrange: return try range(verb, arguments)
        case .xread, .xreadgroup: return try read(verb, arguments)
        case .xsetid: return try setID(arguments)
        case .xpending: return try pending(arguments)
        case .xclaim: return try claim(arguments)
        default: return try claimNext(arguments)
        }
    }

    // MARK: - IDs

    private static let invalid = RequestError("ERR Invalid stream ID specified as stream command argument")

    /// `milliseconds-sequence`; `missing` is the sequence where there is none.
    private func id(_ text: String, missing: UInt64) throws(RequestError) -> StreamID {
        let parts = text.split(separator: "-", omittingEmptySubsequences: false)
        guard 1...2 ~= parts.count, let milliseconds = Self.number(parts[0]) else { throw Self.invalid }
        guard parts.count == 2 else { return StreamID(milliseconds, missing) }
        guard let sequence = Self.number(parts[1]) else { throw Self.invalid }
        return StreamID(milliseconds, sequence)
    }

    private static func number(_ text: Substring) -> UInt64? { text.utf8.allSatisfy { 48...57 ~= $0 } ? UInt64(text) : nil }

    private func ids(_ arguments: Arguments, from first: Int) throws(RequestError) -> [Int64] {
        var numbers: [Int64] = []
        for index in first..<max(first, arguments.count) { numbers += try id(arguments.text(index), missing: 0).numbers }
        return numbers
    }

    /// An end of a range: `-`, `+`, an ID, or one behind a parenthesis that is left out itself. Nil where nothing is left.
    private func end(_ text: String, isLower: Bool) throws(RequestError) -> StreamID? {
        if text == "-" { return .zero }
        if text == "+" { return .last }
        guard text.hasPrefix("(") else { return try id(text, missing: isLower ? 0 : .max) }
        let id = try id(String(text.dropFirst()), missing: isLower ? 0 : .max)
        return isLower ? id.next : id.previous
    }

    // MARK: - Entries

    /// `XADD key [NOMKSTREAM] [<MAXLEN | MINID> [= | ~] threshold [LIMIT count]] <* | id> field value …`
    private func addEntry(_ arguments: Arguments) throws(RequestError) -> Action {
        var index = 2
        var mustExist = false
        var trimming = StreamTrimming(.none)
        while index < arguments.count {
            if arguments.isWord(index, "NOMKSTREAM") {
                mustExist = true
                index += 1
            } else if let wanted = try self.trimming(arguments, &index) {
                trimming = wanted
            } else {
                break
            }
        }
        let count = arguments.count - index - 1
        guard count >= 2, count.isMultiple(of: 2) else { throw .wrongArity("xadd") }
        let text = arguments.text(index)
        let given: [Int64]
        if text == "*" {
            given = [0, 0, 0]
        } else if text.hasSuffix("-*") {
            given = [1] + (try id(String(text.dropLast(2)), missing: 0)).numbers
        } else {
            let id = try id(text, missing: 0)
            guard id > .zero else { throw RequestError("ERR The ID specified in XADD must be greater than 0-0") }
            given = [2] + id.numbers
        }
        return act(
            .streamAdd, try key(arguments, 1), numbers: [mustExist ? 1 : 0] + given + trimming.numbers,
            items: try values(arguments, from: index + 1), .value)
    }

    /// `<MAXLEN | MINID> [= | ~] threshold [LIMIT count]`; nil where something else stands.
    private func trimming(_ arguments: Arguments, _ index: inout Int) throws(RequestError) -> StreamTrimming? {
        let isByLength = arguments.isWord(index, "MAXLEN")
        guard isByLength || arguments.isWord(index, "MINID") else { return nil }
        index += 1
        var isAbout = false
        if index < arguments.count, ["=", "~"].contains(arguments.text(index)) {
            isAbout = arguments.text(index) == "~"
            index += 1
        }
        guard index < arguments.count else { throw .syntax }
        let rule: StreamTrimming.Rule
        if isByLength {
            let length = try arguments.number(at: index)
            guard length >= 0 else { throw RequestError("ERR The MAXLEN argument must be >= 0.") }
            rule = .length(UInt64(length))
        } else {
            rule = .before(try id(arguments.text(index), missing: 0))
        }
        index += 1
        // Redis removes whole blocks. Where none is to be left, that is everything.
        let isInBlocks = isAbout && rule != .length(0)
        guard index + 1 < arguments.count, arguments.isWord(index, "LIMIT") else {
            // Redis's own limit, so that no command takes long.
            return StreamTrimming(rule, limit: isAbout ? Int64(100 * StreamTrimming.entriesPerBlock) : 0, isAbout: isInBlocks)
        }
        guard isAbout else { throw RequestError("ERR syntax error, LIMIT cannot be used without the special ~ option") }
        let limit = try arguments.number(at: index + 1)
        guard limit >= 0 else { throw RequestError("ERR The LIMIT argument must be >= 0.") }
        index += 2
        return StreamTrimming(rule, limit: limit, isAbout: isInBlocks)
    }

    /// `XRANGE key start end [COUNT count]`; `XREVRANGE key end start …`
    private func range(_ verb: CollectionVerb, _ arguments: Arguments) throws(RequestError) -> Action {
        let isReversed = verb == .xrevrange
        guard arguments.count == 4 || arguments.count == 6 && arguments.isWord(4, "COUNT") else { throw .syntax }
        let count = arguments.count == 6 ? max(try arguments.number(at: 5), 0) : -1
        let first = try end(arguments.text(isReversed ? 3 : 2), isLower: true)
        let last = try end(arguments.text(isReversed ? 2 : 3), isLower: false)
        guard let first, let last else { throw RequestError("ERR invalid start or end ID for the interval") }
        let numbers = first.numbers + last.numbers + [isReversed ? 1 : 0, count]
        return act(.streamRange, try key(arguments, 1), numbers: numbers, .tree)
    }

    private static let repetitionsMax: Int = 16

    /// `XREAD [COUNT count] [BLOCK milliseconds] STREAMS key … id …`;
    /// `XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key … id …`
    private func read(_ verb: CollectionVerb, _ arguments: Arguments) throws(RequestError) -> Action {
        let isGroup = verb == .xreadgroup
        var (count, timeout, isForgotten, names) = (Int64(-1), Timeout?.none, false, [[UInt8]]())
        var index = 1
        while index < arguments.count, !arguments.isWord(index, "STREAMS") {
            if arguments.isWord(index, "COUNT"), index + 1 < arguments.count {
                count = try arguments.number(at: index + 1)
                if count <= 0 { count = -1 }
                index += 2
            } else if arguments.isWord(index, "BLOCK"), index + 1 < arguments.count {
                guard let span = arguments.integer(index + 1) else { throw RequestError("ERR timeout is not an integer or out of range") }
                guard span >= 0 else { throw RequestError("ERR timeout is negative") }
                timeout = span
                index += 2
            } else if isGroup, arguments.isWord(index, "GROUP"), index + 2 < arguments.count {
                names = try values(arguments, from: index + 1, to: index + 3)
                index += 3
            } else if isGroup, arguments.isWord(index, "NOACK") {
                isForgotten = true
                index += 1
            } else {
                throw .syntax
            }
        }
        let rest = arguments.count - index - 1
        guard rest > 0 else { throw .syntax }
        guard rest.isMultiple(of: 2) else {
            let choice = isGroup ? "an ID or '>'" : "an ID, '+', or '$'"
            throw RequestError("ERR Unbalanced '\(verb.rawValue)' list of streams: for each stream key \(choice) must be specified.")
        }
        guard !isGroup || !names.isEmpty else { throw RequestError("ERR Missing GROUP option for XREADGROUP") }
        let keys = try keys(arguments, index + 1...index + rest / 2)
        // Each mention of a stream has an answer of its own, so a short request could ask for any amount of memory.
        guard keys.count <= Self.repetitionsMax || keys.count - Set(keys).count <= Self.repetitionsMax else {
            throw RequestError("ERR the list of streams repeats keys more than \(Self.repetitionsMax) times: name each stream once")
        }
        var ids: [StreamID] = []
        for place in index + 1 + rest / 2..<arguments.count {
            let text = arguments.text(place)
            if text == (isGroup ? ">" : "$") {
                ids.append(.last)
            } else if !isGroup, text == "+" {
                ids.append(.lastEntry)
            } else if text == ">" || text == "$" {
                throw RequestError(
                    isGroup
                        ? "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the > ID to get new messages."
                        : "ERR The > ID can be specified only when calling XREADGROUP using the GROUP <group> <consumer> option.")
            } else {
                ids.append(try id(text, missing: 0))
            }
        }
        let numbers = ids.flatMap(\.numbers)
        guard isGroup else {
            let read = act(.streamRead, keys, numbers: [count] + numbers, .streams(keys))
            return timeout.map { blocking(read, keys, .entries(ids), $0) } ?? read
        }
        let read = act(.groupRead, keys, numbers: [count, isForgotten ? 1 : 0] + numbers, items: names, .streams(keys))
        // What a consumer has had already is there.
        guard let timeout, ids.allSatisfy({ $0 == .last }) else { return read }
        return blocking(read, keys, .groupEntries(names[0]), timeout)
    }

    /// `XSETID key id [ENTRIESADDED count] [MAXDELETEDID id]`
    private func setID(_ arguments: Arguments) throws(RequestError) -> Action {
        var (added, removed) = (Int64(-1), StreamID.zero)
        for index in stride(from: 3, to: arguments.count, by: 2) {
            guard index + 1 < arguments.count else { throw .syntax }
            if arguments.isWord(index, "ENTRIESADDED") {
                added = try arguments.number(at: index + 1)
                guard added >= 0 else { throw RequestError("ERR entries_added must be positive") }
            } else if arguments.isWord(index, "MAXDELETEDID") {
                removed = try id(arguments.text(index + 1), missing: 0)
            } else {
                throw .syntax
            }
        }
        let last = try id(arguments.text(2), missing: 0)
        guard removed <= last else {
            throw RequestError("ERR The ID specified in XSETID is smaller than the provided max_deleted_entry_id")
        }
        return act(.streamSetID, try key(arguments, 1), numbers: last.numbers + [added] + removed.numbers, .ok)
    }

    // MARK: - Groups

    func stream(_ verb: StreamVerb, _ arguments: Arguments) throws(RequestError) -> Action {
        let key = try key(arguments, 2)
        switch verb {
        case .describe:
            guard arguments.count > 3 else { return act(.streamDescribe, key, numbers: [0], .description(.stream)) }
            guard arguments.isWord(3, "FULL"), arguments.count == 4 || arguments.count == 6 && arguments.isWord(4, "COUNT") else {
                throw .syntax
            }
            let limit = arguments.count == 6 ? max(try arguments.number(at: 5), 0) : 10
            return act(.streamDescribe, key, numbers: [3, limit], .description(.whole(limit: Int(clamping: limit))))
        case .describeGroups: return act(.streamDescribe, key, numbers: [1], .description(.groups))
        case .describeConsumers: return act(.streamDescribe, key, numbers: [2], items: [try value(arguments, 3)], .description(.consumers))
        case .removeGroup: return act(.groupRemove, key, items: [try value(arguments, 3)], .integer)
        case .createConsumer: return act(.consumerCreate, key, items: try values(arguments, from: 3), .integer)
        case .removeConsumer: return act(.consumerRemove, key, items: try values(arguments, from: 3), .integer)
        case .createGroup, .setGroupID:
            var (makesStream, readCount) = (false, Int64(-1))
            var index = 5
            while index < arguments.count {
                if verb == .createGroup, arguments.isWord(index, "MKSTREAM") {
                    makesStream = true
                    index += 1
                } else if arguments.isWord(index, "ENTRIESREAD"), index + 1 < arguments.count {
                    readCount = try arguments.number(at: index + 1)
                    guard readCount >= -1 else { throw RequestError("ERR value for ENTRIESREAD must be positive or -1") }
                    index += 2
                } else {
                    throw .syntax
                }
            }
            let last: StreamID =
                switch arguments.text(4) {
                case "$": .last
                case "-": .zero
                default: try id(arguments.text(4), missing: 0)
                }
            let numbers = last.numbers + [readCount, makesStream ? 1 : 0]
            return act(verb == .createGroup ? .groupCreate : .groupSetID, key, numbers: numbers, items: [try value(arguments, 3)], .ok)
        }
    }

    /// `XPENDING key group [[IDLE milliseconds] start end count [consumer]]`
    private func pending(_ arguments: Arguments) throws(RequestError) -> Action {
        let (key, group) = (try key(arguments, 1), try value(arguments, 2))
        guard arguments.count > 3 else {
            return act(.groupPending, key, numbers: [0, 0, 0, 0, -1, 0], items: [group], .tree)
        }
        let isIdle = arguments.isWord(3, "IDLE")
        let first = isIdle ? 5 : 3
        guard first + 3...first + 4 ~= arguments.count else { throw .syntax }
        let idle = isIdle ? try arguments.number(at: 4) : 0
        let lower = try end(arguments.text(first), isLower: true) ?? .last
        let upper = try end(arguments.text(first + 1), isLower: false) ?? .zero
        let numbers = lower.numbers + upper.numbers + [max(try arguments.number(at: first + 2), 0), idle]
        return act(.groupPending, key, numbers: numbers, items: [group] + (try values(arguments, from: first + 3)), .tree)
    }

    /// `XCLAIM key group consumer milliseconds id … [IDLE milliseconds] [TIME milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]`
    private func claim(_ arguments: Arguments) throws(RequestError) -> Action {
        var (ids, index) = ([Int64](), 5)
        while index < arguments.count, let id = try? id(arguments.text(index), missing: 0) {
            ids += id.numbers
            index += 1
        }
        guard !ids.isEmpty else { throw Self.invalid }
        var (isForced, isNamed, count, time) = (false, false, Int64?.none, (kind: Int64(0), value: Int64(0)))
        while index < arguments.count {
            let hasMore = index + 1 < arguments.count
            if arguments.isWord(index, "FORCE") {
                isForced = true
            } else if arguments.isWord(index, "JUSTID") {
                isNamed = true
            } else if arguments.isWord(index, "IDLE"), hasMore {
                time = (2, try arguments.number(at: index + 1))
                index += 1
            } else if arguments.isWord(index, "TIME"), hasMore {
                time = (1, try arguments.number(at: index + 1))
                index += 1
            } else if arguments.isWord(index, "RETRYCOUNT"), hasMore {
                count = try arguments.number(at: index + 1)
                index += 1
            } else if arguments.isWord(index, "LASTID"), hasMore {
                // Only Redis's own replication needs it.
                _ = try id(arguments.text(index + 1), missing: 0)
                index += 1
            } else {
                throw RequestError("ERR Unrecognized XCLAIM option '\(arguments.prefix(index))'")
            }
            index += 1
        }
        guard let idle = arguments.integer(4) else { throw RequestError("ERR Invalid min-idle-time argument for XCLAIM") }
        let numbers = [idle, isNamed ? 1 : 0, isForced ? 1 : 0, count == nil ? 0 : 1, count ?? 0, time.kind, time.value] + ids
        return act(.groupClaim, try key(arguments, 1), numbers: numbers, items: try values(arguments, from: 2, to: 4), .tree)
    }

    /// `XAUTOCLAIM key group consumer milliseconds start [COUNT count] [JUSTID]`
    private func claimNext(_ arguments: Arguments) throws(RequestError) -> Action {
        var (count, isNamed, index) = (Int64(100), false, 6)
        while index < arguments.count {
            if arguments.isWord(index, "JUSTID") {
                isNamed = true
            } else if arguments.isWord(index, "COUNT"), index + 1 < arguments.count {
                count = try arguments.number(at: index + 1)
                guard count > 0, count <= .max / 16 else { throw RequestError("ERR COUNT must be > 0") }
                index += 1
            } else {
                throw .syntax
            }
            index += 1
        }
        guard let idle = arguments.integer(4) else { throw RequestError("ERR Invalid min-idle-time argument for XAUTOCLAIM") }
        guard let first = try end(arguments.text(5), isLower: true) else { throw RequestError("ERR invalid start ID for the interval") }
        let numbers = [idle] + first.numbers + [count, isNamed ? 1 : 0]
        return act(.groupClaimNext, try key(arguments, 1), numbers: numbers, items: try values(arguments, from: 2, to: 4), .tree)
    }
}
