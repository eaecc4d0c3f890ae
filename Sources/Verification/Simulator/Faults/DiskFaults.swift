import DecreeFaultVFS
import DecreeRandomness
import DecreeSQLite
import Synchronization

/// Decides which operations of one disk fail.
final class DiskFaults: Sendable {
    private struct State {
        var random: SplitMix64
        /// The fault strikes after this many more operations that change the disk.
        var armed: (countdown: Int, fault: Fault)?
        /// The fault strikes at the call with this number, whatever the call does.
        var planned: (call: Int, fault: Fault)?
        /// The file whose nonblocking read the planned fault hit. Such a read can't distinguish an error from a refusal, and leaves the
        /// report to a blocking read. So the fault persists until then.
        var unreadablePath: String?
        /// The fault strikes silently after this many more writes to a table, its checksum file or a snapshot.
        var silent: (countdown: Int, fault: Fault)?
        /// The number of calls by the production code since the disk was made.
        var calls = 0
        /// Whether calls are recorded.
        var isRecording = false
        var recorded: [DiskCall] = []
        /// The number of checks that are reading the disk. Their calls never fail and are not counted.
        var peeks = 0
        /// Whether a fault has struck since the process started.
        var hasStruck = false
        var isFull = false
    }

    private let state: Mutex<State>

    init(seed: UInt64) { state = Mutex(State(random: SplitMix64(seed: seed))) }

    /// Injects the fault at one of the next `operations` calls that change the disk. For `failedSync`, only syncs count.
    func arm(_ fault: Fault, within operations: Int) {
        state.withLock { $0.armed = (Int($0.random.next() % UInt64(operations)) + 1, fault) }
    }

    func spoilTableWrite(_ fault: Fault, within writes: Int) {
        state.withLock { $0.silent = (Int($0.random.next() % UInt64(writes)) + 1, fault) }
    }

    func plan(_ fault: Fault, atCall call: Int) { state.withLock { $0.planned = (call, fault) } }

    /// Stops all planned faults, and the recording of calls.
    func disarm() {
        state.withLock {
            $0.armed = nil
            $0.planned = nil
            $0.silent = nil
            $0.isRecording = false
        }
    }

    func record() { state.withLock { $0.isRecording = true } }

    var recorded: [DiskCall] { state.withLock { $0.recorded } }

    func beginPeek() { state.withLock { $0.peeks += 1 } }
    func endPeek() { state.withLock { $0.peeks -= 1 } }

    /// Whether a fault has struck since the process started. Only then may the process fail.
    var hasStruck: Bool { state.withLock { $0.hasStruck || $0.isFull } }

    func setFull(_ isFull: Bool) {
        state.withLock {
            $0.isFull = isFull
            $0.hasStruck = $0.hasStruck || isFull
        }
    }

    func beginProcess() { state.withLock { $0.hasStruck = false } }

    func fault(for operation: Operation) -> Fault? {
        state.withLock { state in
            if state.peeks > 0 { return nil }
            state.calls += 1
            if state.isRecording { state.recorded.append(DiskCall(number: state.calls, action: operation.action, path: operation.path)) }
            let readPath = operation.action == .read ? operation.path : nil
            if let (call, fault) = state.planned, call == state.calls || readPath != nil && readPath == state.unreadablePath {
                state.unreadablePath = NonblockingReads.current == nil ? nil : readPath
                if state.unreadablePath == nil { state.planned = nil }
                state.hasStruck = true
                return fault
            }
            return Self.armedFault(for: operation, &state) ?? Self.silentFault(for: operation, &state)
        }
    }

    private static func silentFault(for operation: Operation, _ state: inout State) -> Fault? {
        guard let (countdown, fault) = state.silent, operation.action == .write else { return nil }
        guard operation.path.contains("/table-") || operation.path.contains("/snapshots/") else { return nil }
        state.silent = countdown > 1 ? (countdown - 1, fault) : nil
        return countdown > 1 ? nil : fault
    }

    private static func armedFault(for operation: Operation, _ state: inout State) -> Fault? {
        guard operation.action.changesDisk, let (countdown, fault) = state.armed else { return nil }
        if fault == .failedSync, operation.action != .sync { return nil }
        state.armed = countdown > 1 ? (countdown - 1, fault) : nil
        guard countdown <= 1 else { return nil }
        state.hasStruck = true
        return fault
    }
}
