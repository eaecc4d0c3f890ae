/// Which keys and channels a request uses. `KeyPositionTests` holds this against what `CommandParser` makes of the request.
extension CommandSpecification {
    /// The places of the request's keys, and what it does with them. To ask whether a key exists, or how long it is, is no use of it, as in Redis.
    func usedKeys(_ arguments: Arguments) -> [(index: Int, use: Rights.KeyUse)] {
        // `SORT` and `GEORADIUS` may name a key that they write. The last one counts.
        let stored = options(arguments).last {
            $0 + 1 < arguments.count && (arguments.isWord($0, "STORE") || arguments.isWord($0, "STOREDIST"))
        }
        return (stored.map { [($0 + 1, .write)] } ?? []) + namedKeys(arguments)
    }

    /// The pattern by which `SORT` reads other keys than those that it names.
    func keyPattern(_ arguments: Arguments) -> [UInt8]? {
        guard verb == .collection(.sort) || verb == .collection(.sortReadOnly) else { return nil }
        return options(arguments).first {
            $0 + 1 < arguments.count && (arguments.isWord($0, "BY") || arguments.isWord($0, "GET"))
                && arguments[$0 + 1].contains(UInt8(ascii: "*"))
        }.map { arguments.copy($0 + 1) }
    }

    /// The positions of the keywords, for commands whose keys depend on them. An operand may be spelled like a keyword, so the options are read in
    /// order, as the parser does.
    private func options(_ arguments: Arguments) -> [Int] {
        var index: Int
        let operands: [(keyword: StaticString, count: Int)]
        switch verb {
        case .set: (index, operands) = (3, [("IFEQ", 1)])
        case .collection(.sort), .collection(.sortReadOnly): (index, operands) = (2, [("BY", 1), ("GET", 1), ("STORE", 1), ("LIMIT", 2)])
        case .collection(.xread), .collection(.xreadgroup):
            (index, operands) = (1, [("COUNT", 1), ("BLOCK", 1), ("GROUP", 2), ("STREAMS", arguments.count)])
        case .geoSearch(.radius(isReadOnly: false)): (index, operands) = (6, [("COUNT", 1), ("STORE", 1), ("STOREDIST", 1)])
        case .geoSearch(.radiusByMember(isReadOnly: false)): (index, operands) = (5, [("COUNT", 1), ("STORE", 1), ("STOREDIST", 1)])
        default: return []
        }
        var positions: [Int] = []
        while index < arguments.count {
            positions.append(index)
            let operandCount = operands.first { arguments.isWord(index, $0.keyword) }?.count ?? 0
            index += 1 + operandCount
        }
        return positions
    }

    private func namedKeys(_ arguments: Arguments) -> [(index: Int, use: Rights.KeyUse)] {
        keys.runs.flatMap { run -> [(index: Int, use: Rights.KeyUse)] in
            guard !run.access.contains(.notKey) else { return [] }
            let use = use(run, arguments)
            if run.isCounted {
                let count = Int(clamping: arguments.count > run.first ? arguments.integer(run.first) ?? 0 : 0)
                return (run.first + 1..<arguments.count).prefix(max(0, count)).map { ($0, use) }
            }
            if run.isAfterStreams {
                let first = options(arguments).first { arguments.isWord($0, "STREAMS") }.map { $0 + 1 } ?? arguments.count
                return (first..<first + (arguments.count - first) / 2).map { ($0, use) }
            }
            let last = run.last < 0 ? arguments.count + run.last : min(run.last, arguments.count - 1)
            return stride(from: run.first, through: last, by: run.step).map { ($0, use) }
        }
    }

    private func use(_ run: KeyPlaces.Run, _ arguments: Arguments) -> Rights.KeyUse {
        var use: Rights.KeyUse = []
        if run.access.contains(.access) { use.insert(.read) }
        if !Set(run.access).isDisjoint(with: [.insert, .delete, .update]) { use.insert(.write) }
        guard run.access.contains(.variable) else { return use }
        // `SET` reads only with `GET`, and `BITFIELD` writes only with other operations.
        if verb == .set { return options(arguments).contains { arguments.isWord($0, "GET") } ? .both : .write }
        let isWriting = (2..<max(2, arguments.count)).contains { arguments.isWord($0, "SET") || arguments.isWord($0, "INCRBY") }
        return isWriting ? .both : .read
    }

    func usedChannels(_ arguments: Arguments) -> (places: Range<Int>, isPattern: Bool) {
        switch verb {
        case .publish: (1..<2, false)
        case .subscribe(let kind): (1..<arguments.count, kind == .pattern)
        default: (0..<0, false)
        }
    }
}
