import DecreeHashing
import DecreeRows
import DequeModule
import Synchronization

/// Caches script sources by their SHA-1, for `EVALSHA`. Nodes share new scripts, so the cache also has those that other nodes received.
package final class ScriptCache: Sendable {
    private struct State {
        var sources: [HashedKey: [UInt8]] = [:]
        /// Each source's hash. `EVAL` sends the same source repeatedly, and a lookup costs a tenth of computing SHA-1.
        var hashesBySource: [HashedKey: [UInt8]] = [:]
        var hashesOldestFirst: Deque<[UInt8]> = []
        var byteCount: Int = 0
    }

    /// Above this size, the oldest scripts are evicted.
    private static let byteCountMax: Int = 64 << 20
    /// A script's memory besides its source: its hash and its dictionary entries. For a short script that is most of its size.
    private static let overheadBytes = 256

    private let state = Mutex<State>(State())

    package init() {}

    package var count: Int { state.withLock { $0.sources.count } }

    /// The scripts' hashes, oldest first.
    package var hashes: [[UInt8]] { state.withLock { Array($0.hashesOldestFirst) } }

    /// Returns the cached source with this SHA-1, which must be in lower-case hexadecimal.
    package func source(of hash: [UInt8]) -> [UInt8]? { state.withLock { $0.sources[HashedKey(hash)] } }

    @discardableResult package func insert(_ source: [UInt8]) -> (hash: [UInt8], isNew: Bool) {
        if let hash = state.withLock({ $0.hashesBySource[HashedKey(source)] }) { return (hash, false) }
        let hash = SHA1.hexDigest(source)
        return state.withLock { state in
            guard state.sources[HashedKey(hash)] == nil else { return (hash, false) }
            state.sources[HashedKey(hash)] = source
            state.hashesBySource[HashedKey(source)] = hash
            state.hashesOldestFirst.append(hash)
            state.byteCount += source.count + Self.overheadBytes
            while state.byteCount > Self.byteCountMax, state.hashesOldestFirst.count > 1,
                let oldest = state.sources.removeValue(forKey: HashedKey(state.hashesOldestFirst.removeFirst()))
            {
                state.hashesBySource[HashedKey(oldest)] = nil
                state.byteCount -= oldest.count + Self.overheadBytes
            }
            return (hash, true)
        }
    }

    package func removeAll() { state.withLock { $0 = State() } }
}
