import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Statistics of one event loop's transactions across shards.
package struct TransactionCounts: Hashable, Sendable {
    package var committed: UInt64 = 0
    /// Transactions that have succeeded without writing anything.
    package var readOnly: UInt64 = 0
    package var failed: UInt64 = 0
    /// Attempts that have failed because another command had changed or locked a key.
    package var conflicts: UInt64 = 0
    /// Attempts that have taken locks before they read or prepared.
    package var lockWaits: UInt64 = 0

    package init() {}

    package mutating func add(_ other: TransactionCounts) {
        committed += other.committed
        readOnly += other.readOnly
        failed += other.failed
        conflicts += other.conflicts
        lockWaits += other.lockWaits
    }
}

/// Work in progress at a coordinator, which gets timer ticks and is listed by `DECREE WAITS`.
protocol CoordinatedTask: AnyObject {
    var startedAt: Instant { get }
    var wait: Wait { get }
    /// Called every 250 ms, once the task is at least that old.
    func tick()
}

/// Carries out the commands of this event loop's clients whose keys lie in several shards, by two-phase commit
/// (docs/internals/transactions.md). A write first waits in `KeyQueues` for earlier writes of its keys. A `CrossShardCommand` then makes
/// one `TransactionAttempt` after another. All durable state is in the participants' logs, so a recovery needs nothing from the
/// coordinator.
final class Coordinator {
    typealias Completion = (ServiceReply) -> Void

    /// How often tasks renew their locks and prepares. A leader ends locks, and recovers prepares, that have not been renewed for a second.
    private static let tickInterval: TimeSpan = .milliseconds(250)

    let port: any CrossShardPort
    let clock: RouterClock
    let links: ShardLinks
    let commitSender: CommitSender
    var counts = TransactionCounts()
    private unowned let router: Router
    private let identity: UInt64
    private var lastTransactionNumber: UInt64 = 0
    private let keyQueues = KeyQueues()
    private lazy var libraryChanges = LibraryChanges(self)
    /// The tasks in progress, by number. The numbers ascend, so that the tasks can be ticked in the order in which they began.
    private var tasks: [UInt64: any CoordinatedTask] = [:]
    private var lastTaskNumber: UInt64 = 0
    private var isTickScheduled: Bool = false

    init(_ router: Router, port: any CrossShardPort, clock: RouterClock, identity: UInt64) {
        self.router = router
        self.port = port
        self.clock = clock
        self.identity = identity
        links = ShardLinks(clock: clock) { [weak router] in router?.directExecutor(ShardID(name: $0)) }
        commitSender = CommitSender(links, clock: clock)
        keyQueues.startBatch = { [unowned self] in start($0) }
    }

    var requestTimeout: TimeSpan { router.cluster.settings.requestTimeout }
    var handOverWaitMax: TimeSpan { router.handOverWaitMax }
    /// How long a write may wait in the `KeyQueues`, and how long a script may take with all its round trips.
    var timeMax: TimeSpan { requestTimeout * 4 }

    var waits: [Wait] { tasks.values.map(\.wait) + keyQueues.waits(at: clock.now()) }

    func layout() -> ShardLayout { router.layout() }

    func nextID() -> TransactionID {
        lastTransactionNumber &+= 1
        return TransactionID(number: lastTransactionNumber, coordinator: identity)
    }

    /// Makes all later transaction numbers higher than `floor`, since a shard refuses to prepare any number up to its floor.
    func skipTransactionNumbers(floor: UInt64) { lastTransactionNumber = max(lastTransactionNumber, floor) }

    /// Executes the command atomically across its shards. The reply is `ServiceReply.belowTransactionLevel` if a shard's feature level is
    /// too low for such transactions. Nothing has happened then.
    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping Completion) {
        guard case .mutation(let mutation) = command else {
            return CrossShardCommand(command, of: connection, self, completion: completion).begin()
        }
        let write = KeyQueues.Write(mutation, of: connection, layout(), arrivedAt: clock.now(), completion: completion)
        if isReadOnlyScript(command) { startReader(write) } else { enqueue(write) }
    }

    /// Queues a change of the function libraries. `apply` makes the change, and passes the reply to its argument. It is called while no
    /// other node can change the libraries.
    func changeLibraries(
        _ change: LibraryChange, of connection: ConnectionID, by apply: @escaping (@escaping Completion) -> Void,
        completion: @escaping Completion
    ) {
        libraryChanges.add(
            LibraryChanges.Request(change: change, connection: connection, arrivedAt: clock.now(), apply: apply, completion: completion))
    }

    private func enqueue(_ write: KeyQueues.Write) {
        guard write.shards.contains(where: links.isSilent) else { return keyQueues.add(write) }
        // One of the shards does not answer. Wait for it outside the queues, so that other writes of the same keys are not held up.
        ShardProbe(write, self) { [self] failure in
            guard let failure else { return keyQueues.add(write) }
            if failure != .belowTransactionLevel { counts.failed += 1 }
            write.completion(failure)
        }.begin()
    }

    private func start(_ batch: KeyQueues.Batch) {
        let command = CrossShardCommand(batch.commands.batched, of: batch.connection, self) { [self] in
            keyQueues.finish(batch, with: $0)
        }
        command.onSilence = { [self] in keyQueues.release(batch) }
        command.begin()
    }

    // MARK: Scripts that only read

    func isReadOnlyScript(_ command: Command) -> Bool { command.scriptName.map { port.history[$0].isReader } ?? false }

    func recordScriptRun(_ command: Command, hasWritten: Bool) {
        guard let name = command.scriptName else { return }
        port.history.update(name) { $0.addRun(isRead: !hasWritten) }
    }

    /// Starts all queued calls of this script if it is now known only to read, since readers need not wait for each other.
    func startQueuedReaders(like command: Command) {
        guard isReadOnlyScript(command), let name = command.scriptName else { return }
        for write in keyQueues.remove(where: { Command.mutation($0.mutation).scriptName == name }) { startReader(write) }
    }

    /// Starts a call of a script that is expected only to read, bypassing the `KeyQueues`. If the script turns out to write, the call goes
    /// back into them. Otherwise each call would queue for locks in the log, ahead of plain commands.
    private func startReader(_ write: KeyQueues.Write) {
        let command = CrossShardCommand(
            .mutation(write.mutation), of: write.connection, self, completion: write.completion)
        command.onWriting = { [self] in enqueue(write) }
        command.begin()
    }

    // MARK: Tasks

    /// Registers a task for timer ticks, and returns the number with which to unregister it.
    func registerTask(_ task: any CoordinatedTask) -> UInt64 {
        lastTaskNumber += 1
        tasks[lastTaskNumber] = task
        scheduleTick()
        return lastTaskNumber
    }

    func unregister(task number: UInt64) { tasks[number] = nil }

    private func scheduleTick() {
        guard !tasks.isEmpty, !exchange(&isTickScheduled, with: true) else { return }
        clock.runAfter(Self.tickInterval) { [weak self] in self?.tick() }
    }

    private func tick() {
        let now: Instant = clock.now()
        for number in tasks.keys.sorted() {
            if let task = tasks[number], now - task.startedAt >= Self.tickInterval { task.tick() }
        }
        for write in keyQueues.remove(where: { now - $0.arrivedAt >= timeMax }) {
            counts.failed += 1
            write.completion(.failed(.busy("earlier commands have used its keys for too long: nothing happened")))
        }
        isTickScheduled = false
        scheduleTick()
    }
}

extension Command {
    fileprivate var scriptName: Bytes? { if case .mutation(.procedure(let procedure)) = self { procedure.name } else { nil } }
}

extension ServiceReply {
    static let belowTransactionLevel: ServiceReply = .failed(.featureLevelNotReached(.v3))
    static let shardNotAnswering: ServiceReply = .failed(.unavailable("a shard of these keys does not answer: nothing happened"))

    static func scriptError(_ text: String) -> ServiceReply { .outcome(.value(Procedure.reply(error: text))) }

    /// Whether the request or its answer was too large. Nothing has happened, and a smaller request may succeed.
    var isTooLarge: Bool {
        switch self {
        case .failed(.tooLarge), .outcome(.failed(.answersTooLarge)): true
        default: false
        }
    }
}
