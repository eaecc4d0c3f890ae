import DecreeSQLite
import Glibc
import Synchronization

/// Guards an open database file with a mutex, and refuses all further operations once the file is closed or one of them has failed.
final class GuardedFile<File: ~Copyable>: Sendable {
    typealias ReopenFunction = @Sendable (inout File?) throws(StorageError) -> Void

    /// The open file, or nil while it is closed.
    private let file: Mutex<File?>
    /// The function that opens the file again at its next use. It is nil unless the file was closed temporarily.
    private let reopenFunction = Mutex<ReopenFunction?>(nil)
    /// Limits how often a read on an event loop retries when `file` is locked. Such reads hold this mutex throughout, so they wait for each
    /// other here, and `file` is locked for them only if the store's own thread holds it.
    private let lockRetryBudget = Mutex(LockRetryBudget())
    private let hasBegunClosing = Atomic(false)
    /// Set by the first failed operation, after which no other one runs. To go on would be unsafe: a sync that succeeds after a failed one
    /// does not prove that the data is durable.
    private let hasFailed = Atomic(false)
    private let onFailure: @Sendable (StorageError) -> Void

    init(_ file: consuming sending File, onFailure: @escaping @Sendable (StorageError) -> Void) {
        self.file = Mutex(consume file)
        self.onFailure = onFailure
    }

    /// Whether `beginClosing` was called. Blocked writes then stop retrying, and `performIfLockIsFree` returns nil.
    var isClosing: Bool { hasBegunClosing.load(ordering: .relaxed) }

    var isOpen: Bool { file.withLock { $0 != nil } }

    func beginClosing() { hasBegunClosing.store(true, ordering: .relaxed) }

    /// Closes the file. If `openAgain` is given, the next `perform` reopens the file with it.
    func close(reopenLaterWith openAgain: ReopenFunction? = nil) {
        reopenFunction.withLock { $0 = openAgain }
        file.withLock { $0 = nil }
    }

    /// Like `perform`, but a full disk or another program's lock is not fatal. The caller gets that error as a result, and can try again.
    func performCatchingFullOrBusy<Value: Sendable>(_ body: (inout File) throws(StorageError) -> Value) -> Result<Value, StorageError>? {
        perform { (file) throws(StorageError) in
            do throws(StorageError) {
                return .success(try body(&file))
            } catch {
                guard error.kind == .full || error.kind == .busy else { throw error }
                return .failure(error)
            }
        }
    }

    /// Runs `body` on the caller's thread if the file's mutex is free. It is for event loops, which must not block: it waits only for other
    /// callers of this function, and never reopens the file. Returns the result of `body`, or nil if the file is in use, is closed or has
    /// failed. `isCrowded` tells `body` that the mutex is so contended that retries are suspended.
    func performIfLockIsFree<Result: Sendable>(mayRetry: Bool, _ body: (inout File, _ isCrowded: Bool) -> Result?) -> Result? {
        if hasFailed.load(ordering: .relaxed) { return nil }
        // Treat a file that is being closed as unavailable. Its table may already have dropped unwritten changes, which a read would miss.
        return lockRetryBudget.withLock { retries in
            let retriesMax = mayRetry ? retries.grantRetriesForRead() : 0
            let isCrowded = mayRetry && retriesMax == 0
            for retry in 0...retriesMax {
                if retry > 0 { sched_yield() }
                if let result = file.withLockIfAvailable({ file -> Result? in file == nil || isClosing ? nil : body(&file!, isCrowded) }) {
                    if result == nil { retries.chargeFailedRetries(retry) }
                    return result
                }
            }
            retries.chargeFailedRetries(retriesMax)
            return nil
        }
    }

    /// Runs `body` under the file's lock and returns its result, or nil if the file is closed or has failed. An error from `body` goes to
    /// `onFailure` and ends all use of the file.
    func perform<Result: Sendable>(_ body: (inout File) throws(StorageError) -> Result) -> Result? {
        if hasFailed.load(ordering: .relaxed) { return nil }
        do throws(StorageError) {
            return try file.withLock { (file) throws(StorageError) -> Result? in
                if file == nil, let open = reopenFunction.withLock({ $0.take() }) { try open(&file) }
                if file == nil { return nil }
                return try body(&file!)
            }
        } catch {
            hasFailed.store(true, ordering: .relaxed)
            onFailure(error)
            return nil
        }
    }
}
