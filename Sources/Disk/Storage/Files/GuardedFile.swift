import DecreeSQLite
import Glibc
import Synchronization

/// A store's open file. Its use ends when it is closed, or at the first failure.
final class GuardedFile<File: ~Copyable>: Sendable {
    typealias Opening = @Sendable (inout File?) throws(StorageError) -> Void

    /// Nil while closed.
    private let file: Mutex<File?>
    /// Set while the file is closed only until its next use.
    private let opening = Mutex<Opening?>(nil)
    /// Callers of `ifAvailable` take turns, so that none finds the file in use only because of another one.
    private let inlineUse = Mutex(LockRetries())
    private let closing = Atomic(false)
    /// After the first failure nothing is done or answered any more. A sync that succeeds after one that failed proves nothing.
    private let hasFailed = Atomic(false)
    private let failed: @Sendable (StorageError) -> Void

    init(_ file: consuming sending File, failed: @escaping @Sendable (StorageError) -> Void) {
        self.file = Mutex(consume file)
        self.failed = failed
    }

    /// Whether calls that wait for a lock should give up.
    var isClosing: Bool { closing.load(ordering: .relaxed) }

    var isOpen: Bool { file.withLock { $0 != nil } }

    func beginClosing() { closing.store(true, ordering: .relaxed) }

    /// With `openAgain`, only until the next `perform`.
    func close(openAgain: Opening? = nil) {
        opening.withLock { $0 = openAgain }
        file.withLock { $0 = nil }
    }

    /// Like `perform`, but a full disk or a lock does not end the use of the file. The caller gets that error, and may try again.
    func attempt<Value: Sendable>(_ body: (inout File) throws(StorageError) -> Value) -> Result<Value, StorageError>? {
        perform { (file) throws(StorageError) in
            do throws(StorageError) {
                return .success(try body(&file))
            } catch {
                guard error.kind == .full || error.kind == .busy else { throw error }
                return .failure(error)
            }
        }
    }

    /// For inline work. It waits only for other such work, and opens nothing. Nil also when the file is in use, is closed or has failed.
    /// `isCrowded` says that recent callers have used up the retries without a result.
    func ifAvailable<Result: Sendable>(mayRetry: Bool, _ body: (inout File, _ isCrowded: Bool) -> Result?) -> Result? {
        if hasFailed.load(ordering: .relaxed) { return nil }
        // A table that closes may drop a batch from memory that its file lacks.
        return inlineUse.withLock { retries in
            let retriesMax = mayRetry ? retries.grant() : 0
            let isCrowded = mayRetry && retriesMax == 0
            for retry in 0...retriesMax {
                if retry > 0 { sched_yield() }
                if let result = file.withLockIfAvailable({ file -> Result? in file == nil || isClosing ? nil : body(&file!, isCrowded) }) {
                    if result == nil { retries.recordWasted(retry) }
                    return result
                }
            }
            retries.recordWasted(retriesMax)
            return nil
        }
    }

    /// Nil when the file is closed or has failed.
    func perform<Result: Sendable>(_ body: (inout File) throws(StorageError) -> Result) -> Result? {
        if hasFailed.load(ordering: .relaxed) { return nil }
        do throws(StorageError) {
            return try file.withLock { (file) throws(StorageError) -> Result? in
                if file == nil, let open = opening.withLock({ $0.take() }) { try open(&file) }
                if file == nil { return nil }
                return try body(&file!)
            }
        } catch {
            hasFailed.store(true, ordering: .relaxed)
            failed(error)
            return nil
        }
    }
}
