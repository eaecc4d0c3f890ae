package import DecreePaxos
import DecreeShardState

extension Entry {
    /// The number of commands in this entry, or 1 for another kind of entry, such as a configuration. Several commands can share an entry,
    /// so limits on processing time and memory count commands instead of entries.
    package var commandCount: Int { if case .command(let bytes) = content { SessionCommand.commandCount(in: bytes) } else { 1 } }
}

extension Sequence<SlottedEntry> {
    package var commandCount: Int {
        // Convert to an array first, since a loop over a generic sequence would allocate for each entry. If `self` is an array, nothing is
        // copied.
        Array(self).reduce(0) { $0 + $1.entry.commandCount }
    }
}
