import DecreeCSQLite
import Glibc

/// Registers variants of SQLite's `unix` VFS that wrap each file in a `FileLayer`. Each property is the name of one variant, for opening
/// connections, or nil if this SQLite has no `unix` VFS.
package enum LayeredVFS {
    package static let plain: String? = register("decree") { LayeredVFS.open($1, $2, $3, $4, pacing: nil) }
    package static let paced: String? = register("decree-paced") { LayeredVFS.open($1, $2, $3, $4, pacing: FileLayer.WritePacing()) }

    private typealias OpenFunction =
        @convention(c) (
            UnsafeMutablePointer<sqlite3_vfs>?, UnsafePointer<CChar>?, UnsafeMutablePointer<sqlite3_file>?, Int32,
            UnsafeMutablePointer<Int32>?
        ) -> Int32

    /// The underlying VFS, which lives as long as the process.
    private static var baseVFS: UnsafeMutablePointer<sqlite3_vfs>? { sqlite3_vfs_find("unix") }

    private static func register(_ name: String, open: OpenFunction) -> String? {
        _ = SQLiteLibrary.initializeOnce
        guard let baseVFS else { return nil }
        let table: UnsafeMutablePointer<sqlite3_vfs> = .allocate(capacity: 1)
        table.initialize(to: baseVFS.pointee)
        table.pointee.zName = UnsafePointer(strdup(name))
        table.pointee.xOpen = open
        return sqlite3_vfs_register(table, 0) == SQLITE_OK ? name : nil
    }

    private static func open(
        _ path: UnsafePointer<CChar>?, _ file: UnsafeMutablePointer<sqlite3_file>?, _ flags: Int32,
        _ outFlags: UnsafeMutablePointer<Int32>?, pacing: FileLayer.WritePacing?
    ) -> Int32 {
        guard let baseVFS, let file else { return SQLITE_CANTOPEN }
        if flags & SQLITE_OPEN_MAIN_DB != 0, flags & SQLITE_OPEN_CREATE != 0, let path { createIfMissing(path) }
        let code = baseVFS.pointee.xOpen(baseVFS, path, file, flags, outFlags)
        guard code == SQLITE_OK else { return code }
        if flags & SQLITE_OPEN_WAL != 0, let path, FileLayer.isWritable(sqlite3_database_file_object(path)), !syncDirectory(of: path) {
            _ = file.pointee.pMethods.pointee.xClose(file)
            file.pointee.pMethods = nil
            return SQLiteError.directorySyncFailedCode
        }
        FileLayer.add(to: file, path: path, flags: flags, pacing: pacing)
        return code
    }

    /// Creates the file with mode 0640. SQLite would make it readable by everyone, and the `-wal` and `-shm` inherit its mode. An existing
    /// file is not opened, since closing it would drop SQLite's locks. If this fails, SQLite's own attempt reports the cause.
    private static func createIfMissing(_ path: UnsafePointer<CChar>) {
        let descriptor = Glibc.open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0o640)
        if descriptor >= 0 { close(descriptor) }
    }

    /// Makes the names of a database and its `-wal` durable before their first commit. SQLite does that too, unless it was built with
    /// `SQLITE_DISABLE_DIRSYNC`, as in Fedora. Like SQLite, this skips a directory that it can't open.
    private static func syncDirectory(of path: UnsafePointer<CChar>) -> Bool {
        let name = String(cString: path)
        let descriptor = Glibc.open(name.lastIndex(of: "/").map { String(name[...$0]) } ?? ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { return true }
        defer { close(descriptor) }
        return fsync(descriptor) == 0 || errno == EINVAL
    }
}
