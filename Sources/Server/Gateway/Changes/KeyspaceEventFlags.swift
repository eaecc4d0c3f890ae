import DecreeRows
import DecreeShardState

/// A value of Redis's `notify-keyspace-events` setting. The letters `K` and `E` choose the channels to publish on, and the other letters
/// choose the kinds of events.
struct KeyspaceEventFlags: Hashable {
    /// The event letters for which `A` is an alias, in the order in which Redis prints them.
    private static let letters = "g$lshzxetd"
    private static let lettersNotImpliedByA = "KEmn"

    private let letters: Set<Character>

    /// Makes the setting that publishes no events.
    init() { letters = [] }

    /// Parses a value of `notify-keyspace-events`. Returns nil if it has an unknown letter.
    init?(_ text: String) {
        letters = Set(text.flatMap { $0 == "A" ? Self.letters : String($0) })
        guard letters.isSubset(of: Self.letters + Self.lettersNotImpliedByA) else { return nil }
    }

    var configValue: String {
        let hasAll = letters.isSuperset(of: Self.letters)
        return (hasAll ? "A" : Self.letters.filter(letters.contains)) + Self.lettersNotImpliedByA.filter(letters.contains)
    }

    var publishesNoEvents: Bool { letters.isDisjoint(with: "KE") || letters.isDisjoint(with: Self.letters + "n") }

    /// Returns the keyspace and keyevent messages to publish for a change.
    func publications(_ change: KeyChange) -> [Publication] {
        change.events.filter { letters.contains($0.letter) }.flatMap { event -> [Publication] in
            let name = Array(event.name.utf8)
            let key = Database.name(of: change.key)
            let database = Database(of: change.key).number
            var publications: [Publication] = []
            if letters.contains("K") {
                publications.append(Publication(channel: Array("__keyspace@\(database)__:".utf8) + key, payload: name))
            }
            if letters.contains("E") {
                publications.append(Publication(channel: Array("__keyevent@\(database)__:".utf8) + name, payload: key))
            }
            return publications
        }
    }
}
