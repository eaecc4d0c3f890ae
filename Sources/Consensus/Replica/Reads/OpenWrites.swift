package import DecreePaxos
package import DecreeRows
import DecreeShardState
import DequeModule
import Synchronization

/// The entries that a client may have seen, and that a table lacks (docs/internals/distance.md, "Reads below the horizon"). Reads of other keys
/// need not wait for them. Any thread may ask.
package final class OpenWrites: Sendable {
    /// To decode a longer entry would hold up the reader's event loop.
    private static let decodedBytesMax: Int = 256 << 10

    private struct State {
        /// Entries are decoded only once a read needs them.
        var undecoded: Deque<SlottedEntry> = []
        var decoded: Deque<(slot: Slot, keys: KeySet)> = []
        var lastWriters: [Key: Slot] = [:]
        /// Every read needs this slot: its entry is forgotten, or writes everything.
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

    /// `entries` follow those of earlier calls.
    package func add(_ entries: [SlottedEntry], forgettingUpTo chosen: Slot) {
        state.withLock { state in
            state.forget(upTo: chosen)
            state.undecoded += entries
        }
    }

    /// No entry after the returned slot writes one of these keys.
    package func lastWriter(of keys: some Sequence<Key>) -> Slot {
        state.withLock { state in
            state.decode()
            return keys.reduce(state.floor) { max($0, state.lastWriters[$1] ?? .none) }
        }
    }
}
