import DecreePaxos

/// A feature that works alone, and may fail in combination with another one.
enum Feature: Int, CaseIterable {
    // Features of a request.
    case string, hash, set, sortedSet, list, stream, computed, keyExpiry, fieldExpiry, database, transaction, watch, script, function
    case pipeline, blocking, localRead, allKeys, dump, user, sizeLimit
    // Features of the node that receives a request.
    case staleMap, witness, noReplica, olderLevel, restored
    // Events that happen to a shard meanwhile.
    case split, secondSplit, merge, move, snapshot, crash, networkFault, diskFault, clockFault

    /// The features that a command's name implies.
    static func of(_ command: [String]) -> [Feature] {
        switch command[0] {
        case "PFADD", "PFCOUNT", "GEOADD", "GEOHASH", "GEOSEARCH": [.computed]
        case "HPEXPIRE", "HPTTL": [.hash, .fieldExpiry]
        case "PEXPIRE", "PTTL": [.keyExpiry]
        case "SET" where command.contains("PX"), "MSETEX" where command.contains("PX"): [.string, .keyExpiry]
        case "SET", "GET", "MSET", "MSETEX", "MGET", "APPEND", "INCR", "INCRBY", "STRLEN", "SETBIT", "BITCOUNT": [.string]
        case "BLPOP", "BRPOP": [.list, .blocking]
        case "BZPOPMIN", "BZPOPMAX": [.sortedSet, .blocking]
        case "XREADGROUP" where command.contains("BLOCK"): [.stream, .blocking]
        case "SADD", "SPOP", "SMEMBERS": [.set]
        case "RPUSH", "LPOP", "LRANGE", "LLEN": [.list]
        case "SCAN", "KEYS", "FLUSHDB": [.allKeys]
        case "DUMP", "RESTORE": [.dump]
        case "WATCH": [.watch]
        case "EVAL": [.script]
        case "FCALL", "FUNCTION": [.function]
        case let name where name.hasPrefix("H"): [.hash]
        case let name where name.hasPrefix("Z"): [.sortedSet]
        case let name where name.hasPrefix("X"): [.stream]
        default: []
        }
    }
}

/// Records when each feature was in use on which keys. Two features *meet* if their times overlap on one family of keys, which lies in one
/// shard. A request counts only if it was executed, or refused for the reason that its client expected.
struct FeatureOverlaps {
    private struct Interval {
        let features: [Feature]
        let start: Instant
        let end: Instant
    }

    /// By family.
    private var intervals: [[Interval]]

    init(familyCount: Int) { intervals = Array(repeating: [], count: familyCount) }

    /// Records an interval in which the features were in use. Nil for `families` means all.
    mutating func add(_ features: [Feature], families: [Int]?, from start: Instant, to end: Instant) {
        for family in families ?? Array(intervals.indices) {
            intervals[family].append(Interval(features: features, start: start, end: end))
        }
    }

    var pairs: FeaturePairs {
        var pairs = FeaturePairs()
        for own in intervals {
            var endsAt = [Instant?](repeating: nil, count: Feature.allCases.count)
            var active: [Feature] = []
            for interval in own.sorted(by: { $0.start < $1.start }) {
                active.removeAll { endsAt[$0.rawValue].map { $0 < interval.start } ?? true }
                for feature in interval.features {
                    endsAt[feature.rawValue] = max(endsAt[feature.rawValue] ?? .zero, interval.end)
                    if !active.contains(feature) { active.append(feature) }
                    for other in active where other != feature { pairs.mark(feature, other) }
                }
            }
        }
        return pairs
    }
}

/// In how many runs each pair of features has met.
package struct FeaturePairs: Codable, Hashable, Sendable {
    private static let count = Feature.allCases.count
    private var runs = [Int](repeating: 0, count: count * count)

    fileprivate mutating func mark(_ one: Feature, _ other: Feature) { runs[Self.index(one, other)] = 1 }

    mutating func add(_ other: FeaturePairs) { runs = zip(runs, other.runs).map(+) }

    package var metCount: Int { runs.count { $0 > 0 } }
    package static var pairCount: Int { count * (count - 1) / 2 }

    /// A line for each feature, with the later features that it has met. With `counts`, also in how many runs.
    package func metLines(counts: Bool) -> [String] { lines { name, runs in runs == 0 ? nil : counts ? "\(name) \(runs)" : name } }

    package var neverMetLines: [String] { lines { name, runs in runs == 0 ? name : nil } }

    private static func index(_ one: Feature, _ other: Feature) -> Int {
        min(one.rawValue, other.rawValue) * count + max(one.rawValue, other.rawValue)
    }

    private func lines(_ text: (_ name: String, _ runs: Int) -> String?) -> [String] {
        Feature.allCases.compactMap { one in
            let others = Feature.allCases.dropFirst(one.rawValue + 1).compactMap { text("\($0)", runs[Self.index(one, $0)]) }
            return others.isEmpty ? nil : "\(one): \(others.joined(separator: ", "))"
        }
    }
}
