import Foundation
import Synchronization

/// Synchronizes the imports of a Redis Cluster's primaries, each on its own thread. They start writing and stop following together.
final class PrimaryGroup: Sendable {
    struct Member: Sendable {
        let group: PrimaryGroup
        let index: Int

        /// Waits until the snapshots of all primaries have been checked against the cluster's limits.
        func waitForStart() {
            group.updateProgress { $0.readyMembers.insert(index) }
            group.start.wait()
        }

        /// Whether all primaries have been idle at the same time. One may then be cut over already, so this import must end too.
        var isEnding: Bool { group.progress.withLock { $0.idleMembers.count == group.count } }

        /// Records whether this primary is idle, and returns whether all primaries have been idle at the same time. One idle primary does
        /// not show that the application has stopped.
        func report(isQuiet: Bool) -> Bool {
            group.progress.withLock { progress in
                if isQuiet {
                    progress.idleMembers.insert(index)
                } else if progress.idleMembers.count < group.count {
                    progress.idleMembers.remove(index)
                }
                return progress.idleMembers.count == group.count
            }
        }

        /// Records this member's result. A success has the number of skipped keys and commands.
        func end(_ result: Result<Int, any Error>) {
            if case .success = result { _ = report(isQuiet: true) }
            group.updateProgress { progress in
                progress.readyMembers.insert(index)
                progress.results.append(result)
            }
        }
    }

    private struct Progress {
        var readyMembers: Set<Int> = []
        var idleMembers: Set<Int> = []
        var results: [Result<Int, any Error>] = []
    }

    /// The parent folder of the primaries' folders.
    let folder: String
    private let count: Int
    private let progress = Mutex<Progress>(Progress())
    private let progressChanged = DispatchSemaphore(value: 0)
    private let start = DispatchSemaphore(value: 0)

    init(count: Int, folder: String) {
        self.count = count
        self.folder = folder
    }

    private func updateProgress(_ body: (inout Progress) -> Void) {
        progress.withLock { body(&$0) }
        progressChanged.signal()
    }

    /// Waits until every primary's import is ready or has ended, and only then throws the first failure.
    func waitUntilReady() throws {
        while progress.withLock({ $0.readyMembers.count }) < count { progressChanged.wait() }
        for result in progress.withLock({ $0.results }) { _ = try result.get() }
    }

    /// Starts the primaries' imports, and returns the number of keys and commands that they skipped. Throws at the first failure, and
    /// leaves it to the process's exit to stop the other imports.
    func run() throws -> Int {
        for _ in 0..<count { start.signal() }
        while true {
            let counts = try progress.withLock { $0.results }.map { try $0.get() }
            if counts.count == count { return counts.reduce(0, +) }
            progressChanged.wait()
        }
    }
}
