import Foundation
import Synchronization

/// Long work of a backup on its own files, such as the check of a table. The backup goes on asking the nodes meanwhile.
package final class BackupWork: Sendable {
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

    /// Throws the work's error. Until the work ends, it calls `meanwhile` a few times a second.
    func wait(meanwhile: () throws -> Void) throws {
        while running.wait(timeout: .now() + .milliseconds(250)) == .timedOut { try meanwhile() }
        try result.withLock { $0 }.get()
    }
}
