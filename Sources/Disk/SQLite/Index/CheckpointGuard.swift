import DecreeCSQLite

/// Prevents all other connections from checkpointing or restarting a write-ahead log (WAL). They would trust a damaged WAL index (`-shm`),
/// and lose commits (docs/internals/files.md, rule 1).
///
/// SQLite has five read locks. A checkpoint needs the first exclusively, and a restart needs all the others. So this guard holds the first
/// and the last in shared mode, and releases them only for its own connection. Readers can use the other three, and a rebuild of the index
/// skips busy locks.
struct CheckpointGuard {
    /// Calls `xShmLock` of the underlying file.
    typealias LockFunction = (_ first: Int32, _ count: Int32, _ flags: Int32) -> Int32

    private static let guardedLocksMask = lockMask(WALIndex.firstReadLock) | lockMask(SQLITE_SHM_NLOCK - 1)
    private static let writeAndCheckpointLocks = lockMask(WALIndex.writeLock) | lockMask(WALIndex.checkpointLock)

    // Bit masks, with one bit for each lock.
    private var heldLocksMask: Int32 = 0
    private var heldExclusivelyBySQLite: Int32 = 0

    /// Handles SQLite's call of `xShmLock`, which takes or releases `count` locks of the WAL index, starting at lock `first`.
    mutating func perform(_ first: Int32, count: Int32, flags: Int32, _ lock: LockFunction) -> Int32 {
        let locks = Self.lockMask(first, count: count)
        if heldLocksMask & locks != 0 {
            // Don't forward a call for a shared lock that the guard holds. Such locks are not counted, so SQLite's unlock would drop it.
            if flags & SQLITE_SHM_SHARED != 0 { return SQLITE_OK }
            // Give up the guard's lock only while this connection holds the write or checkpoint lock, which keeps others out. Otherwise
            // SQLite is only beginning a read, and will try another read lock.
            guard heldExclusivelyBySQLite & Self.writeAndCheckpointLocks != 0 else { return SQLITE_BUSY }
            release(locks, lock)
        }
        let code = lock(first, count, flags)
        if flags == SQLITE_SHM_LOCK | SQLITE_SHM_EXCLUSIVE, code == SQLITE_OK { heldExclusivelyBySQLite |= locks }
        if flags & SQLITE_SHM_UNLOCK != 0 { heldExclusivelyBySQLite &= ~locks }
        acquireMissingLocks(lock)
        return code
    }

    /// Releases the guard's locks. SQLite's VFS would keep them when a connection unmaps the index while the process has other connections.
    mutating func releaseAll(_ lock: LockFunction) { release(Self.guardedLocksMask, lock) }

    /// Takes the guarded locks that are not held. If a reader briefly holds one exclusively, the connection's next call tries again.
    private mutating func acquireMissingLocks(_ lock: LockFunction) {
        var missing = Self.guardedLocksMask & ~heldLocksMask & ~heldExclusivelyBySQLite
        while let number = Self.popLowestLock(from: &missing) {
            if lock(number, 1, SQLITE_SHM_LOCK | SQLITE_SHM_SHARED) == SQLITE_OK { heldLocksMask |= Self.lockMask(number) }
        }
    }

    private mutating func release(_ locks: Int32, _ lock: LockFunction) {
        var rest = heldLocksMask & locks
        heldLocksMask &= ~locks
        while let number = Self.popLowestLock(from: &rest) { _ = lock(number, 1, SQLITE_SHM_UNLOCK | SQLITE_SHM_SHARED) }
    }

    private static func lockMask(_ first: Int32, count: Int32 = 1) -> Int32 { (1 << count - 1) << first }

    private static func popLowestLock(from locks: inout Int32) -> Int32? {
        guard locks != 0 else { return nil }
        defer { locks &= locks - 1 }
        return Int32(locks.trailingZeroBitCount)
    }
}
