import DecreeCommandFixtures
import DecreeCommands
import DecreePaxos
import DecreeRandomness
import DecreeRows
import DecreeShardState
import DecreeStorageFixtures

/// The same seed gives the same commands everywhere.
struct RandomCommands {
    private var random: SplitMix64
    /// Whether to generate only commands that the first release has.
    private let isFirstRelease: Bool

    init(seed: UInt64, isFirstRelease: Bool = false) {
        random = SplitMix64(seed: seed)
        self.isFirstRelease = isFirstRelease
    }

    static let keys = 12
    /// The other database in which there are keys.
    static let database = Database(3) ?? .first

    mutating func number(below bound: Int) -> Int { random.number(below: bound) }

    /// Returns a random command on a collection, with few members or many. There are few keys, so a key often has the wrong type.
    private mutating func collectionCommand(_ stored: Key) -> Mutation {
        let (database, key) = (Database(of: stored), String(decoding: Database.name(of: stored), as: UTF8.self))
        let members = (0..<[1, 2, 5, 90][number(below: 4)]).map { _ in "m\(number(below: 400))" }
        let scored = members.map { "\(Double(number(below: 20) - 10) / 4) \($0)" }.joined(separator: " ")
        let (items, item) = (members.joined(separator: " "), members[0])
        // The other database has only every third key.
        let otherName = number(below: Self.keys)
        let other = "key\(database == .first ? otherName : otherName / 3 * 3)"
        let (flag, index) = (number(below: 2), number(below: 12) - 6)
        let (end, popped) = (["LEFT", "RIGHT"][flag], 1 + number(below: 1000) % 5)
        let line =
            switch number(below: 24) {
            case 0, 1: "HSET \(key) \(items) \(items)"
            case 2: "HDEL \(key) \(items)"
            case 3: "HINCRBY \(key) \(item) \(index)"
            case 4, 5: "SADD \(key) \(items)"
            case 6: flag == 1 ? "SPOP \(key)" : "SPOP \(key) \(popped)"
            case 7: "SMOVE \(key) \(other) \(item)"
            case 8: "\(["SUNIONSTORE", "SINTERSTORE", "SDIFFSTORE"][number(below: 3)]) \(key) \(other) key\(database == .first ? 1 : 3)"
            case 9, 10: "ZADD \(key) \(scored)"
            case 11: "ZREM \(key) \(items)"
            case 12: "ZMPOP 2 \(key) \(other) \(["MIN", "MAX"][flag]) COUNT 3"
            case 13: "ZREMRANGEBYRANK \(key) \(index) \(index + 3)"
            case 14: "ZRANGESTORE \(key) \(other) -1 (2 BYSCORE"
            case 15, 16: "\(["LPUSH", "RPUSH"][flag]) \(key) \(items)"
            case 17: "LMPOP 2 \(key) \(other) \(end) COUNT 4"
            case 18: "LMOVE \(key) \(other) \(end) \(["LEFT", "RIGHT"][number(below: 2)])"
            case 19: "LINSERT \(key) \(["BEFORE", "AFTER"][flag]) \(item) \(item)"
            case 20: "LTRIM \(key) 0 \(index)"
            case 21: "LREM \(key) \(index) \(item)"
            case 22: "XADD \(key) MAXLEN 50 * \(item) \(item)"
            default: "XTRIM \(key) MAXLEN 3"
            }
        return .request(line, in: database)
    }

    mutating func mutation() -> Mutation {
        let name = number(below: Self.keys)
        let key = !isFirstRelease && name % 3 == 0 ? Self.database.stored(bytes("key\(name)")) : bytes("key\(name)")
        // Some values are empty, and some are larger than a page.
        let value = [UInt8](repeating: UInt8(ascii: "0") + UInt8(number(below: 10)), count: [0, 1, 3, 300, 6000][number(below: 5)])
        switch number(below: isFirstRelease ? 9 : 25) {
        case 15...: return collectionCommand(key)
        case 9, 10:
            let span = Int64(1 + number(below: 2000))
            return .write(SetString(key: key, value: value, timeToLive: .milliseconds(span)))
        case 11: return .write(Expire(key: key, .milliseconds(Int64(number(below: 300))), condition: .ifHasTTL))
        case 12: return .removeExpired(keys: [key, bytes("key3")])
        case 13:
            let (first, second) = (mutation(), mutation())
            guard Self.isPart(first), Self.isPart(second) else { return first }
            return .transaction(Transaction(conditions: [], commands: [.mutation(first), .query(.get(key: key)), .mutation(second)]))
        case 14:
            switch number(below: 24) {
            case 0: return .write(Flush())
            case 1, 2: return .write(Flush(database: Self.database))
            case 3: return .write(Flush(database: .first))
            default: return .write(RenameKey(key: key, destination: bytes("key4"), replaces: true))
            }
        case 0: return .write(SetString(key: key, value: value, returnsPrevious: true))
        case 1: return .write(SetString(key: key, value: value, condition: .ifAbsent, returnsPrevious: number(below: 2) == 0))
        case 2: return .write(SetString(key: key, value: value, condition: .ifPresent))
        case 3: return .write(SetString(key: key, value: value, condition: .ifEqual(bytes("1"))))
        case 4: return .write(SetStrings(pairs: [.init(key: key, value: value), .init(key: bytes("key1"), value: bytes("1"))]))
        case 5: return .write(DeleteKeys(keys: [key, bytes("key2"), key]))
        case 6: return .write(GetAndDelete(key: key))
        case 7: return .write(Append(key: key, value: value))
        default: return .write(Increment(key: key, by: Int64(number(below: 100)) - 50))
        }
    }

    private static func isPart(_ mutation: Mutation) -> Bool {
        switch mutation {
        case .transaction, .removeExpired: false
        default: true
        }
    }
}
