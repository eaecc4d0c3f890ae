import DecreePaxos
import DecreeStatus
import DecreeStorage
import Dispatch
import Logging
import Synchronization

/// Measures a node's start, and tells the log and the service manager how it goes. Thread-safe.
final class StartReport: Sendable {
    /// A start that lasts longer logs its progress. The interval then doubles, since a node may wait for its peers for days.
    private static let firstProgressSeconds: Int = 2
    private static let progressSecondsMax: Int = 600

    let timeline: StartTimeline
    private let manager: ServiceManager?
    private let log: Logger
    private let unopenedCount = Atomic<Int>(0)
    private let allOpened = DispatchGroup()
    private let isStopped = Atomic<Bool>(false)

    init(beginningAt start: Instant, manager: ServiceManager?, log: Logger) {
        timeline = StartTimeline(beginningAt: start)
        self.manager = manager
        self.log = log
        logProgress(afterSeconds: Self.firstProgressSeconds)
    }

    var status: StatusDocument.Start { timeline.status(unopenedCount: unopenedCount.load(ordering: .relaxed), at: BootClock.now) }

    func stop() { isStopped.store(true, ordering: .relaxed) }

    /// Records a replica's phase. Nil ends its start.
    func enter(_ phase: StartPhase?, replica ordinal: Int, progress: String? = nil) {
        if timeline.enter(phase, replica: ordinal, progress: progress, at: BootClock.now) { log.notice("\(status.text)") }
    }

    func record(_ step: OpeningStep, of shard: String, replica ordinal: Int) {
        switch step {
        case .check: enter(.checks, replica: ordinal, progress: shard)
        case .open: enter(.opening, replica: ordinal)
        case .replay(let after, let through): enter(.replay, replica: ordinal, progress: "\(shard) is at slot \(after) of \(through)")
        case .migrate(let path, let from, let to):
            NodeLog.forShard(shard, log).notice("migrates \(path) from version \(from) to \(to), which earlier releases can't open")
            enter(.migration, replica: ordinal, progress: path)
        }
    }

    // MARK: Replicas that open while the node serves

    func recordDeferredOpening() {
        unopenedCount.add(1, ordering: .relaxed)
        allOpened.enter()
    }

    func recordEndOfDeferredOpening() {
        unopenedCount.subtract(1, ordering: .relaxed)
        allOpened.leave()
    }

    /// Calls `body` on any thread once no replica is left to open, unless the node stops first.
    func whenAllAreOpened(_ body: @escaping @Sendable () -> Void) {
        guard unopenedCount.load(ordering: .relaxed) > 0 else { return body() }
        allOpened.notify(queue: .global()) { [self] in if !isStopped.load(ordering: .relaxed) { body() } }
    }

    private func logProgress(afterSeconds seconds: Int) {
        DispatchQueue.global().asyncAfter(deadline: .now() + .seconds(seconds)) { [weak self] in
            guard let self, !isStopped.load(ordering: .relaxed), case let status = status, status.phase != nil else { return }
            log.notice("\(status.text)")
            // While a replica waits for its peers, `RoleStatusNotifier` has more to say.
            let awaitsPeers = [StartPhase.election, .catchingUp].map(\.rawValue).contains(status.phase)
            if !awaitsPeers { manager?.notifyStatus(status.text) }
            logProgress(afterSeconds: min(2 * seconds, awaitsPeers ? Self.progressSecondsMax : 4 * Self.firstProgressSeconds))
        }
    }
}
