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

/// A SQLite virtual file system over a `SimulatedDisk`: one process's access to its disk (<https://www.sqlite.org/vfs.html>).
///
/// An instance serves one run of the process. After `SimulatedDisk.crash` or `kill`, the instance and all its open files are dead.
/// Connections may be closed then or later, without effect. After a restart the process creates a new instance, which may have the same
/// name. Only one thread at a time may use the instance and its connections.
package final class FaultVFS {
    package let name: String
    package let process: DiskProcess
    /// Whether space runs out at a quota (`EDQUOT`) instead of a full disk. SQLite's unix VFS returns `SQLITE_FULL` only for a full disk.
    package var hasQuota = false
    /// Whether files go through `FileLayer`, as in a real node's VFS. Without it, the disk sees each of SQLite's calls.
    let isLayered: Bool
    /// The chunk sizes in which tables opened from now on are synced and truncated.
    package var pacing: FileLayer.WritePacing?
    /// Decides whether a nonblocking read at this offset is refused.
    package var refusal: (Int64) -> NonblockingReads.Refusal? = { _ in nil }
    private let clock: VirtualClock
    private var random: SplitMix64
    private let methods: UnsafeMutablePointer<sqlite3_io_methods>
    private let table: UnsafeMutablePointer<sqlite3_vfs>
    private let namePointer: UnsafeMutablePointer<CChar>
    private var isRegistered = false
    /// The shared state of each open database. It is released with the database's last connection.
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

    /// Lets connections open files through this VFS's name. If two VFSs have the same name, SQLite finds the later one.
    package func register() throws(DiskError) {
        guard !isRegistered else { return }
        guard sqlite3_vfs_register(table, 0) == SQLITE_OK else { throw .inputOutput }
        isRegistered = true
    }

    /// Removes the VFS's name from SQLite. Open files stay open.
    package func unregister() {
        if isRegistered { sqlite3_vfs_unregister(table) }
        isRegistered = false
    }

    /// Seeds SQLite's own random number generator, which makes it deterministic. The whole program shares that generator, and the salts of
    /// write-ahead logs come from it. So a run repeats byte for byte only if nothing else uses SQLite meanwhile.
    package static func seedSQLite(_ seed: UInt64) {
        var random = SplitMix64(seed: seed)
        // SQLite treats zero as "no seed".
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
