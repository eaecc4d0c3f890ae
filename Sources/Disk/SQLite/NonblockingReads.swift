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
        /// The read has to be repeated in blocking mode, to get either the data or the real error.
        case needsBlockingRead
    }

    private typealias ReadFunction = @convention(c) (Int32, UnsafeMutableRawPointer?, Int, Int) -> Int

    /// Why the first read since `begin` was refused, or nil if none was.
    private var refusal: Refusal?
    private var remainingPageBudget = 0
    /// Whether the neighbouring pages are prefetched too when a read finds that its page is not in the kernel's cache.
    package var prefetchesNeighbours = true
    private var lastPrefetchWindow: Int?

    /// The prefetch size. A disk reads this much in hardly more time than one page.
    private static let prefetchWindowBytes = 64 << 10
    /// How many more bytes this process may prefetch. Once it has prefetched as much as fits into memory, the files evidently don't fit,
    /// and more prefetching would only evict other pages.
    private static let prefetchBudgetBytes = Atomic(0)

    private static let threadLocalKey: pthread_key_t = {
        var threadLocalKey = pthread_key_t()
        precondition(pthread_key_create(&threadLocalKey, nil) == 0, "a process has a key left for data of threads")
        return threadLocalKey
    }()

    /// The name under which SQLite's VFS knows `pread`, and the function that the hook replaces. Nil if this SQLite reads in another way.
    private static let originalSystemCall: (name: String, read: ReadFunction)? = {
        guard let unix = sqlite3_vfs_find("unix"), unix.pointee.iVersion >= 3, let find = unix.pointee.xGetSystemCall else { return nil }
        return ["pread", "pread64"].lazy.compactMap { name in find(unix, name).map { (name, unsafeBitCast($0, to: ReadFunction.self)) } }
            .first
    }()

    package static let isAvailable: Bool = {
        _ = SQLiteLibrary.initializeOnce
        guard let unix = sqlite3_vfs_find("unix"), let originalSystemCall else { return false }
        let hook: ReadFunction = { NonblockingReads.read($0, into: $1, count: $2, at: $3) }
        return unix.pointee.xSetSystemCall(unix, originalSystemCall.name, unsafeBitCast(hook, to: sqlite3_syscall_ptr.self)) == SQLITE_OK
    }()

    /// This thread's active instance, or nil while the thread may block.
    package static var current: NonblockingReads? {
        pthread_getspecific(threadLocalKey).map { Unmanaged.fromOpaque($0).takeUnretainedValue() }
    }

    package static func setPrefetchBudget(byteCount: Int) { prefetchBudgetBytes.store(byteCount, ordering: .relaxed) }

    package init() {}

    /// Makes this thread's reads nonblocking until `end`, and allows at most `pageCount` of them.
    package func begin(pageCount: Int) {
        remainingPageBudget = pageCount
        pthread_setspecific(Self.threadLocalKey, Unmanaged.passUnretained(self).toOpaque())
    }

    package func end() -> Refusal? {
        pthread_setspecific(Self.threadLocalKey, nil)
        return refusal.take()
    }

    package func refuse(_ reason: Refusal) { refusal = refusal ?? reason }

    /// Runs a rare read that must succeed, and lets it block even if this thread's reads are nonblocking.
    static func withBlockingAllowed<Result>(_ read: () -> Result) -> Result {
        let own = pthread_getspecific(threadLocalKey)
        pthread_setspecific(threadLocalKey, nil)
        defer { pthread_setspecific(threadLocalKey, own) }
        return read()
    }

    /// Runs a VFS read, and reports any failure as `SQLITE_BUSY`, since an I/O error would end the reader's transaction.
    func perform(_ read: () -> Int32) -> Int32 {
        remainingPageBudget -= 1
        if remainingPageBudget >= 0, read() == SQLITE_OK { return SQLITE_OK }
        refuse(.needsBlockingRead)
        return SQLITE_BUSY
    }

    private static func read(_ descriptor: Int32, into bytes: UnsafeMutableRawPointer?, count: Int, at offset: Int) -> Int {
        guard let current else { return originalSystemCall?.read(descriptor, bytes, count, offset) ?? -1 }
        // SQLite itself continues a short read. On tmpfs the no-wait flag fails, with an error other than `EAGAIN`.
        let result = decree_read_without_waiting(descriptor, bytes, count, offset)
        // Linux 5.9 and 5.10 may return 0 although the file has the bytes. SQLite would treat that as the end of the file, and fill in
        // zeros.
        if result == 0 {
            errno = EAGAIN
            return -1
        }
        if result < 0, errno == EAGAIN {
            current.refuse(.pending(offset: Int64(offset)))
            current.prefetchNeighbours(offset, in: descriptor)
            // Request the page explicitly. Some kernels, such as Linux 6.1, don't start fetching it when they refuse a no-wait read.
            posix_fadvise(descriptor, offset, count, POSIX_FADV_WILLNEED)
        }
        return result
    }

    private func prefetchNeighbours(_ offset: Int, in descriptor: Int32) {
        let window = offset / Self.prefetchWindowBytes
        guard prefetchesNeighbours, exchange(&lastPrefetchWindow, with: window) != window,
            Self.prefetchBudgetBytes.load(ordering: .relaxed) > 0
        else { return }
        Self.prefetchBudgetBytes.subtract(Self.prefetchWindowBytes, ordering: .relaxed)
        posix_fadvise(descriptor, window * Self.prefetchWindowBytes, Self.prefetchWindowBytes, POSIX_FADV_WILLNEED)
    }
}
