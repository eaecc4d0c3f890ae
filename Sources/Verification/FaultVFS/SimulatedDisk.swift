import DecreeRandomness
import Synchronization

/// The disk of one machine, in memory. A power loss can drop whatever was not synced, and faults can be injected.
/// docs/internals/simulated-disk.md says what it models and what it does not. Each random choice comes from the seed or from the caller's
/// generator.
///
/// SQLite reaches it through a `FaultVFS`.
package final class SimulatedDisk: Sendable {
    let state: Mutex<DiskState>

    package init(seed: UInt64) {
        state = Mutex(DiskState(seed: seed))
    }

    private init(_ state: DiskState) { self.state = Mutex(state) }

    /// Returns a copy of the disk as a power loss at this moment would leave it. The copy has no watcher, and this disk does not change.
    package func copyWithoutPower(seed: UInt64) -> SimulatedDisk {
        var copy = state.withLock { $0 }
        var random = SplitMix64(seed: seed)
        copy.crash(using: &random)
        copy.watch = nil
        copy.capacity = nil
        return SimulatedDisk(copy)
    }

    /// Calls `watch` before each operation, outside of any lock. It returns the fault to inject, or nil. It may also let virtual time pass,
    /// for an operation that takes long on a real disk.
    package func watch(_ watch: (@Sendable (Operation) -> Fault?)?) {
        state.withLock { $0.watch = watch }
    }

    package var counters: DiskCounters { state.withLock { $0.counters } }

    /// The number of operations so far, which is also the number of the last one.
    package var operationCount: UInt64 { state.withLock { $0.operationCount } }

    /// Limits the total size of all files. A write that would exceed the limit fails with a full disk. Nil means no limit.
    package func setCapacity(bytes: Int?) {
        state.withLock { $0.capacity = bytes }
    }

    package var usedBytes: Int { state.withLock { $0.usedBytes } }

    /// Simulates a power loss and a restart. Each unsynced write, truncation and name is kept, dropped or torn. All handles opened before
    /// are dead: their calls fail, and change nothing.
    package func crash(using random: inout some RandomNumberGenerator) {
        // The closure can't capture the caller's generator, which is `inout`.
        var drawn = SplitMix64(seed: random.next())
        state.withLock { $0.crash(using: &drawn) }
    }

    /// Ends the process, while the machine keeps running. Nothing is lost, and unsynced data stays unsynced.
    package func kill() {
        state.withLock { $0.beginProcess() }
    }

    /// Whether a `powerLoss` has stopped the machine.
    package var isHalted: Bool { state.withLock { $0.isHalted } }

    /// What a process would read, without faults and without being counted. Nil if there is no such file.
    package func contents(of path: String) -> [UInt8]? {
        state.withLock { state in state.names.names[path].flatMap { state.file($0)?.contents } }
    }

    /// The file's size, or 0 if there is no such file.
    package func byteCount(of path: String) -> Int {
        state.withLock { state in state.names.names[path].flatMap { state.file($0)?.contents.count } ?? 0 }
    }

    /// Whether the file's contents would survive a power loss. Truncated bytes may still come back. True if there is no such file.
    package func isSynced(_ path: String) -> Bool {
        state.withLock { state in state.names.names[path].map { state.isSynced($0) } ?? true }
    }

    /// Damages a bit on the disk, and in the cache. Returns false if there is no such byte.
    package func flip(bit: Int, ofByte offset: Int, in path: String) -> Bool {
        state.withLock { state in
            guard let file = state.names.names[path], let length = state.file(file)?.contents.count, offset < length else { return false }
            state.flip(bit: bit, ofByte: offset, in: file)
            return true
        }
    }
}
