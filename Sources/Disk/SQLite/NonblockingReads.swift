import DecreeCSQLite
import Glibc
import Synchronization

/// Keeps a thread's reads of databases from waiting for the disk. A read that would wait fails as `SQLITE_BUSY`, and asks the kernel
/// to fetch its page meanwhile (docs/internals/table.md, "Reading the file").
///
/// It hooks SQLite's own `pread`, since closing a second descriptor would drop SQLite's locks. Other threads read as usual.
package final class NonblockingReads {
    package enum Refusal: Hashable, Sendable {
        /// The page at this offset is being fetched from the disk.
        case pending(offset: Int64)
        /// Only a blocking read will succeed, or report the error.
        case needsWait
    }

    private typealias Read = @convention(c) (Int32, UnsafeMutableRawPointer?, Int, Int) -> Int

    /// The first refusal since `begin`.
    private var refusal: Refusal?
    private var pagesLeft = 0
    /// Whether a missing page also prefetches its neighbours.
    package var readsAround = true
    private var lastWindow: Int?

    /// The prefetch size. A disk reads this much in hardly more time than one page.
    private static let windowBytes = 64 << 10
    /// How many more bytes this process may prefetch. Once prefetches would have filled memory, the files evidently don't fit, and
    /// prefetching would only evict other pages.
    private static let readAroundBudget = Atomic(0)

    private static let key: pthread_key_t = {
        var key = pthread_key_t()
        precondition(pthread_key_create(&key, nil) == 0, "a process has a key left for data of threads")
        return key
    }()

    /// SQLite's name for the system call, and the original function. Nil if this SQLite reads in another way.
    private static let original: (name: String, read: Read)? = {
        guard let unix = sqlite3_vfs_find("unix"), unix.pointee.iVersion >= 3, let find = unix.pointee.xGetSystemCall else { return nil }
        return ["pread", "pread64"].lazy.compactMap { name in find(unix, name).map { (name, unsafeBitCast($0, to: Read.self)) } }.first
    }()

    package static let isAvailable: Bool = {
        _ = SQLiteLibrary.initializeOnce
        guard let unix = sqlite3_vfs_find("unix"), let original else { return false }
        let hook: Read = { NonblockingReads.read($0, into: $1, count: $2, at: $3) }
        return unix.pointee.xSetSystemCall(unix, original.name, unsafeBitCast(hook, to: sqlite3_syscall_ptr.self)) == SQLITE_OK
    }()

    /// This thread's active instance, or nil while the thread may block.
    package static var current: NonblockingReads? { pthread_getspecific(key).map { Unmanaged.fromOpaque($0).takeUnretainedValue() } }

    package static func allowReadAround(byteCount: Int) { readAroundBudget.store(byteCount, ordering: .relaxed) }

    package init() {}

    /// Makes this thread's reads nonblocking until `end`, and allows at most `pageCount` of them.
    package func begin(pageCount: Int) {
        pagesLeft = pageCount
        pthread_setspecific(Self.key, Unmanaged.passUnretained(self).toOpaque())
    }

    package func end() -> Refusal? {
        pthread_setspecific(Self.key, nil)
        return refusal.take()
    }

    package func refuse(_ reason: Refusal) { refusal = refusal ?? reason }

    /// Runs a rare read that must succeed, and lets it block even if this thread's reads are nonblocking.
    static func waiting<Result>(_ read: () -> Result) -> Result {
        let own = pthread_getspecific(key)
        pthread_setspecific(key, nil)
        defer { pthread_setspecific(key, own) }
        return read()
    }

    /// Runs a VFS read, and reports any failure as `SQLITE_BUSY`, since an I/O error would end the reader's transaction.
    func perform(_ read: () -> Int32) -> Int32 {
        pagesLeft -= 1
        if pagesLeft >= 0, read() == SQLITE_OK { return SQLITE_OK }
        refuse(.needsWait)
        return SQLITE_BUSY
    }

    private static func read(_ descriptor: Int32, into bytes: UnsafeMutableRawPointer?, count: Int, at offset: Int) -> Int {
        guard let current else { return original?.read(descriptor, bytes, count, offset) ?? -1 }
        // After a short read, SQLite asks for the rest. tmpfs rejects the no-wait flag, with an error other than `EAGAIN`.
        let result = decree_read_without_waiting(descriptor, bytes, count, offset)
        // Linux 5.9 and 5.10 may return 0 although the file has the bytes. SQLite would treat that as the end of the file, and fill in
        // zeros.
        if result == 0 {
            errno = EAGAIN
            return -1
        }
        if result < 0, errno == EAGAIN {
            current.refuse(.pending(offset: Int64(offset)))
            current.readAround(offset, in: descriptor)
            // Some kernels, such as Linux 6.1, fetch nothing for a read that they refuse.
            posix_fadvise(descriptor, offset, count, POSIX_FADV_WILLNEED)
        }
        return result
    }

    private func readAround(_ offset: Int, in descriptor: Int32) {
        let window = offset / Self.windowBytes
        guard readsAround, exchange(&lastWindow, with: window) != window, Self.readAroundBudget.load(ordering: .relaxed) > 0 else { return }
        Self.readAroundBudget.subtract(Self.windowBytes, ordering: .relaxed)
        posix_fadvise(descriptor, window * Self.windowBytes, Self.windowBytes, POSIX_FADV_WILLNEED)
    }
}
