import DecreeCSQLite
import Glibc

/// Lets SQLite read a database whose pages come from a closure. SQLite then opens none of its files: it takes no locks, trusts no `-shm`,
/// and can't checkpoint. What it writes stays in memory.
package final class VirtualDatabase {
    /// Returns the page with this number, counted from 1.
    package typealias PageSource = (Int) throws(StorageError) -> [UInt8]

    /// The file's `pMethods` points to this struct, so `methods` must come first.
    private struct MethodTable {
        var methods: sqlite3_io_methods
        let database: VirtualDatabase
    }

    private static let pageBytes: Int = WALLayout.pageBytes
    /// The header offsets of the write and read version. A value of 2 would make SQLite look for a `-wal`, which `source` already includes.
    private static let formatVersionOffsets: [Int] = [18, 19]
    private static let uriParameterName: String = "decree_pages"

    private let source: PageSource
    private var byteCount: Int
    private var writtenPages: [Int: [UInt8]] = [:]
    /// The first error that `source` threw. It is kept because SQLite may misreport it as damage, or ignore it.
    private var firstSourceError: StorageError?

    private init(pageCount: Int, _ source: @escaping PageSource) {
        byteCount = pageCount * Self.pageBytes
        self.source = source
    }

    /// Runs `body` on a database with the pages of `source`. `path` only names it in errors. An error from `source` overrides any result.
    package static func withConnection<Value>(
        path: String, pageCount: Int, source: @escaping PageSource, _ body: (borrowing Connection) throws(StorageError) -> Value
    ) throws(StorageError) -> Value {
        let database = VirtualDatabase(pageCount: pageCount, source)
        let query = "\(uriParameterName)=\(Int(bitPattern: Unmanaged.passUnretained(database).toOpaque()))"
        let result = Result { () throws(StorageError) in
            try body(Connection(path: path, access: .readWrite, busyTimeout: 0, vfs: vfsName, query: query))
        }
        if let firstSourceError = database.firstSourceError { throw firstSourceError }
        return try result.get()
    }

    // MARK: The file

    private func page(_ number: Int) throws(StorageError) -> [UInt8] {
        if let written = writtenPages[number] { return written }
        var bytes = try source(number)
        for offset in Self.formatVersionOffsets where number == 1 && bytes[offset] == 2 { bytes[offset] = 1 }
        return bytes
    }

    /// Splits an access of `count` bytes at `offset` by page. `body` gets each page number, and the ranges in that page and in the buffer.
    private func forEachPage(at offset: Int, count: Int, _ body: (Int, Range<Int>, Range<Int>) throws(StorageError) -> Void) -> Int32 {
        var done = 0
        while done < count {
            let (index, start) = (offset + done).quotientAndRemainder(dividingBy: Self.pageBytes)
            let length = min(count - done, Self.pageBytes - start)
            do { try body(index + 1, start..<start + length, done..<done + length) } catch {
                firstSourceError = firstSourceError ?? error
                return SQLITE_IOERR
            }
            done += length
        }
        return SQLITE_OK
    }

    private func read(into bytes: UnsafeMutableRawBufferPointer, at offset: Int) -> Int32 {
        let count = max(0, min(bytes.count, byteCount - offset))
        UnsafeMutableRawBufferPointer(rebasing: bytes[count...]).initializeMemory(as: UInt8.self, repeating: 0)
        let code = forEachPage(at: offset, count: count) { (number, inPage, inBytes) throws(StorageError) in
            try page(number)[inPage].withUnsafeBytes { UnsafeMutableRawBufferPointer(rebasing: bytes[inBytes]).copyMemory(from: $0) }
        }
        return code == SQLITE_OK && count < bytes.count ? SQLiteError.shortReadCode : code
    }

    private func write(_ bytes: UnsafeRawBufferPointer, at offset: Int) -> Int32 {
        byteCount = max(byteCount, offset + bytes.count)
        return forEachPage(at: offset, count: bytes.count) { (number, inPage, inBytes) throws(StorageError) in
            var changed = try page(number)
            changed.replaceSubrange(inPage, with: bytes[inBytes])
            writtenPages[number] = changed
        }
    }

    // MARK: The virtual file system

    private static var baseVFS: UnsafeMutablePointer<sqlite3_vfs>? { sqlite3_vfs_find("unix") }

    /// Registers the VFS on first use, and gives its name. If the registration fails, SQLite refuses to open with that name.
    private static let vfsName: String = {
        let name = "private-pages"
        _ = SQLiteLibrary.initializeOnce
        guard let baseVFS else { return name }
        let methodTable: UnsafeMutablePointer<sqlite3_vfs> = .allocate(capacity: 1)
        methodTable.initialize(to: baseVFS.pointee)
        methodTable.pointee.zName = UnsafePointer(strdup(name))
        methodTable.pointee.xOpen = { VirtualDatabase.open($1, $2, flags: $3, outFlags: $4) }
        methodTable.pointee.xDelete = { _, _, _ in SQLITE_OK }
        methodTable.pointee.xAccess = { _, _, _, exists in
            exists?.pointee = 0
            return SQLITE_OK
        }
        methodTable.pointee.xFullPathname = { _, path, capacity, full in
            guard let path, let full, strlen(path) < capacity else { return SQLITE_CANTOPEN }
            strcpy(full, path)
            return SQLITE_OK
        }
        sqlite3_vfs_register(methodTable, 0)
        return name
    }()

    private static func open(
        _ path: UnsafePointer<CChar>?, _ file: UnsafeMutablePointer<sqlite3_file>?, flags: Int32, outFlags: UnsafeMutablePointer<Int32>?
    ) -> Int32 {
        guard let baseVFS, let file else { return SQLITE_CANTOPEN }
        // Open any other file, such as a journal, as an unnamed temporary file.
        guard flags & SQLITE_OPEN_MAIN_DB != 0 else {
            let temporary = SQLITE_OPEN_READWRITE | SQLITE_OPEN_CREATE | SQLITE_OPEN_DELETEONCLOSE | SQLITE_OPEN_TEMP_JOURNAL
            return baseVFS.pointee.xOpen(baseVFS, nil, file, temporary | SQLITE_OPEN_EXCLUSIVE, outFlags)
        }
        guard let address = UnsafeRawPointer(bitPattern: Int(sqlite3_uri_int64(path, uriParameterName, 0))) else { return SQLITE_CANTOPEN }
        let methodTable: UnsafeMutablePointer<MethodTable> = .allocate(capacity: 1)
        methodTable.initialize(to: MethodTable(methods: methods, database: Unmanaged.fromOpaque(address).takeUnretainedValue()))
        file.pointee.pMethods = UnsafeRawPointer(methodTable).assumingMemoryBound(to: sqlite3_io_methods.self)
        outFlags?.pointee = flags
        return SQLITE_OK
    }

    private static func methodTable(of file: UnsafeMutablePointer<sqlite3_file>?) -> UnsafeMutablePointer<MethodTable> {
        guard let methods = file?.pointee.pMethods else { preconditionFailure("SQLite calls the methods of open files only") }
        return UnsafeMutableRawPointer(mutating: methods).assumingMemoryBound(to: MethodTable.self)
    }

    private static func of(_ file: UnsafeMutablePointer<sqlite3_file>?) -> VirtualDatabase { methodTable(of: file).pointee.database }

    private static var methods: sqlite3_io_methods {
        var methods = sqlite3_io_methods()
        methods.iVersion = 1
        methods.xRead = { VirtualDatabase.of($0).read(into: UnsafeMutableRawBufferPointer(start: $1, count: Int($2)), at: Int($3)) }
        methods.xWrite = { VirtualDatabase.of($0).write(UnsafeRawBufferPointer(start: $1, count: Int($2)), at: Int($3)) }
        methods.xTruncate = { file, size in
            VirtualDatabase.of(file).byteCount = Int(size)
            return SQLITE_OK
        }
        methods.xFileSize = { file, size in
            size?.pointee = Int64(VirtualDatabase.of(file).byteCount)
            return SQLITE_OK
        }
        methods.xCheckReservedLock = { _, isReserved in
            isReserved?.pointee = 0
            return SQLITE_OK
        }
        methods.xClose = { file in
            VirtualDatabase.methodTable(of: file).deinitialize(count: 1).deallocate()
            return SQLITE_OK
        }
        methods.xSync = { _, _ in SQLITE_OK }
        methods.xLock = { _, _ in SQLITE_OK }
        methods.xUnlock = { _, _ in SQLITE_OK }
        methods.xFileControl = { _, _, _ in SQLITE_NOTFOUND }
        methods.xSectorSize = { _ in 512 }
        methods.xDeviceCharacteristics = { _ in SQLITE_IOCAP_POWERSAFE_OVERWRITE }
        return methods
    }
}
