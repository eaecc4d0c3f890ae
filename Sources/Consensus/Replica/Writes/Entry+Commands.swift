package import DecreePaxos
import DecreeShardState

extension Entry {
    /// Limits on work and memory count commands, of which an entry may have several. Any other entry counts as one.
    package var commandCount: Int { if case .command(let bytes) = content { SessionCommand.commandCount(in: bytes) } else { 1 } }
}

extension Sequence<SlottedEntry> {
    package var commandCount: Int {
        // A generic loop would allocate for each entry. An array is not copied here.
        Array(self).reduce(0) { $0 + $1.entry.commandCount }
    }
}
