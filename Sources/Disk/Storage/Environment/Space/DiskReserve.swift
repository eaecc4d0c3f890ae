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

    /// `directory` is the node's.
    static func path(in directory: String) -> String { directory + "/RESERVE" }

    var freeBytesToOpen: UInt64 { byteCount / 8 }
    var freeBytesToWrite: UInt64 { byteCount }
    /// The margin keeps a disk at the limit from accepting and refusing writes in turn.
    var freeBytesToResumeWrites: UInt64 { byteCount + byteCount / 10 }
    /// The half on top leaves space for one batch of a table before writes are refused.
    var freeBytesToKeepSnapshots: UInt64 { byteCount + byteCount / 2 }
    /// With less free space, the disk counts as tight.
    var ampleFreeBytes: UInt64 { 2 * byteCount }
    /// Writes can resume with what the new file leaves.
    var freeBytesToRecreate: UInt64 { byteCount + freeBytesToResumeWrites }

    /// What a snapshot needs to begin, beyond what it needs to continue. Otherwise a disk at the limit would begin and abandon one copy after
    /// the other.
    var snapshotMarginBytes: UInt64 { byteCount / 2 }
    /// What the batches of all tables may take together on a full disk.
    var batchBytesOnFullDisk: UInt64 { byteCount / 4 }
    /// How long a reader may make a write-ahead log, however little is free.
    var walBytesAlwaysAllowed: UInt64 { byteCount / 8 }
}
