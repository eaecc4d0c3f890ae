import Foundation
import Synchronization

/// Long-running work on a backup's own files, such as checking a table. The backup keeps querying the nodes meanwhile.
package final class BackgroundBackupTask: Sendable {
    private let running = DispatchGroup()
    private let result = Mutex<Result<Void, any Error>>(.success(()))

    /// `schedule` hands the work to a thread, or runs it inline.
    package init(_ work: @escaping @Sendable () throws -> Void, on schedule: (@escaping @Sendable () -> Void) -> Void) {
        running.enter()
        schedule { [self] in
            result.withLock { $0 = Result(catching: work) }
            running.leave()
        }
    }

    /// Waits for the work, and throws its error. Calls `meanwhile` a few times a second while waiting.
    func wait(meanwhile: () throws -> Void) throws {
        while running.wait(timeout: .now() + .milliseconds(250)) == .timedOut { try meanwhile() }
        try result.withLock { $0 }.get()
    }
}
