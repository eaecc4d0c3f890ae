package import DecreePaxos

/// What the opening of a replica begins to do.
package enum OpeningStep: Sendable {
    /// Reading the closed files, to decide whether they are intact.
    case check
    case open
    /// Changing a file of an earlier release to this release's schema, which that release refuses.
    case migrate(path: String, fromVersion: Int, toVersion: Int)
    /// Applying the chosen entries that the table lacks.
    case replay(after: Slot, through: Slot)
}
