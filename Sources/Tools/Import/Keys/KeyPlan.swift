package import DecreeRows
import DecreeSharding

/// What `decree restore --keys` would change.
package struct KeyPlan {
    package enum Action: String, CaseIterable {
        case create, overwrite, delete, keep
    }

    package static let namesMax = 20

    /// The action for each matching key of the backup or the cluster.
    var actions: [Key: Action] = [:]
    /// The number of the backup's keys that have expired since.
    var expiredCount = 0
    /// The number of keys that are missing from the backup, but are not deleted, because the backup of their shard may be incomplete.
    var uncoveredCount = 0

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
        if expiredCount > 0 { lines.append("the TTL of \(counted(expiredCount, "key")) has run out since, which counts as absent") }
        if uncoveredCount > 0 {
            lines.append("does not delete \(counted(uncoveredCount, "key")), since the backup lacks a shard or may lack its last writes")
        }
        return lines + [actions.isEmpty ? "no key matches" : "keys: " + counts.joined(separator: ", ")]
    }

    /// Returns a line for each of the first `namesMax` keys, and one line that counts the rest.
    package static func lines(naming keys: [Key], as label: String) -> [String] {
        keys.prefix(namesMax).map { "\(label) \(text(of: $0))" } + (keys.count > namesMax ? ["\(label) \(keys.count - namesMax) more"] : [])
    }

    static func text(of key: Key) -> String { ImportRequest.messageSubject(key: Database.name(of: key), in: Database(of: key).number) }
}
