import DecreeCSQLite
import DecreeRandomness
package import DecreeSQLite

/// Virtual time, for SQLite's clock and waits.
package struct VirtualClock {
    /// Milliseconds since 1970.
    package let now: () -> Int64
    /// SQLite calls it to wait for a lock. The time is in microseconds.
    package let sleep: (Int) -> Void

    package init(now: @escaping () -> Int64, sleep: @escaping (Int) -> Void) {
        self.now = now
        self.sleep = sleep
    }

    /// A clock that stands still at the beginning of 2026.
    package static var stopped: VirtualClock { VirtualClock(now: { 1_767_225_600_000 }, sleep: { _ in }) }
}

/// A virtual file system of SQLite over a `SimulatedDisk`: one process's access to its disk (<https://www.sqlite.org/vfs.html>).
///
/// One value serves the process from one start to its end. After `SimulatedDisk.crash` or `kill`, the value is dead, and so is everything that it has
/// open. Connections may be closed then or later, and change nothing. After a restart the process makes another value, under the same name if it
/// likes. One thread at a time may use the value and the connections that it opens.
package final class FaultVFS {
    package let name: String
    package let process: DiskProcess
    /// Room ends at a quota, not at the end of the disk. SQLite's unix VFS has a result of its own only for the latter.
    package var hasQuota = false
    /// Files have the `FileLayer` of a node's own VFS. Without it the disk sees each call of SQLite.
    let isLayered: Bool
    /// Tables that are opened from now on are synced and truncated in such pieces.
    package var pacing: FileLayer.Pacing?
    /// Decides whether a read at this offset is refused, if it may not wait.
    package var refusal: (Int64) -> NonblockingReads.Refusal? = { _ in nil }
    private let clock: VirtualClock
    private var random: SplitMix64
    private let methods: UnsafeMutablePointer<sqlite3_io_methods>
    private let table: UnsafeMutablePointer<sqlite3_vfs>
    private let namePointer: UnsafeMutablePointer<CChar>
    private var isRegistered = false
    /// What the connections to each open database share. A node goes when its last connection does.
    private var nodes: [WeakNode] = []

    private struct WeakNode {
        weak var node: SharedNode?
    }

    /// `seed` determines the random bytes that SQLite gets from this VFS.
    package init(name: String, disk: SimulatedDisk, seed: UInt64 = 0, clock: VirtualClock = .stopped, isLayered: Bool = true) {
        self.isLayered = isLayered
        self.name = name
        self.clock = clock
        process = DiskProcess(disk)
        random = SplitMix64(seed: seed)
        methods = .allocate(capacity: 1)
        methods.initialize(to: .fault())
        let characters = name.utf8CString
        namePointer = .allocate(capacity: characters.count)
        for (index, character) in characters.enumerated() { (namePointer + index).initialize(to: character) }
        table = .allocate(capacity: 1)
        table.initialize(to: .fault(name: namePointer))
        table.pointee.pAppData = Unmanaged.passUnretained(self).toOpaque()
    }

    deinit {
        unregister()
        table.deallocate()
        methods.deallocate()
        namePointer.deallocate()
    }

    /// From here on connections can open files by this VFS's name. If two VFS have the same name, SQLite finds the later one.
    package func register() throws(DiskError) {
        guard !isRegistered else { return }
        guard sqlite3_vfs_register(table, 0) == SQLITE_OK else { throw .inputOutput }
        isRegistered = true
    }

    /// Open files stay open.
    package func unregister() {
        if isRegistered { sqlite3_vfs_unregister(table) }
        isRegistered = false
    }

    /// Restarts SQLite's own random numbers from a seed, after which they are not random any more. The whole program shares them, and the salts of
    /// write-ahead logs come from them. So a run repeats byte for byte only if nobody else uses SQLite meanwhile.
    package static func seedSQLite(_ seed: UInt64) {
        var random = SplitMix64(seed: seed)
        // SQLite takes zero for no seed.
        _ = decree_sqlite3_seed_randomness(Int32(truncatingIfNeeded: random.next()) | 1)
    }

    func open(_ path: String?, _ flags: Int32, into file: UnsafeMutablePointer<sqlite3_file>) throws(DiskError) {
        let kind = FileKind(openFlags: flags)
        let name = path ?? ""
        let isNamed = path != nil
        let id = try process.perform(.open, kind, name) { (state) throws(DiskError) in
            isNamed ? try state.open(name, kind: kind, creates: flags & SQLITE_OPEN_CREATE != 0) : state.makeFile(kind)
        }
        let handle = OpenFile(
            vfs: self, file: id, kind: kind, path: name, node: kind == .database ? node(id) : nil,
            owesDirectorySync: isNamed && flags & SQLITE_OPEN_CREATE != 0 && (kind == .writeAheadLog || kind == .journal))
        FaultFile.open(file, handle, methods)
    }

    func fillRandomly(_ buffer: UnsafeMutableRawBufferPointer) {
        for index in buffer.indices { buffer[index] = UInt8(truncatingIfNeeded: random.next()) }
    }

    func sleep(microseconds: Int) { clock.sleep(microseconds) }

    var milliseconds: Int64 { clock.now() }

    private func node(_ file: FileID) -> SharedNode {
        nodes.removeAll { $0.node == nil }
        if let found = nodes.lazy.compactMap(\.node).first(where: { $0.file == file }) { return found }
        let node = SharedNode(file: file)
        nodes.append(WeakNode(node: node))
        return node
    }
}

extension FileKind {
    init(openFlags flags: Int32) {
        switch flags {
        case _ where flags & SQLITE_OPEN_MAIN_DB != 0: self = .database
        case _ where flags & SQLITE_OPEN_WAL != 0: self = .writeAheadLog
        case _ where flags & (SQLITE_OPEN_MAIN_JOURNAL | SQLITE_OPEN_SUPER_JOURNAL) != 0: self = .journal
        default: self = .other
        }
    }
}
