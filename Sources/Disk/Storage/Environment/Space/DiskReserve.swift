/// The file `DIR/RESERVE`, which holds disk space back for the moment when the disk is full (ADR 10). Each threshold of free space is a
/// multiple of its size. From the lowest threshold to the highest:
///
///     1/8   a start deletes the file, to open the databases
///     1     writes are refused
///     1.1   writes are accepted again
///     1.5   snapshots are deleted or abandoned
///     2     batches get smaller, and a reader may no longer make a write-ahead log grow
///     2.1   the file is made again
struct DiskReserve: Sendable {
    let byteCount: UInt64

    /// Returns the path of the reserve file in a node's directory.
    static func path(in directory: String) -> String { directory + "/RESERVE" }

    var freeBytesToOpen: UInt64 { byteCount / 8 }
    var freeBytesToWrite: UInt64 { byteCount }
    /// The free space at which refused writes are accepted again. It is a tenth above `freeBytesToWrite`, so that a disk at the limit does
    /// not flap between the two states.
    var freeBytesToResumeWrites: UInt64 { byteCount + byteCount / 10 }
    /// With less free space, snapshots are deleted or abandoned. It is half a reserve above `freeBytesToWrite`, which leaves space for one
    /// batch of a table before writes are refused.
    var freeBytesToKeepSnapshots: UInt64 { byteCount + byteCount / 2 }
    /// With less free space than this, batches get smaller, and a reader may no longer make a write-ahead log grow.
    var ampleFreeBytes: UInt64 { 2 * byteCount }
    /// The free space at which the reserve file is created again: its size, plus enough for writes to resume afterwards.
    var freeBytesToRecreate: UInt64 { byteCount + freeBytesToResumeWrites }

    /// The extra free space that a snapshot needs to begin, beyond what it needs to continue. Without it, a disk at the limit would begin
    /// and abandon one copy after the other.
    var snapshotMarginBytes: UInt64 { byteCount / 2 }
    /// The most bytes that the batches of all tables may take together on a full disk.
    var batchBytesOnFullDisk: UInt64 { byteCount / 4 }
    /// The size up to which a reader may make a write-ahead log grow, however little space is free.
    var walBytesAlwaysAllowed: UInt64 { byteCount / 8 }
}
