import DecreeCommands
import DecreeRandomness
import DecreeRows
import DecreeShardState

extension SplitMix64 {
    /// Returns one of six keys, so that commands often use the same key.
    mutating func key(in database: Database = .first) -> [UInt8] { database.stored(bytes("key\(Int.random(in: 0..<6, using: &self))")) }

    mutating func value() -> [UInt8] {
        Bool.random(using: &self)
            ? bytes(String(Int.random(in: -20...20, using: &self)))
            : (0..<Int.random(in: 0...40, using: &self)).map { _ in UInt8.random(in: 0...255, using: &self) }
    }

    mutating func condition() -> SetString.Condition {
        switch Int.random(in: 0..<6, using: &self) {
        case 0: .ifAbsent
        case 1: .ifPresent
        case 2: .ifEqual(value())
        default: .always
        }
    }

    mutating func timeToLive() -> TimeToLive {
        let number = Int64.random(in: -5...2_000, using: &self)
        return [.unlimited, .unchanged, .milliseconds(number), .until(number)][Int.random(in: 0..<4, using: &self)]
    }

    mutating func keys(in database: Database = .first) -> [[UInt8]] {
        (0..<Int.random(in: 0...4, using: &self)).map { _ in key(in: database) }
    }

    mutating func bitField() -> Field {
        let isSigned = Bool.random(using: &self)
        let width = UInt8.random(in: 1...(isSigned ? 64 : 63), using: &self)
        return field(UInt32.random(in: 0...100, using: &self), width, isSigned: isSigned)
    }

    mutating func bitFieldOperation() -> FieldOperation {
        let overflow: FieldOperation.Overflow = [.wrap, .saturate, .fail][Int.random(in: 0..<3, using: &self)]
        let number = Int64.random(in: .min ... .max, using: &self) >> Int64.random(in: 0..<64, using: &self)
        let actions: [FieldOperation.Action] = [.get, .set(number, overflow), .add(number, overflow)]
        return FieldOperation(bitField(), actions[Int.random(in: 0..<3, using: &self)])
    }

    /// A random mutation, of the kinds that a session numbers.
    mutating func mutation(in database: Database = .first) -> Mutation {
        func key() -> [UInt8] { self.key(in: database) }
        func keys() -> [[UInt8]] { self.keys(in: database) }
        return switch Int.random(in: 0..<19, using: &self) {
        case 14:
            .write(
                SetString(
                    key: key(), value: value(), condition: condition(), returnsPrevious: Bool.random(using: &self), timeToLive: timeToLive()
                ))
        case 15: .write(Expire(key: key(), timeToLive(), condition: Bool.random(using: &self) ? .ifLater : .ifHasTTLAndEarlier))
        case 16: .getAndExpire(key: key(), timeToLive())
        case 17: .write(Flush())
        case 18:
            .transaction(
                Transaction(
                    conditions: [WatchedKey(key: key(), modifiedSlot: UInt64.random(in: 0...9, using: &self))],
                    commands: [
                        .query(.get(key: key())), .mutation(.write(Append(key: key(), value: value()))),
                        .mutation(.write(DeleteKeys(keys: keys()))),
                    ]))
        case 7: .write(SetStrings(pairs: keys().map { SetStrings.Pair(key: $0, value: value()) }, onlyIfAbsent: true))
        case 8: .incrementDecimal(key: key(), by: value())
        case 9: .setRange(key: key(), offset: UInt32.random(in: 0...50, using: &self), value: value())
        case 10: .changeBits(key: key(), operations: (0..<Int.random(in: 0...3, using: &self)).map { _ in bitFieldOperation() })
        case 11: .combineBits([.and, .or, .xor][Int.random(in: 0..<3, using: &self)], destination: key(), sources: keys())
        case 12: .write(CopyKey(key: key(), destination: key(), replaces: Bool.random(using: &self)))
        case 13: .write(RenameKey(key: key(), destination: key(), replaces: Bool.random(using: &self)))
        case 0: .write(SetStrings(pairs: keys().map { SetStrings.Pair(key: $0, value: value()) }))
        case 1: .write(DeleteKeys(keys: keys()))
        case 2: .write(GetAndDelete(key: key()))
        case 3: .write(Append(key: key(), value: value()))
        case 4: .write(Increment(key: key(), by: Int64.random(in: -3...3, using: &self)))
        default: .write(SetString(key: key(), value: value(), condition: condition(), returnsPrevious: Bool.random(using: &self)))
        }
    }
}

func bytes(_ text: String) -> [UInt8] { [UInt8](text.utf8) }

func field(_ offset: UInt32, _ width: UInt8, isSigned: Bool = false) -> Field { Field(offset: offset, width: width, isSigned: isSigned) }

extension Mutation {
    static func set(
        _ key: String, _ value: String, _ condition: SetString.Condition = .always, returnsPrevious: Bool = false
    ) -> Mutation {
        .write(SetString(key: bytes(key), value: bytes(value), condition: condition, returnsPrevious: returnsPrevious))
    }

    static func increment(_ key: String, by amount: Int64 = 1) -> Mutation { .write(Increment(key: bytes(key), by: amount)) }

    static func append(_ key: String, _ value: String) -> Mutation { .write(Append(key: bytes(key), value: bytes(value))) }

    static func delete(_ keys: String...) -> Mutation { .write(DeleteKeys(keys: keys.map(bytes))) }
}

extension Outcome {
    static func value(_ text: String) -> Outcome { .value([UInt8](text.utf8)) }
}

/// A shard with one client. The client numbers its commands; the test makes the retries.
struct Shard {
    static let session = SessionID(node: 1, random: 7)

    var table: ReferenceTable
    var stamp: UInt64 = 1_000
    private var sequence: UInt64 = 0

    init(machine: StateMachine = StateMachine(), timeToLive: UInt64 = 10_000) throws {
        table = ReferenceTable(machine: machine)
        try send(.openSession(timeToLive: timeToLive), sequence: 0)
    }

    /// Sends the client's next command, and tells the shard that all earlier ones have been answered.
    @discardableResult
    mutating func run(_ mutation: Mutation, at time: UInt64 = 0) throws -> Outcome {
        sequence += 1
        return try send(mutation, sequence: sequence, answeredBelow: sequence, time: time)
    }

    @discardableResult
    mutating func send(
        _ mutation: Mutation, sequence: UInt64, answeredBelow: UInt64 = 1, previous: UInt64 = 0, session: SessionID = Shard.session,
        time: UInt64 = 0
    ) throws -> Outcome {
        let command = SessionCommand(
            session: session, sequence: sequence, answeredBelow: answeredBelow, previous: previous, mutation: mutation, time: time)
        return try table.apply(command, slot: table.appliedUpTo + 1, stamp: stamp)
    }

    func value(_ key: String) throws -> String? {
        guard case .value(let value?) = try table.answer(.get(key: bytes(key))) else { return nil }
        return String(decoding: value, as: UTF8.self)
    }
}
