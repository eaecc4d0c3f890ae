import Foundation
import Synchronization

/// Keeps the imports of a Redis Cluster's primaries in step. Each has a thread. They begin to write together, and stop following together.
final class PrimaryGroup: Sendable {
    struct Member: Sendable {
        let group: PrimaryGroup
        let index: Int

        /// Returns once the cluster is known to take the snapshots of all primaries.
        func waitForStart() {
            group.change { $0.ready.insert(index) }
            group.start.wait()
        }

        /// Another primary may be cut over already, so this one has to end too.
        var isEnding: Bool { group.progress.withLock { $0.quiet.count == group.count } }

        /// Returns whether all primaries have been quiet at once. One quiet primary does not show that the application has stopped.
        func report(isQuiet: Bool) -> Bool {
            group.progress.withLock { progress in
                if isQuiet { progress.quiet.insert(index) } else if progress.quiet.count < group.count { progress.quiet.remove(index) }
                return progress.quiet.count == group.count
            }
        }

        /// A success has the number of skipped keys and commands.
        func end(_ result: Result<Int, any Error>) {
            if case .success = result { _ = report(isQuiet: true) }
            group.change { progress in
                progress.ready.insert(index)
                progress.results.append(result)
            }
        }
    }

    private struct Progress {
        var ready: Set<Int> = []
        var quiet: Set<Int> = []
        var results: [Result<Int, any Error>] = []
    }

    /// The folder that has those of the primaries.
    let folder: String
    private let count: Int
    private let progress = Mutex<Progress>(Progress())
    private let changes = DispatchSemaphore(value: 0)
    private let start = DispatchSemaphore(value: 0)

    init(count: Int, folder: String) {
        self.count = count
        self.folder = folder
    }

    private func change(_ body: (inout Progress) -> Void) {
        progress.withLock { body(&$0) }
        changes.signal()
    }

    /// Throws the first failure, but only when no member is at work any more.
    func waitUntilReady() throws {
        while progress.withLock({ $0.ready.count }) < count { changes.wait() }
        for result in progress.withLock({ $0.results }) { _ = try result.get() }
    }

    /// Returns the number of skipped keys and commands. It throws at the first failure: the end of the process interrupts the other members.
    func run() throws -> Int {
        for _ in 0..<count { start.signal() }
        while true {
            let counts: [Int] = try progress.withLock { $0.results }.map { try $0.get() }
            if counts.count == count { return counts.reduce(0, +) }
            changes.wait()
        }
    }
}
