/// What a key has, apart from how it is stored here. `DUMP` and `RESTORE` pass it on.
package enum KeyContents: Hashable, Sendable {
    case string([UInt8])
    /// The operands are those of `CollectionCommand.Operation.restore`.
    case collection(Collection.Kind, numbers: [Int64], items: [[UInt8]])

    /// From the answer to `CollectionCommand.Operation.contents`. Nil for another one.
    package init?(_ outcome: Outcome) {
        switch outcome {
        case .value(let value?): self = .string(value)
        case .items(let parts):
            guard parts.count == 3, case .integer(let number) = parts[0], case .integers(let numbers) = parts[1],
                case .values(let items) = parts[2], let kind = Collection.Kind(rawValue: UInt8(clamping: number))
            else { return nil }
            // The answer may come from another node, and whoever writes the contents relies on a number for each member or field.
            let expectedCount: Int? =
                switch kind {
                case .sortedSet: items.count
                case .hash: numbers.isEmpty ? 0 : items.count / 2
                case .set, .list, .stream: nil
                }
            guard expectedCount == nil || expectedCount == numbers.count, kind != .hash || items.count.isMultiple(of: 2) else { return nil }
            self = .collection(kind, numbers: numbers.map { $0 ?? 0 }, items: items.map { $0 ?? [] })
        default: return nil
        }
    }
}

extension StateMachine {
    func contents(_ command: CollectionCommand, _ rows: some ReadableRows, at now: UInt64) throws -> Outcome {
        guard let state = try rows.state(of: command.key) else { return .value(nil) }
        guard state.kind != nil, let collection = try rows.collection(of: command.key) else {
            return .value(try rows.value(of: command.key))
        }
        var numbers: [Int64] = []
        let answer: Outcome
        switch collection.kind {
        case .hash:
            answer = try allFields(CollectionCommand(.hashAll, command.keys, numbers: [1, 1]), rows)
            if !collection.details.isEmpty, case .values(let items) = answer {
                let fields = stride(from: 0, to: items.count, by: 2).map { items[$0] ?? [] }
                let times = try fieldTimes(CollectionCommand(.hashTimes, command.keys, numbers: [1], items: fields), rows, at: now)
                if case .integers(let times) = times { numbers = times.map { max($0 ?? 0, 0) } }
            }
        case .set: answer = try allMembers(command, rows)
        case .sortedSet:
            guard let members = try members(of: collection, rows) else { return .failed(.answersTooLarge) }
            numbers = members.map(\.score.operand)
            answer = .values(members.map(\.member))
        case .list: answer = try listRange(CollectionCommand(.listRange, command.keys, numbers: [0, -1]), rows)
        case .stream:
            guard let stream = try whole(collection, limit: .max, rows) else { return .failed(.answersTooLarge) }
            numbers = stream.numbers
            answer = .values(stream.items)
        }
        guard case .values = answer else { return answer }
        return .items([.integer(Int64(collection.kind.rawValue)), .integers(numbers.map { $0 }), answer])
    }

    func restore(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard try command.number(2) == 1 || rows.state(of: command.key) == nil else { return .set(isApplied: false, previous: nil) }
        guard let kind = Collection.Kind(rawValue: UInt8(clamping: command.number(3))) else { return .failed(.wrongKind) }
        let numbers = Array(command.numbers.dropFirst(4))
        let stream = kind == .stream ? WholeStream(numbers: numbers, items: command.items) : nil
        guard kind != .stream || stream?.isConsistent == true else { return .failed(.wrongKind) }
        _ = try rows.remove(command.key)
        guard let expiry = Self.timeToLive(command, 0).expiry(at: rows.time) else { return .set(isApplied: true, previous: nil) }
        func made(_ operation: CollectionCommand.Operation, _ numbers: [Int64] = []) -> CollectionCommand {
            CollectionCommand(operation, command.keys, numbers: numbers, items: command.items)
        }
        switch kind {
        case .hash:
            _ = try setFields(made(.hashSet), slot, &rows)
            try expire(command.pairs.map(\.first), at: numbers, in: command.key, slot, &rows)
        case .set: _ = try addMembers(made(.setAdd), slot, &rows)
        case .sortedSet: _ = try addScores(made(.sortedAdd, [0] + numbers), slot, &rows)
        case .list: _ = try push(made(.listPush, [1]), slot, &rows)
        case .stream: if let stream { try put(stream, at: command.key, slot, &rows) }
        }
        if expiry != .never, let collection = try rows.collection(of: command.key) {
            try rows.put(command.key, collection, expiry: expiry, slot: slot)
        }
        return .set(isApplied: true, previous: nil)
    }

    /// `times` are instants; 0 lets a field live as long as its key.
    private func expire(_ fields: [[UInt8]], at times: [Int64], in key: [UInt8], _ slot: UInt64, _ rows: inout some Rows) throws {
        guard times.contains(where: { $0 > 0 }), var hash = try OpenCollection(existing: key, .hash, in: rows) else { return }
        for (field, time) in zip(fields, times) where time > 0 {
            try hash.setExpiry(UInt64(time), ofFieldAt: MemberPlace.of(field), in: &rows)
        }
        try hash.finish(in: &rows, slot: slot)
    }
}
