/// The positions of a command's keys among its arguments, as `COMMAND` reports them. Position 0 is the command's name.
package struct KeyPositions: Hashable, Sendable {
    package typealias Access = CommandDescription.KeyAccess

    /// A range of argument positions whose keys the command accesses in the same way. A negative `last` counts from the end.
    package struct Run: Hashable, Sendable {
        package let first: Int
        package let last: Int
        package let step: Int
        package let access: [Access]
        /// Whether the argument at `first` is a key count (`numkeys`), followed by that many keys.
        package var hasKeyCount: Bool = false
        /// Whether the keys are the first half of the arguments after the word `STREAMS`, as in `XREAD`.
        package var followsStreamsKeyword: Bool = false
    }

    package let runs: [Run]

    // The ranges at fixed positions. Clients learn of the other keys from the `movablekeys` flag and the key specifications.
    private var fixedRuns: [Run] { runs.filter { !$0.hasKeyCount && !$0.followsStreamsKeyword } }
    package var first: Int { fixedRuns.first?.first ?? 0 }
    package var last: Int { fixedRuns.last?.last ?? 0 }
    package var step: Int { fixedRuns.first?.step ?? 0 }

    package static let none = KeyPositions(runs: [])

    package static func one(_ access: Access...) -> KeyPositions { run(1, 1, access) }
    package static func all(_ access: Access...) -> KeyPositions { run(1, -1, access) }

    package static func run(_ first: Int, _ last: Int, step: Int = 1, _ access: [Access]) -> KeyPositions {
        KeyPositions(runs: [Run(first: first, last: last, step: step, access: access)])
    }

    package static func counted(at position: Int, step: Int = 1, _ access: Access...) -> KeyPositions {
        KeyPositions(runs: [Run(first: position, last: 0, step: step, access: access, hasKeyCount: true)])
    }

    static func + (left: KeyPositions, right: KeyPositions) -> KeyPositions { KeyPositions(runs: left.runs + right.runs) }

    // Common access patterns for a command with one key.

    /// Reads only the key's size, or whether it has an element. As in Redis, that needs no ACL read permission.
    static let inspectsKey: KeyPositions = .one(.readOnly)
    static let reads: KeyPositions = .one(.readOnly, .access)
    static let insertsIntoKey: KeyPositions = .one(.readWrite, .insert)
    static let updatesKey: KeyPositions = .one(.readWrite, .update)
    static let deletesFromKey: KeyPositions = .one(.readWrite, .delete)
    static let readsAndUpdates: KeyPositions = .one(.readWrite, .access, .update)
    static let readsAndDeletes: KeyPositions = .one(.readWrite, .access, .delete)
    /// Moves an element from the first key to the second.
    static let movesElement: KeyPositions = readsAndDeletes + .run(2, 2, [.readWrite, .insert])
}

extension [CommandDescription.Flag] {
    static let fastRead: Self = [.readonly, .fast]
    static let fastWrite: Self = [.write, .denyoom, .fast]
    static let slowWrite: Self = [.write, .denyoom]
    static let fastRemoval: Self = [.write, .fast]
}
