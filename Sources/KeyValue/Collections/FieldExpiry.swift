/// Fields of a hash that live for a time.
///
/// Each has two more elements: one says when it expires, and one finds the field that expires next. The time of that one is the first detail of the
/// hash. It also counts as the time at which its key's row has to be looked at, so that the leader has due fields removed like due keys; the second
/// detail then says when the key itself expires (0: never).
enum FieldExpiry {
    private static let timeTag: UInt8 = 2
    private static let orderTag: UInt8 = 3

    /// `field` is the place of the field itself.
    static func place(of field: [UInt8]) -> [UInt8] { [timeTag] + field.dropFirst() }
    static func order(_ time: UInt64, _ field: [UInt8]) -> [UInt8] { [orderTag] + [UInt8](ordered: time) + field.dropFirst() }
    static func field(atOrder place: [UInt8]) -> [UInt8] { [1] + place.dropFirst(9) }
    static func time(atOrder place: [UInt8]) -> UInt64 { place.orderedNumber(at: 1) }
    static let all = ElementRange(under: [orderTag])
    static func through(_ time: UInt64) -> ElementRange { ElementRange(from: all.lower, to: [orderTag] + [UInt8](ordered: time &+ 1)) }
}

extension RowContent {
    /// What the row has of a key that expires at this time.
    package func row(expiresAt: UInt64?) -> (value: [UInt8], expiresAt: UInt64?) {
        switch self {
        case .string(let value): return (value, expiresAt)
        case .collection(var collection):
            guard collection.kind == .hash, let first = collection.details.first else { return (collection.bytes, expiresAt) }
            collection.details = [first, expiresAt ?? 0]
            return (collection.bytes, min(first, expiresAt ?? .max))
        }
    }

    /// When the key itself expires, from what its row has.
    package static func keyExpiry(_ expiresAt: UInt64?, _ kind: Collection.Kind?, _ value: [UInt8]) -> UInt64? {
        guard expiresAt != nil, kind == .hash, let hash = Collection(kind: .hash, bytes: value), hash.details.count == 2 else {
            return expiresAt
        }
        return hash.details[1] == 0 ? nil : hash.details[1]
    }
}

extension ReadableRows {
    /// The places of fields that have expired and are not removed yet.
    func dueFields(of hash: Collection) throws -> Set<[UInt8]> {
        guard hash.kind == .hash, let first = hash.details.first, first <= time else { return [] }
        var due: Set<[UInt8]> = []
        try forEachElement(in: FieldExpiry.through(time), of: hash) {
            due.insert(FieldExpiry.field(atOrder: $0.place))
            return true
        }
        return due
    }
}

extension OpenCollection {
    /// For a hash. Nil lets the field live as long as its key.
    mutating func setExpiry(_ time: UInt64?, ofFieldAt field: [UInt8], in rows: inout some Rows) throws {
        let place = FieldExpiry.place(of: field)
        let old = header.details.isEmpty ? nil : try rows.element(place, of: header)
        guard old != nil || time != nil else { return }
        if let old {
            try remove(Element(place: place, value: old), from: &rows)
            try remove(Element(place: FieldExpiry.order(old.orderedNumber(), field), value: []), from: &rows)
        }
        if let time {
            try put([UInt8](ordered: time), at: place, insteadOf: nil, in: &rows)
            try put([], at: FieldExpiry.order(time, field), insteadOf: nil, in: &rows)
        }
        header.details =
            try rows.elements(in: FieldExpiry.all, of: header, limit: 1).first.map { [FieldExpiry.time(atOrder: $0.place)] } ?? []
    }

    /// Every command that changes a hash begins with this.
    mutating func removeDueFields(from rows: inout some Rows) throws {
        for field in try rows.dueFields(of: header).sorted(by: { $0.precedes($1) }) {
            guard let value = try rows.element(field, of: header) else { continue }
            try removeField(Element(place: field, value: value), from: &rows)
        }
    }

    mutating func removeField(_ field: Element, from rows: inout some Rows) throws {
        try setExpiry(nil, ofFieldAt: field.place, in: &rows)
        try remove(field, from: &rows)
        // Release 0.2.0 has logged expiry for half-copied hashes, which have more fields than their rows say. The next copy replaces them.
        header.count -= min(header.count, 1)
    }
}

extension StateMachine {
    /// `HEXPIRE` and its relatives: of each field -2 if it does not exist, 0 if the condition does not hold, 1 if the time is set, and 2 if it has
    /// passed, so that the field is gone.
    func expireFields(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard var hash = try openHash(command.key, in: &rows) else { return .integers(command.items.map { _ in -2 }) }
        let condition = ExpiryCondition(rawValue: UInt8(truncatingIfNeeded: command.number(2))) ?? .always
        let expiry = Self.timeToLive(command, 0).expiry(at: rows.time)
        var results: [Int64?] = []
        for name in command.items {
            let place = MemberPlace.of(name)
            guard let value = try rows.element(place, of: hash.header) else {
                results.append(-2)
                continue
            }
            let current = try rows.element(FieldExpiry.place(of: place), of: hash.header)?.orderedNumber()
            guard condition.holds(current: current, new: expiry) else {
                results.append(0)
                continue
            }
            switch expiry {
            case .at(let time)?: try hash.setExpiry(time, ofFieldAt: place, in: &rows)
            case nil: try hash.removeField(Element(place: place, value: value), from: &rows)
            case .never?, .unchanged?: break
            }
            results.append(expiry == nil ? 2 : 1)
        }
        try hash.finish(in: &rows, slot: slot)
        return .integers(results)
    }

    /// `HPERSIST`: of each field -2 if it does not exist, -1 if it does not expire, and otherwise 1.
    func persistFields(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard var hash = try openHash(command.key, in: &rows) else { return .integers(command.items.map { _ in -2 }) }
        var results: [Int64?] = []
        for name in command.items {
            let place = MemberPlace.of(name)
            guard try rows.element(place, of: hash.header) != nil else {
                results.append(-2)
                continue
            }
            let expires = try rows.element(FieldExpiry.place(of: place), of: hash.header) != nil
            try hash.setExpiry(nil, ofFieldAt: place, in: &rows)
            results.append(expires ? 1 : -1)
        }
        try hash.finish(in: &rows, slot: slot)
        return .integers(results)
    }

    /// `HGETEX`
    func getAndExpireFields(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard var hash = try openHash(command.key, in: &rows) else { return .values(command.items.map { _ in nil }) }
        let expiry = Self.timeToLive(command, 0).expiry(at: rows.time)
        var values: [[UInt8]?] = []
        var reads = SharedReads<[UInt8], [UInt8]>()
        for name in command.items {
            let place = MemberPlace.of(name)
            let value = try rows.element(place, of: hash.header)
            values.append(value.flatMap { value in reads.value(of: place, byteCount: \.count) { value } })
            guard let value else { continue }
            switch expiry {
            case .at(let time)?: try hash.setExpiry(time, ofFieldAt: place, in: &rows)
            case .never?: try hash.setExpiry(nil, ofFieldAt: place, in: &rows)
            case .unchanged?: break
            case nil: try hash.removeField(Element(place: place, value: value), from: &rows)
            }
        }
        try hash.finish(in: &rows, slot: slot)
        return .values(values)
    }

    /// `HSETEX`: 0 if the condition does not hold.
    func setFieldsForTime(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        var hash = try OpenCollection(command.key, .hash, in: rows)
        try hash.removeDueFields(from: &rows)
        // 1 only if none of the fields exists, 2 only if all do.
        let condition = command.number(2)
        if condition > 0 {
            for (field, _) in command.pairs where try (rows.element(MemberPlace.of(field), of: hash.header) != nil) == (condition == 1) {
                try hash.finish(in: &rows, slot: slot)
                return .integer(0)
            }
        }
        let expiry = Self.timeToLive(command, 0).expiry(at: rows.time)
        for (field, value) in command.pairs {
            let place = MemberPlace.of(field)
            let old = try rows.element(place, of: hash.header)
            if old == nil { hash.header.count += 1 }
            try hash.put(value, at: place, insteadOf: old, in: &rows)
            switch expiry {
            case .at(let time)?: try hash.setExpiry(time, ofFieldAt: place, in: &rows)
            case .never?: try hash.setExpiry(nil, ofFieldAt: place, in: &rows)
            case .unchanged?: break
            case nil: try hash.removeField(Element(place: place, value: value), from: &rows)
            }
        }
        try hash.finish(in: &rows, slot: slot)
        return .integer(1)
    }

    /// Of each field -2 if it does not exist, -1 if it does not expire, and otherwise how long it lives, or when it expires.
    func fieldTimes(_ command: CollectionCommand, _ rows: some ReadableRows, at now: UInt64) throws -> Outcome {
        guard let hash = try rows.collection(of: command.key, .hash) else { return .integers(command.items.map { _ in -2 }) }
        let due = try rows.dueFields(of: hash)
        return .integers(
            try command.items.map { name in
                let place = MemberPlace.of(name)
                guard !due.contains(place), try rows.element(place, of: hash) != nil else { return -2 }
                guard let time = try rows.element(FieldExpiry.place(of: place), of: hash)?.orderedNumber() else { return -1 }
                return Int64(clamping: command.number(0) == 1 ? time : time - min(time, now))
            })
    }

    func openHash(_ key: [UInt8], in rows: inout some Rows) throws -> OpenCollection? {
        guard var hash = try OpenCollection(existing: key, .hash, in: rows) else { return nil }
        try hash.removeDueFields(from: &rows)
        return hash
    }

    /// Two numbers: 0 unlimited, 1 unchanged, 2 milliseconds, 3 an instant; and which.
    static func timeToLive(_ command: CollectionCommand, _ place: Int) -> TimeToLive {
        switch command.number(place) {
        case 1: .unchanged
        case 2: .milliseconds(command.number(place + 1))
        case 3: .until(command.number(place + 1))
        default: .unlimited
        }
    }
}

extension TimeToLive {
    /// As operands of a command.
    package var numbers: [Int64] {
        switch self {
        case .unlimited: [0, 0]
        case .unchanged: [1, 0]
        case .milliseconds(let span): [2, span]
        case .until(let instant): [3, instant]
        }
    }
}
