import DecreeFaultVFS
import DecreeRandomness
import DecreeStorage
import Synchronization

/// Makes the names of the SQLite file systems unique, because tests run in parallel.
private let machineCount = Atomic(0)

/// A machine with a disk, and the process that runs on it.
final class Machine {
    let disk: SimulatedDisk
    private let name = "machine\(machineCount.wrappingAdd(1, ordering: .relaxed).newValue)"
    private(set) var vfs: FaultVFS
    private let isLayered: Bool

    init(seed: UInt64, isLayered: Bool = true) throws {
        self.isLayered = isLayered
        disk = SimulatedDisk(seed: seed)
        vfs = FaultVFS(name: name, disk: disk, isLayered: isLayered)
        try vfs.register()
        _ = try vfs.process.makeDirectory("/node")
        try vfs.process.syncDirectory("/")
    }

    /// Starts the next process, after a crash or a kill.
    func boot() throws(DiskError) {
        vfs.unregister()
        vfs = FaultVFS(name: name, disk: disk, isLayered: isLayered)
        try vfs.register()
    }

    func crash(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        disk.crash(using: &random)
        try boot()
    }

    func kill() throws {
        disk.kill()
        try boot()
    }

    var environment: StorageEnvironment { StorageEnvironment(vfs: vfs.name, fileSystem: SimulatedFiles(process: vfs.process)) }
}

extension Operation.Action {
    /// Whether a power loss can damage the result of the operation.
    var changesDisk: Bool { self != .read && self != .open }
}

/// Selects the n-th of the operations that it is asked about.
final class Nth: Sendable {
    private let wanted: Int
    private let count = Atomic(0)

    init(_ wanted: Int) { self.wanted = wanted }

    func isReached() -> Bool { count.wrappingAdd(1, ordering: .relaxed).newValue == wanted }
    /// Whether the operation has been selected.
    var wasReached: Bool { count.load(ordering: .relaxed) >= wanted }
}
