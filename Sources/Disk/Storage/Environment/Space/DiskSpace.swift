/// Watches the free space on the disk that holds a replica's files, and keeps a reserve there in the file `DIR/RESERVE`. When SQLite finds the disk
/// full, the file is deleted: deletes and compaction free space, but need a little first (ADR 10).
///
/// All replicas of a node share the file. The disk counts as full when less than the reserve is free. It stops being full once the file exists, and 1.1
/// times the reserve is free beside it.
struct DiskSpace {
    private let directory: String
    private let reservePath: String
    private let reserveBytes: UInt64
    private let fileSystem: any StorageFileSystem
    let snapshots: SnapshotSpace
    private(set) var hasRoom = true

    /// `directory` is the node's.
    init(directory: String, _ medium: StorageMedium) {
        self.directory = directory
        reservePath = Self.reservePath(in: directory)
        reserveBytes = medium.limits.reserveBytes
        fileSystem = medium.fileSystem
        snapshots = SnapshotSpace(directory: directory, medium)
    }

    static func reservePath(in directory: String) -> String { directory + "/RESERVE" }

    var isShort: Bool { fileSystem.freeBytes(in: directory).map { $0 < reserveBytes } ?? false }

    /// Opening files takes a little space. On a full disk, deleting the reserve provides it.
    func freeSpaceToOpen() {
        guard let free = fileSystem.freeBytes(in: directory), free < reserveBytes / 8 else { return }
        _ = fileSystem.releaseSpace(reservePath)
    }

    /// Returns the free bytes for `check`, or nil if they are unknown. Snapshots give way before they cost a write, and deleting them may take a while.
    func measure() -> UInt64? {
        guard let free = fileSystem.freeBytes(in: directory) else { return nil }
        return hasRoom && free >= reserveBytes ? free : snapshots.yieldToWrites() ?? free
    }

    /// Call it periodically. Returns whether there is free space if that has changed, else nil.
    mutating func check(free: UInt64?) -> Bool? {
        guard let free else { return nil }
        var isKept = fileSystem.fileNumber(of: reservePath) != nil
        var left = free
        if !isKept, free >= reserveBytes * 2 + reserveBytes / 10, fileSystem.reserveSpace(reservePath, byteCount: reserveBytes) {
            isKept = true
            left -= reserveBytes
        }
        if hasRoom, left < reserveBytes { return change(to: false) }
        if !hasRoom, isKept, left >= reserveBytes + reserveBytes / 10 { return change(to: true) }
        return nil
    }

    /// Call it when SQLite has found the disk full. Returns false if it was not full before, else nil.
    mutating func noteDiskFull() -> Bool? {
        _ = fileSystem.releaseSpace(reservePath)
        return hasRoom ? change(to: false) : nil
    }

    private mutating func change(to hasRoom: Bool) -> Bool {
        self.hasRoom = hasRoom
        return hasRoom
    }
}
