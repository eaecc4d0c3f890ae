import KeyValue
import Paxos
import Randomness

/// The same seed gives the same commands everywhere.
struct RandomCommands {
    private var random: SplitMix64
    /// Whether there are only commands that the first release has.
    private let isFirstRelease: Bool

    init(seed: UInt64, isFirstRelease: Bool = false) {
        random = SplitMix64(seed: seed)
        self.isFirstRelease = isFirstRelease
    }

    static let keys = 12
    /// The other database in which there are keys.
    static let database = Database(3) ?? .first

    mutating func number(below bound: Int) -> Int { random.number(below: bound) }

    /// On few keys, so that they often have another kind of value, with few members or many.
    private mutating func collectionCommand(_ key: [UInt8]) -> CollectionCommand {
        let items = (0..<[1, 2, 5, 90][number(below: 4)]).map { _ in bytes("m\(number(below: 400))") }
        let scores = items.map { _ in Score(Double(number(below: 20) - 10) / 4).operand }
        let other = bytes("key\(number(below: Self.keys))")
        let (flag, index) = (Int64(number(below: 2)), Int64(number(below: 12) - 6))
        let seed = Int64(number(below: 1000))
        return switch number(below: 24) {
        case 0, 1: CollectionCommand(.hashSet, [key], items: items + items)
        case 2: CollectionCommand(.hashRemove, [key], items: items)
        case 3: CollectionCommand(.hashIncrement, [key], numbers: [index], items: [items[0]])
        case 4, 5: CollectionCommand(.setAdd, [key], items: items)
        case 6: CollectionCommand(.setPop, [key], numbers: [seed, 3, flag])
        case 7: CollectionCommand(.setMove, [key, other], items: [items[0]])
        case 8: CollectionCommand(.setCombineInto, [key, other, bytes("key1")], numbers: [Int64(number(below: 3))])
        case 9, 10: CollectionCommand(.sortedAdd, [key], numbers: [0] + scores, items: items)
        case 11: CollectionCommand(.sortedRemove, [key], items: items)
        case 12: CollectionCommand(.sortedPop, [key, other], numbers: [flag, 3])
        case 13: CollectionCommand(.sortedRemoveRange, [key], numbers: SortedSetRange(.ranks(index, index + 3)).numbers)
        case 14:
            CollectionCommand(
                .sortedRangeInto, [key, other], numbers: SortedSetRange(.scores(.with(Score(-1)), .without(Score(2)))).numbers)
        case 15, 16: CollectionCommand(.listPush, [key], numbers: [flag, 0], items: items)
        case 17: CollectionCommand(.listPop, [key, other], numbers: [flag, 4])
        case 18: CollectionCommand(.listMove, [key, other], numbers: [flag, Int64(number(below: 2))])
        case 19: CollectionCommand(.listInsert, [key], numbers: [flag], items: [items[0], items[0]])
        case 20: CollectionCommand(.listTrim, [key], numbers: [0, index])
        case 21: CollectionCommand(.listRemove, [key], numbers: [index], items: [items[0]])
        case 22: CollectionCommand(.streamAdd, [key], numbers: [0, 0, 0, 0, 1, 50, 0, 0], items: [items[0], items[0]])
        default: CollectionCommand(.streamTrim, [key], numbers: [1, 3, 0, 0])
        }
    }

    mutating func mutation() -> Mutation {
        let name = number(below: Self.keys)
        let key = !isFirstRelease && name % 3 == 0 ? Self.database.stored(bytes("key\(name)")) : bytes("key\(name)")
        // Some values are empty, and some are larger than a page.
        let value = [UInt8](repeating: UInt8(ascii: "0") + UInt8(number(below: 10)), count: [0, 1, 3, 300, 6000][number(below: 5)])
        switch number(below: isFirstRelease ? 9 : 25) {
        case 15...: return .collection(collectionCommand(key))
        case 9, 10:
            let span = Int64(1 + number(below: 2000))
            return .setForTime(key: key, value: value, condition: .always, returnsPrevious: false, .milliseconds(span))
        case 11: return .expire(key: key, .milliseconds(Int64(number(below: 300))), condition: .ifAny)
        case 12: return .removeExpired(keys: [key, bytes("key3")])
        case 13:
            let (first, second) = (mutation(), mutation())
            guard Self.isPart(first), Self.isPart(second) else { return first }
            return .transaction(Transaction(conditions: [], commands: [.mutation(first), .query(.get(key: key)), .mutation(second)]))
        case 14:
            switch number(below: 24) {
            case 0: return .deleteAll
            case 1, 2: return .deleteDatabase(Self.database)
            case 3: return .deleteDatabase(.first)
            default: return .rename(key: key, destination: bytes("key4"), replaces: true)
            }
        case 0: return .set(key: key, value: value, condition: .always, returnsPrevious: true)
        case 1: return .set(key: key, value: value, condition: .ifAbsent, returnsPrevious: number(below: 2) == 0)
        case 2: return .set(key: key, value: value, condition: .ifPresent, returnsPrevious: false)
        case 3: return .set(key: key, value: value, condition: .ifEqual(bytes("1")), returnsPrevious: false)
        case 4: return .setMany(pairs: [.init(key: key, value: value), .init(key: bytes("key1"), value: bytes("1"))])
        case 5: return .delete(keys: [key, bytes("key2"), key])
        case 6: return .getAndDelete(key: key)
        case 7: return .append(key: key, value: value)
        default: return .increment(key: key, by: Int64(number(below: 100)) - 50)
        }
    }

    private static func isPart(_ mutation: Mutation) -> Bool {
        switch mutation {
        case .transaction, .removeExpired: false
        default: true
        }
    }
}
