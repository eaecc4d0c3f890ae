package import DecreeRows
import DecreeSharding

/// What `decree restore --keys` would change.
package struct KeyPlan {
    package enum Action: String, CaseIterable {
        case create, overwrite, delete, keep
    }

    package static let listedKeysMax = 20

    /// The action for each matching key of the backup or the cluster.
    var actions: [Key: Action] = [:]
    /// The number of the backup's keys that have expired since.
    var expiredKeyCount = 0
    /// The number of keys that are missing from the backup, but are not deleted, because the backup of their shard may be incomplete.
    var keptUncoveredKeyCount = 0

    package var isEmpty: Bool { actions.values.allSatisfy { $0 == .keep } }

    func keys(to action: Action) -> [Key] { actions.compactMap { $1 == action ? $0 : nil } }

    package var lines: [String] {
        var lines: [String] = []
        var counts: [String] = []
        for action in Action.allCases {
            let keys = keys(to: action)
            counts.append("\(keys.count) to \(action)")
            guard action != .keep else { continue }
            lines += Self.lines(naming: keys.sorted { $0.precedes($1) }, as: action.rawValue)
        }
        if expiredKeyCount > 0 { lines.append("the TTL of \(counted(expiredKeyCount, "key")) has run out since, which counts as absent") }
        if keptUncoveredKeyCount > 0 {
            lines.append(
                "does not delete \(counted(keptUncoveredKeyCount, "key")), since the backup lacks a shard or may lack its last writes")
        }
        return lines + [actions.isEmpty ? "no key matches" : "keys: " + counts.joined(separator: ", ")]
    }

    /// Returns a line for each of the first `listedKeysMax` keys, and one line that counts the rest.
    package static func lines(naming keys: [Key], as label: String) -> [String] {
        keys.prefix(listedKeysMax).map { "\(label) \(text(of: $0))" }
            + (keys.count > listedKeysMax ? ["\(label) \(keys.count - listedKeysMax) more"] : [])
    }

    static func text(of key: Key) -> String { ImportRequest.messageSubject(key: Database.name(of: key), in: Database(of: key).number) }
}
