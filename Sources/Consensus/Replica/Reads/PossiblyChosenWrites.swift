package import DecreePaxos
package import DecreeRows
import DecreeShardState
import DequeModule
import Synchronization

/// The log entries that this replica does not know to be chosen, although another replica may know it (docs/internals/distance.md, "Reads
/// below the horizon"). That replica may have shown them to a client, so a read of their keys has to wait for them. They are indexed by the
/// keys that they write, so that other reads need not wait. Thread-safe.
package final class PossiblyChosenWrites: Sendable {
    /// An entry with more bytes than this is treated as a write of all keys, since decoding it would block the reader's event loop.
    private static let decodableEntryBytesMax: Int = 256 << 10

    private struct State {
        /// The entries whose keys are not indexed yet. They are decoded only once a read needs them.
        var undecodedEntries: Deque<SlottedEntry> = []
        var decodedEntries: Deque<(slot: Slot, keys: KeySet)> = []
        var lastWriteSlotByKey: [Key: Slot] = [:]
        /// The slot that every read has to wait for, whatever its keys: the last one that is chosen, and so no longer indexed here, or the
        /// last one whose entry may write any key.
        var slotNeededByAllReads: Slot = .none

        mutating func decodePendingEntries() {
            while let row = undecodedEntries.popFirst() {
                guard case .command(let bytes) = row.entry.content else { continue }
                guard bytes.count <= decodableEntryBytesMax, let command = try? SessionCommand(bytes: bytes),
                    case .keys(let keys) = KeyScope(changedBy: command.mutation)
                else {
                    slotNeededByAllReads = row.slot
                    continue
                }
                for key in keys { lastWriteSlotByKey[key] = row.slot }
                decodedEntries.append((row.slot, keys))
            }
        }

        mutating func removeEntries(upTo slot: Slot) {
            slotNeededByAllReads = max(slotNeededByAllReads, slot)
            while let first = undecodedEntries.first, first.slot <= slot { undecodedEntries.removeFirst() }
            while let first = decodedEntries.first, first.slot <= slot {
                for key in first.keys where lastWriteSlotByKey[key] == first.slot { lastWriteSlotByKey[key] = nil }
                decodedEntries.removeFirst()
            }
        }
    }

    private let state = Mutex<State>(State())

    package init() {}

    /// Appends entries, which follow those of earlier calls, and drops the entries up to the slot `chosen`.
    package func add(_ entries: [SlottedEntry], forgettingUpTo chosen: Slot) {
        state.withLock { state in
            state.removeEntries(upTo: chosen)
            state.undecodedEntries += entries
        }
    }

    /// Returns the slot that a read of these keys has to wait for: that of the last entry which may write one of them.
    package func lastWriteSlot(of keys: some Sequence<Key>) -> Slot {
        state.withLock { state in
            state.decodePendingEntries()
            return keys.reduce(state.slotNeededByAllReads) { max($0, state.lastWriteSlotByKey[$1] ?? .none) }
        }
    }
}
