/// `SORT`: the elements of a list, a set or a sorted set in an order of their own. As in Redis, a set's members are ordered by their bytes for a script or
/// another key, also where nobody wants them sorted.
extension StateMachine {
    func sort(_ command: CollectionCommand, _ rows: some ReadableRows) throws -> Outcome {
        switch try sorted(command.key, command, rows) {
        case .failure(let failure): return .failed(failure)
        case .success(let values):
            var answer = BoundedAnswer()
            for value in values where !answer.isTooLong { answer.append(optional: value) }
            return answer.outcome
        }
    }

    func sortInto(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        switch try sorted(command.keys.count > 1 ? command.keys[1] : [], command, rows) {
        case .failure(let failure): return .failed(failure)
        case .success(let values):
            var open = try OpenCollection(replacing: command.key, .list, in: &rows)
            for value in values { try push(value ?? [], atEnd: true, to: &open, &rows) }
            try open.finish(in: &rows, expiry: .never, slot: slot)
            return .integer(Int64(values.count))
        }
    }

    private func sorted(
        _ key: [UInt8], _ command: CollectionCommand, _ rows: some ReadableRows
    ) throws -> Result<[[UInt8]?], CommandFailure> {
        let (isDescending, offset, count) = (command.number(0) == 1, command.number(2), command.number(3))
        var (weightPattern, isByText, isUnsorted) = (command.item(0), command.number(1) == 1, command.number(4) == 1)
        if isUnsorted, command.number(5) == 1, try rows.collection(of: key)?.kind == .set {
            (weightPattern, isByText, isUnsorted) = ([], true, false)
        }
        var elements = try elements(of: key, isReversed: isUnsorted && isDescending, rows)
        if !isUnsorted {
            var keyed: [(element: [UInt8], text: [UInt8], number: Double)] = []
            for element in elements {
                let weight = weightPattern.isEmpty ? element : try value(of: weightPattern, for: element, in: Database(of: key), rows)
                var number = 0.0
                if !isByText, let weight {
                    guard let parsed = Double(String(decoding: weight, as: UTF8.self)), !parsed.isNaN else {
                        return .failure(.scoresNotNumbers)
                    }
                    number = parsed
                }
                keyed.append((element, weight ?? [], number))
            }
            // Elements of equal weight stand in the order of their bytes, so that every replica has the same.
            keyed.sort { one, other in
                let isBefore: Bool
                if isByText ? one.text != other.text : one.number != other.number {
                    isBefore = isByText ? one.text.precedes(other.text) : one.number < other.number
                } else {
                    if one.element == other.element { return false }
                    isBefore = one.element.precedes(other.element)
                }
                return isBefore != isDescending
            }
            elements = keyed.map(\.element)
        }
        let start = min(max(Int(clamping: offset), 0), elements.count)
        let kept = elements[start...].prefix(count < 0 ? .max : Int(clamping: count))
        let patterns = command.items.dropFirst()
        guard !patterns.isEmpty else { return .success(Array(kept)) }
        var answer = BoundedAnswer()
        for element in kept {
            for pattern in patterns {
                answer.append(optional: try value(of: pattern, for: element, in: Database(of: key), rows))
                // Each pattern multiplies the result. Release 0.2.0 stores one of any size, and its entries have to do the same here.
                if answer.isTooLong, command.operation == .sort || rules != .secondLevel { return .failure(.answersTooLarge) }
            }
        }
        return .success(answer.values)
    }

    private func elements(of key: [UInt8], isReversed: Bool, _ rows: some ReadableRows) throws -> [[UInt8]] {
        guard let collection = try rows.collection(of: key) else { return [] }
        var elements: [[UInt8]] = []
        switch collection.kind {
        case .hash, .stream: throw WrongKind()
        case .set:
            try rows.forEachElement(in: MemberPlace.all, of: collection) {
                elements.append(MemberPlace.member($0.place))
                return true
            }
        case .sortedSet:
            try rows.forEachMember(in: SortedSetRange(.ranks(0, -1), isReversed: isReversed), of: collection) {
                elements.append(RankIndex.member($0))
                return true
            }
        case .list:
            try rows.forEachElement(in: ElementRange(under: [1]), of: collection) {
                elements.append($0.value)
                return true
            }
        }
        return elements
    }

    /// `#` is the element itself. In any other pattern it takes the place of the `*`; `->` comes before the field of a hash.
    private func value(
        of pattern: [UInt8], for element: [UInt8], in database: Database, _ rows: some ReadableRows
    ) throws -> [UInt8]? {
        if pattern == [UInt8(ascii: "#")] { return element }
        guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else { return nil }
        let rest = pattern[(star + 1)...]
        let arrow = rest.indices.first { $0 + 2 < rest.endIndex && rest[$0] == UInt8(ascii: "-") && rest[$0 + 1] == UInt8(ascii: ">") }
        let name = [UInt8](pattern[..<star] + element + rest[..<(arrow ?? rest.endIndex)])
        let key = rules == .secondLevel && database == .first ? name : database.stored(name)
        do {
            guard let arrow else { return try rows.value(of: key) }
            guard let hash = try rows.collection(of: key, .hash) else { return nil }
            return try rows.element(MemberPlace.of([UInt8](rest[(arrow + 2)...])), of: hash)
        } catch is WrongKind {
            return nil
        }
    }
}
