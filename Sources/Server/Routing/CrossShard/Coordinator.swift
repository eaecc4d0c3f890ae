import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding

/// Statistics of one event loop's transactions across shards.
package struct CrossShardTransactionCounts: Hashable, Sendable {
    package var committed: UInt64 = 0
    /// Transactions that have succeeded without writing anything.
    package var succeededReadOnly: UInt64 = 0
    package var failed: UInt64 = 0
    /// Attempts that have failed because another command had changed or locked a key.
    package var conflicts: UInt64 = 0
    /// Attempts that have locked their keys up front, instead of running optimistically.
    package var pessimisticAttempts: UInt64 = 0

    package init() {}

    package mutating func add(_ other: CrossShardTransactionCounts) {
        committed += other.committed
        succeededReadOnly += other.succeededReadOnly
        failed += other.failed
        conflicts += other.conflicts
        pessimisticAttempts += other.pessimisticAttempts
    }
}

/// An operation in progress at a coordinator, such as a command across shards. It gets timer ticks, and `DECREE WAITS` lists it.
protocol CoordinatorTask: AnyObject {
    var startedAt: Instant { get }
    var asWaitingCommand: WaitingCommand { get }
    /// Called every 250 ms, starting once the task is 250 ms old, so that it can renew its locks and check its timeouts.
    func tick()
}

/// Runs this event loop's commands whose keys lie in several shards, by two-phase commit (docs/internals/transactions.md). A write first
/// waits in `PerKeyWriteQueues` for earlier writes of its keys. A `CrossShardCommand` then attempts it until it succeeds or fails for good.
/// All durable state is in the participants' logs, so they can finish a transaction without the coordinator.
final class Coordinator {
    typealias Completion = (ServiceReply) -> Void

    /// How often transactions in progress renew their locks and prepares at the shards. After a second without renewal, a shard's leader
    /// releases the locks, or decides the prepared transaction without the coordinator.
    private static let tickInterval: TimeSpan = .milliseconds(250)

    let crossShardRunner: any CrossShardPort
    let clock: RouterClock
    let shardLinks: CoordinatorShardLinks
    let commitSender: CommitSender
    var transactionCounts = CrossShardTransactionCounts()
    private unowned let router: Router
    private let coordinatorID: UInt64
    private var lastTransactionNumber: UInt64 = 0
    private let writeQueues = PerKeyWriteQueues()
    private lazy var libraryChangeQueue = LibraryChangeQueue(self)
    /// The tasks in progress, by number. The numbers ascend, so that the tasks can be ticked in the order in which they began.
    private var tasks: [UInt64: any CoordinatorTask] = [:]
    private var lastTaskNumber: UInt64 = 0
    private var isTickScheduled: Bool = false

    init(_ router: Router, crossShardRunner: any CrossShardPort, clock: RouterClock, coordinatorID: UInt64) {
        self.router = router
        self.crossShardRunner = crossShardRunner
        self.clock = clock
        self.coordinatorID = coordinatorID
        shardLinks = CoordinatorShardLinks(clock: clock) { [weak router] in router?.directShardExecutor(ShardID(name: $0)) }
        commitSender = CommitSender(shardLinks, clock: clock)
        writeQueues.startBatch = { [unowned self] in start($0) }
    }

    var requestTimeout: TimeSpan { router.cluster.settings.requestTimeout }
    var keyHandOverTimeout: TimeSpan { router.keyHandOverTimeout }
    /// The longest time that a write waits behind earlier writes of its keys. It also limits a script, including its reads of shards.
    var extendedRequestTimeout: TimeSpan { router.cluster.settings.procedureTimeout * 4 }

    var waitingCommands: [WaitingCommand] { tasks.values.map(\.asWaitingCommand) + writeQueues.waitingCommands(at: clock.now()) }

    func currentShardLayout() -> ShardLayout { router.currentShardLayout() }

    func nextTransactionID() -> TransactionID {
        lastTransactionNumber &+= 1
        return TransactionID(number: lastTransactionNumber, coordinator: coordinatorID)
    }

    /// Makes all later transaction numbers higher than `floor`. It is called when a shard reports that it refuses numbers up to `floor`.
    func skipTransactionNumbers(through floor: UInt64) { lastTransactionNumber = max(lastTransactionNumber, floor) }

    /// Executes the command atomically across its shards.
    func execute(_ command: Command, of connection: ConnectionID, completion: @escaping Completion) {
        guard case .mutation(let mutation) = command else {
            return CrossShardCommand(command, of: connection, self, completion: completion).begin()
        }
        let write = PerKeyWriteQueues.Write(mutation, of: connection, currentShardLayout(), arrivedAt: clock.now(), completion: completion)
        if isPresumedReadOnlyScript(command) { startReadOnlyScript(write) } else { enqueue(write) }
    }

    /// Queues a change of the function libraries (`FUNCTION LOAD` and the like). `apply` is called once this node holds the cluster-wide
    /// lock on the libraries. It has to make the change, and then call its argument with the reply.
    func changeLibraries(
        _ change: LibraryChange, of connection: ConnectionID, by apply: @escaping (@escaping Completion) -> Void,
        completion: @escaping Completion
    ) {
        libraryChangeQueue.add(
            LibraryChangeQueue.Request(
                change: change, connection: connection, arrivedAt: clock.now(), applyInAllShards: apply, completion: completion))
    }

    private func enqueue(_ write: PerKeyWriteQueues.Write) {
        guard write.shardNames.contains(where: shardLinks.isUnresponsive) else { return writeQueues.add(write) }
        // One of the write's shards does not answer. Wait for that shard before joining the per-key queues, where the write would hold up
        // other writes of the same keys.
        UnresponsiveShardWait(write, self) { [self] failure in
            guard let failure else { return writeQueues.add(write) }
            transactionCounts.failed += 1
            write.completion(failure)
        }.begin()
    }

    private func start(_ batch: PerKeyWriteQueues.Batch) {
        let command = CrossShardCommand(batch.commands.asOneTransaction, of: batch.connection, self) { [self] in
            writeQueues.finish(batch, with: $0)
        }
        command.onUnresponsiveShard = { [self] in writeQueues.releaseKeysEarly(batch) }
        command.begin()
    }

    // MARK: Scripts that only read

    func isPresumedReadOnlyScript(_ command: Command) -> Bool {
        command.scriptName.map { crossShardRunner.runHistory[$0].isPresumedReadOnly } ?? false
    }

    func recordScriptRun(_ command: Command, hasWritten: Bool) {
        guard let name = command.scriptName else { return }
        crossShardRunner.runHistory.update(name) { $0.recordRun(isRead: !hasWritten) }
    }

    /// If this script is now known to be read-only, takes all its calls out of the write queues and starts them. Read-only calls need not
    /// wait for each other.
    func startQueuedReadOnlyCalls(ofScript command: Command) {
        guard isPresumedReadOnlyScript(command), let name = command.scriptName else { return }
        for write in writeQueues.removeWrites(where: { Command.mutation($0.mutation).scriptName == name }) { startReadOnlyScript(write) }
    }

    /// Starts a call of a script that is expected to be read-only, bypassing the per-key write queues. Treating such calls as writes would
    /// make each request locks through the log, and so delay plain commands. If the script does write, the call is queued after all.
    private func startReadOnlyScript(_ write: PerKeyWriteQueues.Write) {
        let command = CrossShardCommand(
            .mutation(write.mutation), of: write.connection, self, completion: write.completion)
        command.onUnexpectedScriptWrite = { [self] in enqueue(write) }
        command.begin()
    }

    // MARK: Timer ticks for tasks in progress

    /// Registers a task for timer ticks, and returns the number with which to unregister it.
    func registerTask(_ task: any CoordinatorTask) -> UInt64 {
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
        let now = clock.now()
        for number in tasks.keys.sorted() {
            if let task = tasks[number], now - task.startedAt >= Self.tickInterval { task.tick() }
        }
        for write in writeQueues.removeWrites(where: { now - $0.arrivedAt >= extendedRequestTimeout }) {
            transactionCounts.failed += 1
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
    static let shardNotAnswering: ServiceReply = .failed(.unavailable("a shard of these keys does not answer: nothing happened"))

    static func scriptError(_ text: String) -> ServiceReply { .outcome(.value(Procedure.reply(error: text))) }

    /// Whether the request, its work or its answer was too large. Nothing has happened, and a smaller request may succeed.
    var isTooLarge: Bool {
        switch self {
        case .failed(.tooLarge), .outcome(.failed(.answersTooLarge)), .outcome(.failed(.tooMuchWork)): true
        default: false
        }
    }
}
