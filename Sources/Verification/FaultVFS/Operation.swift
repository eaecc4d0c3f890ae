/// One call that reaches the disk. The watcher sees it before it runs, and may advance virtual time or inject a fault.
package struct Operation: Hashable, Sendable {
    package enum Action: Hashable, Sendable {
        case open
        case read
        case write
        case truncate
        case sync
        case syncDirectory
        case delete
        case makeDirectory
    }

    /// The call's number. It counts all calls of any kind since the disk was made, from 1.
    package let number: UInt64
    package let action: Action
    package let file: FileKind
    package let path: String
    /// The bytes that are read or written; 0 for other actions.
    package let byteCount: Int
}

/// What can go wrong with one operation.
package enum Fault: Hashable, Sendable {
    /// The call fails and does nothing.
    case error
    /// The call fails with a full disk, whatever the capacity. Calls that need no space fail as with `error`.
    case full
    /// A sync fails, *and its dirty pages count as clean from then on*, as in Linux. Later syncs succeed, and readers see the data. A power
    /// loss drops the data, except for what happened to reach the platter. Other calls fail as with `error`.
    case failedSync
    /// Like `failedSync`, but the error is a full disk. File systems that allocate blocks late, such as NFS, report it at a sync.
    case fullAtSync
    /// The machine stops during the call. A write may be kept, dropped or torn, and a sync may be partial. All calls fail from then on,
    /// until `SimulatedDisk.crash` starts the machine again.
    case powerLoss
    /// A write succeeds, and the file keeps its former bytes. Other calls are not affected.
    case lostWrite
    /// Like `lostWrite`, but the bytes land at another page of the same file.
    case misdirectedWrite
}

/// Why a call on the disk failed.
package enum DiskError: Error, Hashable, Sendable {
    /// The calling process has ended, or its machine has stopped.
    case dead
    case inputOutput
    case full
    /// There is no such file or directory.
    case missing
}
