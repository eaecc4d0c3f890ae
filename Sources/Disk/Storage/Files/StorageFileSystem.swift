package import DecreeSQLite

/// The file operations that a replica needs besides SQLite's: directories, free space, and the bytes of snapshots and write-ahead logs.
/// They are behind a protocol so that the simulator can replace the disk and inject faults. No operation is durable unless its comment says
/// so.
package protocol StorageFileSystem: Sendable {
    /// Makes a directory if there is none. Its name is durable on return.
    func makeDirectory(_ path: String) throws(StorageError)
    /// Returns the names of all entries in a directory, unsorted.
    func names(in directory: String) throws(StorageError) -> [String]
    /// Writes a file's bytes back unchanged. That marks its pages as dirty, so that the next `sync` writes them even if an earlier sync has
    /// failed. Returns false if there is no such file.
    func rewriteInPlaceIfExists(_ path: String) throws(StorageError) -> Bool
    /// Returns the device and inode of the file at `path`, without opening it. Nil if there is no such file.
    func fileIdentity(of path: String) -> FileIdentity?
    /// How many bytes may still be written to the file system that holds a directory. Nil if that is unknown.
    func freeBytes(in directory: String) -> UInt64?
    /// How many more files may be created in the file system that holds a directory. Nil if that is unknown, or has no limit.
    func freeInodes(in directory: String) -> UInt64?
    /// Makes a file that only reserves disk space. If that fails, it leaves no file.
    func preallocateFile(_ path: String, byteCount: UInt64) throws(StorageError)
    /// Prepares the `-shm` of a database that this process does not have open, so that writes to it need no free space.
    func prepareWALIndex(of database: String)
    /// Deletes a file to free its disk space. Returns false if there is no such file.
    func tryDeleteFile(_ path: String) -> Bool
    /// Other processes that hold locks of the database at `path`, as far as the system reports them.
    func lockHolders(of path: String) -> [LockHolder]

    // The operations below are only for files on which SQLite holds no locks: snapshots, unfinished snapshots and write-ahead logs. They
    // open and close the file, and closing any descriptor drops all of the process's POSIX locks on it.

    /// The size in bytes. Nil if there is no such file.
    func byteCount(of path: String) throws(StorageError) -> UInt64?
    /// Reads up to `count` bytes from `offset` on; fewer at the end of the file.
    func read(_ path: String, at offset: UInt64, count: Int) throws(StorageError) -> [UInt8]
    /// Reads exactly `count` bytes. An unreadable sector reads as zeros, and so does anything beyond the end of the file.
    func readPastBadSectors(_ path: String, at offset: Int, count: Int) throws(StorageError) -> [UInt8]
    /// Writes `bytes` at `offset`, and creates the file if there is none. They are durable after `sync` of the file and `syncDirectory` of
    /// its directory.
    func write(_ bytes: [UInt8], to path: String, at offset: UInt64) throws(StorageError)
    /// Truncates a file to zero bytes, and keeps its inode. The change is durable on return. A missing file is not an error.
    func empty(_ path: String) throws(StorageError)
    func sync(_ path: String) throws(StorageError)
    /// Starts writing back the last few MiB before `end` in a growing file, and waits until the few MiB before those are written. This
    /// makes nothing durable, but keeps the next `sync` short. One long sync would delay the syncs of all ledgers.
    func startWriteback(_ path: String, upTo end: UInt64) throws(StorageError)
    /// Renames `path` to `other`, and replaces any file there. The new name is durable after `syncDirectory` of the directory of `other`.
    func rename(_ path: String, to other: String) throws(StorageError)
    /// Makes `path` a symbolic link to the database `target`, and likewise for its `-wal`. The links are not durable. If a non-empty
    /// regular file is at `path`, it is kept under another name.
    func symlinkDatabase(_ path: String, to target: String) throws(StorageError)
    /// Creates `link`, which must not exist, as a hard link to `path`. The link is not durable. Does nothing if hard links are unsupported.
    func tryHardLink(_ path: String, as link: String)
    func makeSmallFile(_ path: String) -> any SmallFile
    /// Deletes a file. A missing file is not an error.
    func delete(_ path: String) throws(StorageError)
    func syncDirectory(_ path: String) throws(StorageError)
}

/// A file's device and inode. They tell it from another file that gets the same name later.
package struct FileIdentity: Hashable, Sendable {
    package let device: UInt64
    package let inode: UInt64

    package init(device: UInt64, inode: UInt64) {
        self.device = device
        self.inode = inode
    }
}
