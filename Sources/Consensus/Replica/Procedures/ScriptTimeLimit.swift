package import DecreePaxos
package import DecreeRows
import Synchronization

/// How long one run of a slow script may take (docs/internals/scripts.md). The limit grows with each stored key or element that the script
/// reads, so a script that works off a backlog can finish, while an endless loop is still stopped. The script's thread counts the rows, and
/// both it and the event loop read the limit.
package final class ScriptTimeLimit: Sendable {
    private struct State {
        var extraTimeMax: TimeSpan
        var keyReadCount = 0
        var keyHitCount: UInt64 = 0
        var elementReadCount: UInt64 = 0
        var totalCollectionCardinality: UInt64 = 0

        /// How many stored keys and elements the script has read, each of which extends its time limit. A script fetches each key once, but
        /// can read an element again and again, so elements count only up to the size of their collections.
        var storedRowCount: Int64 { Int64(keyHitCount + min(elementReadCount, totalCollectionCardinality)) }
    }

    /// What reading one key or element adds to the limit. It is several times what such a read takes on a busy machine.
    private static let extraTimePerRow = TimeSpan(nanoseconds: 250_000)

    private let baseLimit: TimeSpan
    /// A script that reads more keys than this loses its extra time. To apply the script's log entry, the table checks each of those keys
    /// for changes, and serves nobody else meanwhile. That takes about 4 µs for a key, and has to end well within a request timeout.
    private let keyReadsMax: Int64
    private let state: Mutex<State>

    package init(baseLimit: TimeSpan, extraTimeMax: TimeSpan) {
        self.baseLimit = baseLimit
        keyReadsMax = min(250_000, baseLimit.nanoseconds / 10_000)
        state = Mutex(State(extraTimeMax: extraTimeMax))
    }

    package var current: TimeSpan { baseLimit + extraTime }
    var extraTime: TimeSpan { state.withLock { min(Self.extraTimePerRow * $0.storedRowCount, $0.extraTimeMax) } }

    /// Counts one key that the script has read. `row` is nil if the key does not exist.
    package func recordKeyRead(_ row: FoundRow?) {
        state.withLock { state in
            state.keyReadCount += 1
            if state.keyReadCount > keyReadsMax { state.extraTimeMax = .zero }
            if row != nil { state.keyHitCount += 1 }
            if case .collection(let collection)? = row?.content { state.totalCollectionCardinality &+= collection.count }
        }
    }

    func recordElementReads(count: Int) { state.withLock { $0.elementReadCount += UInt64(count) } }

    func resetToInitial() { state.withLock { $0.extraTimeMax = .zero } }
}
