import DecreeCSQLite

/// Keeps all other connections from checkpointing a write-ahead log, and from starting it over. They would trust a damaged `-shm`, and lose
/// commits (docs/internals/files.md, rule 1).
///
/// SQLite needs the first read lock exclusively to copy frames, and all the others to start the log over. So this holds the first and
/// the last one shared, and lends them only to its own connection. Readers have three locks left, and rebuilding the index skips busy ones.
struct CheckpointGuard {
    /// Calls `xShmLock` of the file below.
    typealias Lock = (_ first: Int32, _ count: Int32, _ flags: Int32) -> Int32

    private static let guarded = mask(LogIndex.firstReadLock) | mask(SQLITE_SHM_NLOCK - 1)
    private static let writeAndCheckpoint = mask(LogIndex.writeLock) | mask(LogIndex.checkpointLock)

    // Both have a bit for each lock.
    private var held: Int32 = 0
    private var heldExclusivelyBySQLite: Int32 = 0

    /// Carries out SQLite's call of `xShmLock`.
    mutating func perform(_ first: Int32, count: Int32, flags: Int32, _ lock: Lock) -> Int32 {
        let locks = Self.mask(first, count: count)
        if held & locks != 0 {
            // A connection's shared locks are not counted, so SQLite's unlocking would drop this one.
            if flags & SQLITE_SHM_SHARED != 0 { return SQLITE_OK }
            // Only the write lock or the checkpoint lock keeps others out meanwhile. Without them SQLite begins a read, and takes another lock.
            guard heldExclusivelyBySQLite & Self.writeAndCheckpoint != 0 else { return SQLITE_BUSY }
            release(locks, lock)
        }
        let code = lock(first, count, flags)
        if flags == SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE, code == SQLITE_OK { heldExclusivelyBySQLite |= locks }
        if flags & SQLITE_SHM_UNLOCK != 0 { heldExclusivelyBySQLite &= ~locks }
        takeMissing(lock)
        return code
    }

    /// SQLite's VFS does not release the locks of a connection that unmaps the index while the process has others.
    mutating func releaseAll(_ lock: Lock) { release(Self.guarded, lock) }

    /// A reader may hold a lock exclusively for a moment. Then the connection's next call tries again.
    private mutating func takeMissing(_ lock: Lock) {
        var missing = Self.guarded & ~held & ~heldExclusivelyBySQLite
        while let number = Self.removeFirst(from: &missing) {
            if lock(number, 1, SQLITE_SHM_LOCK | SQLITE_SHM_SHARED) == SQLITE_OK { held |= Self.mask(number) }
        }
    }

    private mutating func release(_ locks: Int32, _ lock: Lock) {
        var rest = held & locks
        held &= ~locks
        while let number = Self.removeFirst(from: &rest) { _ = lock(number, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED) }
    }

    private static func mask(_ first: Int32, count: Int32 = 1) -> Int32 { (1 << count - 1) << first }

    private static func removeFirst(from locks: inout Int32) -> Int32? {
        guard locks != 0 else { return nil }
        defer { locks &= locks - 1 }
        return Int32(locks.trailingZeroBitCount)
    }
}
