/// The placeholder file `DIR/RESERVE`, which is deleted to free space when the disk is full (ADR 10), and the thresholds of free disk
/// space. Each threshold is a multiple of the file's size:
///
///     below 1/8   a starting node deletes the file, so that it can open its databases
///     below 1     clients' writes are refused
///     from 1.1    clients' writes are accepted again
///     below 1.5   stored snapshots are deleted, and unfinished ones are abandoned
///     below 2     tables write smaller batches, and writes wait if a reader has made a write-ahead log too long
///     from 2.1    the deleted file is created again
struct DiskReserve: Sendable {
    let byteCount: UInt64

    static func path(in directory: String) -> String { directory + "/RESERVE" }

    var freeBytesToOpenDatabases: UInt64 { byteCount / 8 }
    var freeBytesToAcceptWrites: UInt64 { byteCount }
    /// The free disk space at which refused writes are accepted again. It is a tenth above `freeBytesToAcceptWrites`, so that a disk at the
    /// limit does not flap between the two states.
    var freeBytesToResumeWrites: UInt64 { byteCount + byteCount / 10 }
    /// With less free disk space, stored snapshots are deleted and unfinished ones are abandoned. It is 1.5 times
    /// `freeBytesToAcceptWrites`, so that a table can still write one batch before clients' writes are refused.
    var freeBytesToKeepSnapshots: UInt64 { byteCount + byteCount / 2 }
    /// The free disk space below which tables write smaller batches, and writes wait if a reader has made a write-ahead log too long.
    var lowSpaceThresholdBytes: UInt64 { 2 * byteCount }
    /// The free disk space at which a deleted reserve file is created again: the file's size, plus enough to accept writes afterwards.
    var freeBytesToRecreateReserve: UInt64 { byteCount + freeBytesToResumeWrites }

    /// The extra free disk space that a snapshot needs to begin, beyond what it needs to continue. Without this margin, a nearly full disk
    /// would begin and abandon one snapshot after the other.
    var extraFreeBytesToStartSnapshot: UInt64 { byteCount / 2 }
    /// On a full disk, the most disk space that the batches of writes of all the node's tables may take together.
    var batchBudgetBytesOnFullDisk: UInt64 { byteCount / 4 }
    /// The total size that the write-ahead logs of all ledgers and tables may keep between transactions while the disk is full.
    var walBytesKeptOnFullDisk: UInt64 { byteCount / 4 }
    /// The size up to which a write-ahead log may grow even on a full disk, while a reader keeps SQLite from restarting it.
    var walBytesAllowedOnFullDisk: UInt64 { byteCount / 8 }
}
