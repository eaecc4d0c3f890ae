package import DecreePaxos
package import DecreeRows
import Synchronization

/// How long one run of a slow script may go beyond its time limit (docs/internals/scripts.md). Work on stored data earns this time, and an
/// endless loop does not. The script's thread counts, and the event loop reads the result too.
package final class ScriptOvertime: Sendable {
    private struct State {
        var limit: TimeSpan
        var readKeyCount = 0
        var storedKeyCount: UInt64 = 0
        var readElementCount: UInt64 = 0
        var storedElementCount: UInt64 = 0

        /// A script reads each key once, but may read an element without end.
        var rowCount: Int64 { Int64(storedKeyCount + min(readElementCount, storedElementCount)) }
    }

    /// Several times what a key or an element costs a script on a busy machine.
    private static let timeOfRow = TimeSpan(nanoseconds: 250_000)
    /// A table checks all keys of a script at once, and serves no others meanwhile. So many take it about a second.
    private static let keysMax = 250_000

    private let state: Mutex<State>

    package init(limit: TimeSpan) { state = Mutex(State(limit: limit)) }

    package var earned: TimeSpan { state.withLock { min(Self.timeOfRow * $0.rowCount, $0.limit) } }

    var isLong: Bool { earned >= .milliseconds(1000) }

    /// Nil stands for a key that does not exist.
    package func count(_ row: FoundRow?) {
        state.withLock { state in
            state.readKeyCount += 1
            if state.readKeyCount > Self.keysMax { state.limit = .zero }
            if row != nil { state.storedKeyCount += 1 }
            if case .collection(let collection)? = row?.content { state.storedElementCount &+= collection.count }
        }
    }

    package func count(elements count: Int) { state.withLock { $0.readElementCount += UInt64(count) } }

    func withdraw() { state.withLock { $0.limit = .zero } }
}
