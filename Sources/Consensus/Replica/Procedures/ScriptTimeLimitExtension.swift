package import DecreePaxos
package import DecreeRows
import Synchronization

/// How long one run of a slow script may go beyond its time limit (docs/internals/scripts.md). Each stored key or element that it reads
/// earns extra time, so a script that works off a backlog can finish, while an endless loop is still stopped. The script's thread counts
/// the rows, and both it and the event loop read the earned time.
package final class ScriptTimeLimitExtension: Sendable {
    private struct State {
        var extraTimeMax: TimeSpan
        var keyReadCount = 0
        var keyHitCount: UInt64 = 0
        var elementReadCount: UInt64 = 0
        var totalCollectionCardinality: UInt64 = 0

        /// The number of keys and elements that earn extra time. A script fetches each key once, but can read an element again and again,
        /// so elements count only up to the size of their collections.
        var rowsEarningExtraTime: Int64 { Int64(keyHitCount + min(elementReadCount, totalCollectionCardinality)) }
    }

    /// The extra time that reading one key or element earns. It is several times what such a read takes on a busy machine.
    private static let extraTimePerRow = TimeSpan(nanoseconds: 250_000)
    /// A script that reads more keys than this loses its extra time. To apply its log entry, the table checks each of those keys for
    /// changes, and serves nobody else meanwhile. This many take about a second.
    private static let keyReadsBeforeRevocation = 250_000

    private let state: Mutex<State>

    package init(limit: TimeSpan) { state = Mutex(State(extraTimeMax: limit)) }

    package var earnedExtraTime: TimeSpan { state.withLock { min(Self.extraTimePerRow * $0.rowsEarningExtraTime, $0.extraTimeMax) } }

    var isAtLeastOneSecond: Bool { earnedExtraTime >= .milliseconds(1000) }

    /// Counts one key that the script has read. `row` is nil if the key does not exist.
    package func recordKeyRead(_ row: FoundRow?) {
        state.withLock { state in
            state.keyReadCount += 1
            if state.keyReadCount > Self.keyReadsBeforeRevocation { state.extraTimeMax = .zero }
            if row != nil { state.keyHitCount += 1 }
            if case .collection(let collection)? = row?.content { state.totalCollectionCardinality &+= collection.count }
        }
    }

    package func recordElementReads(count: Int) { state.withLock { $0.elementReadCount += UInt64(count) } }

    func revoke() { state.withLock { $0.extraTimeMax = .zero } }
}
