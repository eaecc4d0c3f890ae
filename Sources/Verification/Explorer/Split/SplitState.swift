import DecreeCommands
import DecreeShardState

/// Two shards, the drivers that move keys from one to the other, and what clients know.
struct SplitState: LogState {
    enum Event: CustomStringConvertible {
        case driver(Int, SplitDriver.Step)
        /// A nil value deletes the key.
        case write(key: String, value: [UInt8]?, isToNew: Bool)
        /// Flushes the shard that receives the keys of a merge.
        case flush
        case loseFormer

        var description: String {
            switch self {
            case .driver(let index, let step): "attempt \(index + 1): \(step)"
            case .flush: "a client flushes the new shard"
            case .loseFormer: "the former shard is lost, and begins again empty"
            case .write(let key, let value, let isToNew):
                "a client \(value.map { "sets \(key) to \($0)" } ?? "deletes \(key)") at the \(isToNew ? "new" : "former") shard"
            }
        }
    }

    static let movingKeys = ["m", "n"]
    private static let stayingKey = "y"

    private var former = SplitShard()
    private var new = SplitShard()
    private var drivers: [SplitDriver]
    private var acknowledged: [String: [UInt8]] = [:]
    private var writesLeft: Int
    /// Whether commands may reach the new shard as well as the former one. A node asks the new shard only once the former one has refused a
    /// key.
    private var isNewAsked = false
    private let isMerge: Bool
    private var isFlushed: Bool = false
    /// Whether the flush came after the last attempt had begun.
    private var isSpoilt: Bool = false
    private var mayLoseFormer: Bool
    /// The keys that no shard served when the former shard was lost. They are gone, unless a late `open` restores them.
    private var doubtful: Set<String> = []

    init(attempts: Int, writes: Int, isMerge: Bool = false, losesFormer: Bool = false) throws {
        mayLoseFormer = losesFormer
        drivers = (1...attempts).map { SplitDriver(attempt: UInt64($0), isMerge: isMerge) }
        (writesLeft, self.isMerge, isNewAsked) = (writes, isMerge, isMerge)
        if isMerge {
            try former.apply(.transfer(.claim(SplitDriver.bounds, isAwaited: false)))
            try new.apply(.transfer(.claim(KeyBounds(lower: SplitDriver.bounds.upper ?? [], upper: nil), isAwaited: false)))
        }
        if losesFormer, !isMerge { try new.apply(.transfer(.claim(SplitDriver.bounds, isAwaited: true))) }
        _ = try write(Self.stayingKey, [0], isToNew: isMerge)
        _ = try write(Self.movingKeys[0], [0], isToNew: false)
    }

    var events: [Event] {
        var events: [Event] = []
        for (index, driver) in drivers.enumerated() where driver.next != .ended {
            events.append(.driver(index, driver.next))
            // Attempts are numbered in the order in which they begin.
            if driver.next == .begin { break }
        }
        if isMerge, !isFlushed { events.append(.flush) }
        if mayLoseFormer, drivers.last?.next == .begin { events.append(.loseFormer) }
        guard writesLeft > 0 else { return events }
        for key in Self.movingKeys {
            for isToNew in isNewAsked ? [false, true] : [false] {
                events.append(.write(key: key, value: [UInt8(writesLeft)], isToNew: isToNew))
                if acknowledged[key] != nil { events.append(.write(key: key, value: nil, isToNew: isToNew)) }
            }
        }
        return events
    }

    mutating func carryOut(_ event: Event) throws {
        switch event {
        case .driver(let index, _):
            try drivers[index].step(&former, &new)
            isNewAsked = try isNewAsked || former.read(Self.movingKeys[0]) == nil
        case .write(let key, let value, let isToNew): if try write(key, value, isToNew: isToNew) { writesLeft -= 1 }
        case .flush:
            for key in acknowledged.keys where try new.read(key) != nil { acknowledged[key] = nil }
            try new.apply(.write(Flush(database: nil)))
            isFlushed = true
            isSpoilt = drivers.last?.next != .begin
        case .loseFormer: try loseFormer()
        }
    }

    private mutating func loseFormer() throws {
        for key in acknowledged.keys {
            if try former.read(key) != nil { acknowledged[key] = nil } else if try new.read(key) == nil { doubtful.insert(key) }
        }
        for index in drivers.indices { drivers[index].loseShard() }
        let link: KeyTransfer.Link = isMerge ? .mergeInto(SplitDriver.receiver) : .split(to: SplitDriver.receiver)
        let departure = KeyTransfer(link, keys: SplitDriver.bounds, attempt: 100, stage: .handingOver)
        former = SplitShard()
        try former.apply(.transfer(.restoreRanges(KeyTransfers(first: isMerge ? SplitDriver.bounds : .all, departures: [departure]))))
        mayLoseFormer = false
        isNewAsked = true
    }

    /// Returns whether the write was acknowledged.
    private mutating func write(_ key: String, _ value: [UInt8]?, isToNew: Bool) throws -> Bool {
        let name = Array(key.utf8)
        let mutation = value.map { Mutation.write(SetStrings(pairs: [.init(key: name, value: $0)])) } ?? .write(DeleteKeys(keys: [name]))
        if case .failed = try isToNew ? new.apply(mutation) : former.apply(mutation) { return false }
        acknowledged[key] = value
        doubtful.remove(key)
        if !isToNew { for index in drivers.indices { drivers[index].changed(key) } }
        return true
    }

    func check() throws {
        let isOver = drivers.last?.next == .ended && !isSpoilt
        for key in Self.movingKeys + [Self.stayingKey] {
            let here = try former.read(key)
            let there = isNewAsked ? try new.read(key) : nil
            guard here == nil || there == nil else { throw Violation(property: "two shards serve \(key)") }
            if let found = here ?? there, found != .value(acknowledged[key]), !doubtful.contains(key) || found != .value(nil) {
                throw Violation(property: "an acknowledged write of \(key) is lost: a client reads \(found)")
            }
            if key == Self.stayingKey {
                guard (isMerge ? there : here) != nil else { throw Violation(property: "a shard refuses a key that stays") }
            } else if isOver, there == nil || former.value(of: key) != nil {
                throw Violation(property: "the last attempt has ended, and \(key) has not moved")
            }
        }
    }
}
