import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import DequeModule

/// Carries out consecutive reads, or consecutive writes, of one client pipeline. No command overtakes an earlier one in a shard that both
/// use (docs/internals/pipelines.md, "Pipelines across shards").
///
/// The commands run in rounds, one after the other. A round consists of batches that share no shard and run concurrently, each as one
/// transaction. Each round is planned with one version of the cluster map.
final class CrossShardPipeline {
    private struct Batch {
        /// The batch's commands, as ascending indexes into the pipeline's `commands`.
        var commandIndexes: [Int]
        var shardNames: Set<String>
        /// The kind that all commands of the batch share. Nil if the batch holds one command that has to run alone.
        let kind: CrossShardBatchKind?
        /// Whether one of the batch's shards does not answer. Commands that use only healthy shards do not join such a batch.
        let hasUnresponsiveShard: Bool
        var byteCount: Int
        /// Whether the batch's commands differ in the shards that they use.
        var commandsUseDifferentShards: Bool = false
        /// Whether a read in the batch combines keys of several shards, as `SINTER` does. The coordinator then executes all of the batch's
        /// commands itself, and has to fetch the elements of their collections page by page.
        var runsAtCoordinator: Bool = false
        /// Whether the batch has a read of a collection's elements that the shards can execute themselves. Such a read is kept out of
        /// batches that run at the coordinator, which would have to fetch those elements over the network.
        var readsCollectionElements: Bool = false
    }

    private static let batchBytesMax: Int = 1 << 20
    /// The target duration of a batch that the coordinator executes itself. It is short, because after a conflict the batch is retried with
    /// all its keys locked for its whole duration.
    private static let coordinatorBatchTimeBudget: TimeSpan = .milliseconds(500)

    private let commands: [PipelinedCommand]
    private let connection: ConnectionID
    private let router: Router
    private let coordinator: Coordinator
    /// The index in `commands` at which the pipeline's final run of single-shard reads begins. Those reads are sent without batching, since
    /// each shard keeps their order.
    private let firstUnbatchedReadIndex: Int
    private var unsentCommandIndexes: Deque<Int>
    private var runningBatchCount: Int = 0
    /// The most commands that a batch may have. Each failed batch halves the limit, until the command that causes the failure runs alone.
    /// Each success doubles it.
    private var commandsPerBatchMax: Int
    /// The most commands in a batch that the coordinator executes itself. The limit grows while such batches finish within
    /// `coordinatorBatchTimeBudget`, and shrinks otherwise.
    private var commandsPerCoordinatorBatchMax: Int = 2
    /// Whether `startReadyCommands` is running. A batch can finish synchronously and call it again, and this flag prevents that recursion.
    private var isStartingCommands: Bool = false

    init(_ commands: [PipelinedCommand], of connection: ConnectionID, _ router: Router, _ coordinator: Coordinator) {
        self.commands = commands
        self.connection = connection
        self.router = router
        self.coordinator = coordinator
        firstUnbatchedReadIndex = commands.lastIndex { !router.isSingleShardRead($0.command) }.map { $0 + 1 } ?? 0
        unsentCommandIndexes = Deque(commands.indices)
        commandsPerBatchMax = commands.count
    }

    func startReadyCommands() {
        guard !exchange(&isStartingCommands, with: true) else { return }
        while runningBatchCount == 0, !unsentCommandIndexes.isEmpty {
            let (batches, plain): ([Batch], [Int]) = takeReadyCommands()
            invariant(!batches.isEmpty || !plain.isEmpty, "a round takes at least the first waiting command")
            runningBatchCount = batches.count
            for batch in batches { start(batch) }
            for index in plain {
                router.execute(.command(commands[index].command), connection: connection, completion: commands[index].completion)
            }
        }
        isStartingCommands = false
    }

    /// Removes the unsent commands that can start now, and returns them as `batches`. It stops at the first command that has to wait for an
    /// earlier one. Single-shard reads that need no batch are returned in `plain`, as indexes into `commands`.
    private func takeReadyCommands() -> (batches: [Batch], plain: [Int]) {
        invariant(runningBatchCount == 0, "a round begins only after all batches of the previous one have finished")
        let layout = coordinator.currentShardLayout()
        var batches: [Batch] = []
        var plain: [Int] = []
        while let index = unsentCommandIndexes.first {
            let shards = shardNames(ofCommandAt: index, layout)
            let earlier = batches.filter { !$0.shardNames.isDisjoint(with: shards) }
            if index >= firstUnbatchedReadIndex {
                guard earlier.isEmpty else { break }
                plain.append(index)
            } else {
                guard let batch = mergedBatch(ofCommandAt: index, in: shards, joining: earlier, layout) else { break }
                batches.removeAll { !$0.shardNames.isDisjoint(with: shards) }
                batches.append(batch)
            }
            unsentCommandIndexes.removeFirst()
        }
        return (batches, plain)
    }

    /// Merges the command at `index` with the `earlier` batches, which each share a shard with it. Returns nil if they can't run as one
    /// transaction.
    private func mergedBatch(ofCommandAt index: Int, in shards: Set<String>, joining earlier: [Batch], _ layout: ShardLayout) -> Batch? {
        let command = commands[index].command
        var batch = Batch(
            commandIndexes: [index], shardNames: shards, kind: CrossShardBatchKind.classify(command, layout),
            hasUnresponsiveShard: shards.contains(where: coordinator.shardLinks.isUnresponsive), byteCount: command.byteCount)
        if batch.kind == .reads, let whole = command.asTransaction {
            batch.runsAtCoordinator = SplitTransaction(whole, layout) == nil
            batch.readsCollectionElements = !batch.runsAtCoordinator && !whole.commands.allSatisfy(Self.readsNoCollectionElements)
        }
        for other in earlier {
            batch.runsAtCoordinator = batch.runsAtCoordinator || other.runsAtCoordinator
            batch.readsCollectionElements = batch.readsCollectionElements || other.readsCollectionElements
            batch.commandIndexes = other.commandIndexes + batch.commandIndexes
            batch.shardNames.formUnion(other.shardNames)
            batch.byteCount += other.byteCount
            batch.commandsUseDifferentShards =
                batch.commandsUseDifferentShards || other.commandsUseDifferentShards || other.shardNames != shards
            guard batch.kind != nil, batch.kind == other.kind, batch.hasUnresponsiveShard == other.hasUnresponsiveShard else { return nil }
            guard batch.commandIndexes.count <= commandsPerBatchMax, batch.byteCount <= Self.batchBytesMax else { return nil }
            if batch.runsAtCoordinator, batch.readsCollectionElements || batch.commandIndexes.count > commandsPerCoordinatorBatchMax {
                return nil
            }
        }
        if earlier.count > 1 { batch.commandIndexes.sort() }
        return batch
    }

    private static func readsNoCollectionElements(_ command: Command) -> Bool {
        if case .query(.get) = command { return true }
        return command.operation is any SplitsByShard
    }

    /// Returns the shards that the command might use. For a key that is moving, that is both its old and its new shard. For a `SORT` with a
    /// key pattern, it is all shards.
    private func shardNames(ofCommandAt index: Int, _ layout: ShardLayout) -> Set<String> {
        let command = commands[index].command
        if command.asTransaction?.commands.contains(where: { $0.operation?.hasKeyPatterns == true }) == true {
            return Set(layout.rangesByShard.keys)
        }
        let keys = command.usedKeys
        let owners = keys.compactMap { key in layout.cluster.ordinal(owning: key).map { layout.cluster.shards[$0].name } }
        return Set(owners + keys.compactMap(layout.servingShard))
    }

    private func start(_ batch: Batch) {
        let startedAt = coordinator.clock.now()
        let command = batch.commandIndexes.map { commands[$0].command }.asOneTransaction
        let send: () -> Void = { [self] in
            router.execute(.command(command), connection: connection) { [self] in finish(batch, with: $0, startedAt: startedAt) }
        }
        guard batch.commandsUseDifferentShards, batch.kind != .reads else { return send() }
        // Check first that every shard answers. If one were down, the undecided transaction would keep all of the batch's keys locked, even
        // those of commands that do not use that shard.
        let holders = Set<String>(command.usedKeys.compactMap(coordinator.currentShardLayout().servingShard))
        coordinator.shardLinks.checkShardsRespond(holders.sorted(), alwaysProbes: true) { [self] failure in
            if let failure { finish(batch, with: failure, startedAt: startedAt) } else { send() }
        }
    }

    private func finish(_ batch: Batch, with reply: ServiceReply, startedAt: Instant) {
        let replies = batch.commandIndexes.map { commands[$0].command }.repliesPerCommand(from: reply)
        let hasTimedOut = reply.mayBeCausedByTimeout && coordinator.clock.now() - startedAt >= coordinator.keyHandOverTimeout
        if batch.runsAtCoordinator {
            let isQuick = coordinator.clock.now() - startedAt <= Self.coordinatorBatchTimeBudget
            commandsPerCoordinatorBatchMax =
                isQuick ? max(commandsPerCoordinatorBatchMax, 2 * batch.commandIndexes.count) : batch.commandIndexes.count / 2
        }
        if batch.commandIndexes.count > 1, reply.isDefiniteFailure || batch.kind == .reads && replies.contains(where: \.isTooLarge) {
            unsentCommandIndexes = Deque((batch.commandIndexes + Array(unsentCommandIndexes)).sorted())
            if !hasTimedOut { commandsPerBatchMax = batch.commandIndexes.count / 2 }
        } else {
            if !reply.isDefiniteFailure { commandsPerBatchMax = min(2 * commandsPerBatchMax, commands.count) }
            for (index, own) in zip(batch.commandIndexes, replies) { commands[index].completion(own) }
        }
        if hasTimedOut { failUnsentCommands(afterTimeoutOf: batch, reply) }
        runningBatchCount -= 1
        startReadyCommands()
    }

    /// After a batch has timed out on locked keys, fails the unsent commands that use any of its keys. Commands on other keys go on, since
    /// the shards themselves are responsive.
    private func failUnsentCommands(onKeysOf batch: Batch, _ reply: ServiceReply) {
        let keys = Set(batch.commandIndexes.flatMap { commands[$0].command.usedKeys })
        for index in exchange(&unsentCommandIndexes, with: []) {
            let isAffected =
                batch.commandIndexes.contains(index)
                || index < firstUnbatchedReadIndex && !keys.isDisjoint(with: commands[index].command.usedKeys)
            if isAffected { commands[index].completion(reply) } else { unsentCommandIndexes.append(index) }
        }
    }

    /// After a batch has timed out, fails the unsent commands that use its unresponsive shards. Otherwise each of those commands would wait
    /// for a timeout of its own, one after the other.
    private func failUnsentCommands(afterTimeoutOf batch: Batch, _ reply: ServiceReply) {
        let layout = coordinator.currentShardLayout()
        let silent = batch.shardNames.filter(coordinator.shardLinks.isUnresponsive)
        let lost = silent.isEmpty ? batch.shardNames : silent
        if case .failed(.busy) = reply, silent.isEmpty { return failUnsentCommands(onKeysOf: batch, reply) }
        for index in exchange(&unsentCommandIndexes, with: []) {
            if index >= firstUnbatchedReadIndex || lost.isDisjoint(with: shardNames(ofCommandAt: index, layout)) {
                unsentCommandIndexes.append(index)
            } else {
                commands[index].completion(reply.isDefiniteFailure && batch.commandIndexes.contains(index) ? reply : .shardNotAnswering)
            }
        }
    }
}

extension ServiceReply {
    /// Whether this is one of the replies that a timeout can cause.
    fileprivate var mayBeCausedByTimeout: Bool {
        switch self {
        case .failed(.unavailable), .failed(.indeterminate), .failed(.busy), .keysElsewhere: true
        default: false
        }
    }
}
