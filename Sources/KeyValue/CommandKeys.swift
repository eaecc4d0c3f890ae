/// The keys that a command names, for routing.
package enum CommandKeys: Hashable, Sendable {
    case none
    case one([UInt8])
    case several([[UInt8]])

    package var all: [[UInt8]] {
        switch self {
        case .none: []
        case .one(let key): [key]
        case .several(let keys): keys
        }
    }
}

extension Command {
    package var keys: CommandKeys {
        switch self {
        case .query(let query): query.keys
        case .mutation(let mutation): mutation.keys
        }
    }
}

extension Query {
    fileprivate var keys: CommandKeys {
        switch self {
        case .get(let key), .length(let key), .type(let key): .one(key)
        case .range(let key, _), .countBits(let key, _), .findBit(let key, _, _), .readBits(let key, _): .one(key)
        case .getMany(let keys), .exists(let keys), .modifiedSlots(let keys): .several(keys)
        case .transaction(let transaction): transaction.keys
        case .timeToLive(let key, _): .one(key)
        case .premises, .keySet, .absentKeys: .none
        case .commonSubsequence(let key, let other, _): .several([key, other])
        case .collection(let command): command.routed
        case .rows(let keys): .several(keys)
        case .scan, .count, .databaseSizes, .randomKey, .libraries, .elements, .transfers, .movingRows: .none
        }
    }
}

extension Mutation {
    fileprivate var keys: CommandKeys {
        switch self {
        case .set(let key, _, _, _), .getAndDelete(let key), .append(let key, _, _), .increment(let key, _),
            .deleteIfEqual(let key, _), .incrementDecimal(let key, _, _), .setRange(let key, _, _), .changeBits(let key, _),
            .setForTime(let key, _, _, _, _), .expire(let key, _, _), .getAndExpire(let key, _):
            .one(key)
        case .delete(let keys), .removeExpired(let keys), .watchAbsent(let keys): .several(keys)
        case .setMany(let pairs), .setManyIfAbsent(let pairs): .several(pairs.map(\.key))
        case .combineBits(_, let destination, let sources): .several([destination] + sources)
        case .copy(let key, let destination, _), .rename(let key, let destination, _): .several([key, destination])
        case .transaction(let transaction): transaction.keys
        case .collection(let command): command.routed
        case .procedure(let procedure): procedure.keys.isEmpty ? .none : .several(procedure.keys)
        case .openSession, .keepSession, .compareTables, .compareRows, .deleteAll, .deleteDatabase, .changeLibraries, .transfer: .none
        }
    }
}

extension CollectionCommand {
    fileprivate var routed: CommandKeys {
        let all = keys + patternEnds
        return all.count == 1 ? .one(all[0]) : .several(all)
    }

    /// `SORT` may read keys by a pattern. They lie between these two, and a shard that has both has all.
    private var patternEnds: [[UInt8]] {
        guard operation == .sort || operation == .sortInto else { return [] }
        return items.flatMap { pattern -> [[UInt8]] in
            guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else { return [] }
            return [Array(pattern[..<star]), pattern[..<star] + [255, 255]]
        }
    }
}

extension Transaction {
    fileprivate var keys: CommandKeys {
        // A script must not count on the rows that are left of keys which have moved. Release 0.2.0 applies its effects all the same.
        let named = conditions.map(\.key) + commands.flatMap(\.keys.all) + (premises == nil ? [] : expected.map(\.key))
        return named.isEmpty ? .none : .several(named)
    }
}
