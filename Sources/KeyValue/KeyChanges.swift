/// What an applied command has changed, for clients that want to be told.
package struct KeyChanges: Hashable, Sendable {
    package let changes: [KeyChange]
    /// All keys have been deleted. The changes are those since.
    package let isAnew: Bool
    /// Only this node needs to know of them.
    package let elements: [ElementChange]

    package init(_ changes: [KeyChange] = [], isAnew: Bool = false, elements: [ElementChange] = []) {
        self.changes = changes
        self.isAnew = isAnew
        self.elements = elements
    }
}

package struct KeyChange: Hashable, Sendable {
    package let key: [UInt8]
    /// What happened to the key, in its order.
    package let events: [KeyEvent]

    package init(key: [UInt8], events: [KeyEvent]) {
        self.key = key
        self.events = events
    }
}

/// An element that has been written or removed.
package struct ElementChange: Hashable, Sendable {
    package let collection: UInt64
    package let place: [UInt8]

    package init(collection: UInt64, place: [UInt8]) {
        self.collection = collection
        self.place = place
    }
}

/// An event of Redis's keyspace notifications.
package struct KeyEvent: Hashable, Sendable {
    package let name: String
    /// The letter by which clients choose the event.
    package let letter: Character

    package init(_ name: String, _ letter: Character) {
        self.name = name
        self.letter = letter
    }

    package static let new = KeyEvent("new", "n")
    package static let set = KeyEvent("set", "$")
    package static let append = KeyEvent("append", "$")
    package static let incrby = KeyEvent("incrby", "$")
    package static let incrbyfloat = KeyEvent("incrbyfloat", "$")
    package static let setrange = KeyEvent("setrange", "$")
    package static let setbit = KeyEvent("setbit", "$")
    package static let del = KeyEvent("del", "g")
    package static let expire = KeyEvent("expire", "g")
    package static let persist = KeyEvent("persist", "g")
    package static let renameFrom = KeyEvent("rename_from", "g")
    package static let renameTo = KeyEvent("rename_to", "g")
    package static let copyTo = KeyEvent("copy_to", "g")
    package static let expired = KeyEvent("expired", "x")
}

extension Mutation {
    /// What the mutation has done to a key that it has written or removed.
    package func events(of key: [UInt8], isRemoved: Bool) -> [KeyEvent] {
        // Keys that move to another shard stay as they are for clients.
        if case .transfer = self { return [] }
        // As in Redis.
        if case .deleteDatabase = self { return [] }
        if case .transaction(let transaction) = self {
            for case .mutation(let mutation) in transaction.commands.reversed() where mutation.names(key) {
                return mutation.events(of: key, isRemoved: isRemoved)
            }
        }
        if case .collection(let command) = self { return command.events(of: key) + (isRemoved ? [.del] : []) }
        if isRemoved {
            return switch self {
            case .removeExpired: [.expired]
            case .rename: [.renameFrom]
            default: [.del]
            }
        }
        return switch self {
        case .removeExpired: [KeyEvent("hexpired", "h")]
        case .setForTime(_, _, _, _, .milliseconds), .setForTime(_, _, _, _, .until): [.set, .expire]
        case .append: [.append]
        case .increment: [.incrby]
        case .incrementDecimal: [.incrbyfloat]
        case .setRange: [.setrange]
        case .changeBits: [.setbit]
        case .copy: [.copyTo]
        case .rename: [.renameTo]
        case .expire(_, .unlimited, _), .getAndExpire(_, .unlimited): [.persist]
        case .expire, .getAndExpire: [.expire]
        default: [.set]
        }
    }

    private func names(_ key: [UInt8]) -> Bool {
        switch self {
        case .setMany(let pairs), .setManyIfAbsent(let pairs): pairs.contains { $0.key == key }
        case .delete(let keys): keys.contains(key)
        case .copy(_, let destination, _): destination == key
        case .collection(let command): command.keys.contains(key)
        case .rename(let source, let destination, _): source == key || destination == key
        default: firstKey == key
        }
    }
}

extension CollectionCommand {
    fileprivate func events(of key: [UInt8]) -> [KeyEvent] {
        let isFirst = key == self.key
        let isLast = number(0) == 1
        func event(_ name: String) -> [KeyEvent] { [KeyEvent(name, letter)] }
        return switch operation {
        case .hashSet: event("hset")
        case .hashRemove, .hashTake: event("hdel")
        case .hashIncrement: event("hincrby")
        case .hashExpire, .hashGetAndExpire: event("hexpire")
        case .hashPersist: event("hpersist")
        case .hashSetForTime: event("hset") + (number(0) == 0 ? [] : event("hexpire"))
        case .hashIncrementDecimal: event("hincrbyfloat")
        case .setAdd: event("sadd")
        case .setRemove: event("srem")
        case .setPop: event("spop")
        case .setMove: event(isFirst ? "srem" : "sadd")
        case .setCombineInto: event(["sunionstore", "sinterstore", "sdiffstore"][Int(min(max(number(0), 0), 2))])
        case .sortedAdd: event(SortedSetAddition(rawValue: number(0)).contains(.increments) ? "zincr" : "zadd")
        case .sortedRemove: event("zrem")
        case .sortedPop: event(isLast ? "zpopmax" : "zpopmin")
        case .sortedRemoveRange: event(["zremrangebyrank", "zremrangebyscore", "zremrangebylex"][Int(min(max(number(0), 0), 2))])
        case .sortedRangeInto: event("zrangestore")
        case .sortedCombineInto: event(["zunionstore", "zinterstore", "zdiffstore"][Int(min(max(number(0), 0), 2))])
        case .listPush: event(isLast ? "rpush" : "lpush")
        case .listPop: event(isLast ? "rpop" : "lpop")
        case .listSet: event("lset")
        case .listInsert: event("linsert")
        case .listRemove: event("lrem")
        case .listTrim: event("ltrim")
        case .listMove:
            (isFirst ? event(isLast ? "rpop" : "lpop") : []) + (key == keys.last ? event(number(1) == 1 ? "rpush" : "lpush") : [])
        case .sortInto: event("sortstore")
        case .streamAdd: event("xadd")
        case .streamRemove: event("xdel")
        case .streamTrim: event("xtrim")
        case .streamSetID: event("xsetid")
        case .groupCreate: event("xgroup-create")
        case .groupSetID: event("xgroup-setid")
        case .groupRemove: event("xgroup-destroy")
        case .consumerCreate: event("xgroup-createconsumer")
        case .consumerRemove: event("xgroup-delconsumer")
        case .restore: [KeyEvent("restore", "g")]
        default: []
        }
    }

    private var letter: Character {
        switch operation.rawValue {
        case 10..<30: "h"
        case 30..<50: "s"
        case 50..<70: "z"
        case 90...: "t"
        default: "l"
        }
    }
}
