package import DecreePaxos
package import DecreeRows
import DecreeShardState
import DequeModule
import Synchronization

/// The log entries between the chosen index and the horizon, indexed by the keys that they write (docs/internals/distance.md, "Reads below
/// the horizon"). Another replica may have shown them to a client, so reads of their keys have to wait for them. Reads of other keys need
/// not. Thread-safe.
package final class OpenWrites: Sendable {
    /// A longer entry counts as a write of all keys, since decoding it would block the reader's event loop.
    private static let decodedBytesMax: Int = 256 << 10

    private struct State {
        /// Entries are decoded only once a read needs them.
        var undecoded: Deque<SlottedEntry> = []
        var decoded: Deque<(slot: Slot, keys: KeySet)> = []
        var lastWriters: [Key: Slot] = [:]
        /// Every read has to wait for this slot, whatever its keys: the slot is chosen and no longer indexed here, or its entry may write
        /// any key.
        var floor: Slot = .none

        mutating func decode() {
            while let row = undecoded.popFirst() {
                guard case .command(let bytes) = row.entry.content else { continue }
                guard bytes.count <= decodedBytesMax, let command = try? SessionCommand(bytes: bytes),
                    case .keys(let keys) = KeyScope(changedBy: command.mutation)
                else {
                    floor = row.slot
                    continue
                }
                for key in keys { lastWriters[key] = row.slot }
                decoded.append((row.slot, keys))
            }
        }

        mutating func forget(upTo slot: Slot) {
            floor = max(floor, slot)
            while let first = undecoded.first, first.slot <= slot { undecoded.removeFirst() }
            while let first = decoded.first, first.slot <= slot {
                for key in first.keys where lastWriters[key] == first.slot { lastWriters[key] = nil }
                decoded.removeFirst()
            }
        }
    }

    private let state = Mutex<State>(State())

    package init() {}

    /// Appends entries, which follow those of earlier calls, and drops the entries up to the slot `chosen`.
    package func add(_ entries: [SlottedEntry], forgettingUpTo chosen: Slot) {
        state.withLock { state in
            state.forget(upTo: chosen)
            state.undecoded += entries
        }
    }

    /// Returns the slot that a read of these keys has to wait for. No later entry writes one of them.
    package func lastWriter(of keys: some Sequence<Key>) -> Slot {
        state.withLock { state in
            state.decode()
            return keys.reduce(state.floor) { max($0, state.lastWriters[$1] ?? .none) }
        }
    }
}
