import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import DequeModule

/// Carries out neighbouring reads, or neighbouring writes, of one pipeline, so that none overtakes another in a shard that both use
/// (docs/internals/pipelines.md, "Pipelines across shards").
///
/// The commands go in rounds. The batches of a round share no shard, and each is one transaction. A round is planned under one map.
final class PipelineRun {
    private struct Batch {
        /// Ascending indexes of `commands`.
        var members: [Int]
        var shards: Set<String>
        /// Nil if no command may join.
        let kind: BatchKind?
        /// One of its shards does not answer, so commands for healthy shards stay out.
        let isDoubtful: Bool
        var byteCount: Int
        /// Its members use different shards.
        var isMixed: Bool = false
        /// A read combines keys of several shards, so the coordinator runs all members itself, and fetches their elements page by page.
        var needsRun: Bool = false
        /// A read that needs no such run may use elements.
        var readsElements: Bool = false
    }

    private static let batchBytesMax: Int = 1 << 20
    /// After a conflict, a run locks the keys of all its members for as long as it takes.
    private static let runTimeMax: TimeSpan = .milliseconds(500)

    private let commands: [PipelinedCommand]
    private let connection: ConnectionID
    private let router: Router
    private let coordinator: Coordinator
    /// From this index on, all commands are reads of one shard each, which keep their order by themselves.
    private let plainFrom: Int
    private var waiting: Deque<Int>
    private var runningCount: Int = 0
    /// Halves when a batch is refused, until the command that causes it stands alone. Doubles after a success.
    private var membersMax: Int
    /// The limit for a batch that `needsRun`. It grows only while such batches are quick.
    private var runMembersMax: Int = 2
    /// A round may finish while it is started. This flag keeps the stack flat.
    private var isStarting: Bool = false

    init(_ commands: [PipelinedCommand], of connection: ConnectionID, _ router: Router, _ coordinator: Coordinator) {
        self.commands = commands
        self.connection = connection
        self.router = router
        self.coordinator = coordinator
        plainFrom = commands.lastIndex { !router.isPlainRead($0.command) }.map { $0 + 1 } ?? 0
        waiting = Deque(commands.indices)
        membersMax = commands.count
    }

    func advance() {
        guard !exchange(&isStarting, with: true) else { return }
        while runningCount == 0, !waiting.isEmpty {
            let (batches, plain): ([Batch], [Int]) = takeRound()
            runningCount = batches.count
            for batch in batches { start(batch) }
            for index in plain {
                router.execute(.command(commands[index].command), connection: connection, completion: commands[index].completion)
            }
        }
        isStarting = false
    }

    /// Takes commands up to the first one that has to wait for an earlier one.
    private func takeRound() -> (batches: [Batch], plain: [Int]) {
        let layout: ShardLayout = coordinator.layout()
        var batches: [Batch] = []
        var plain: [Int] = []
        while let index = waiting.first {
            let shards: Set<String> = shards(of: index, layout)
            let earlier: [Batch] = batches.filter { !$0.shards.isDisjoint(with: shards) }
            if index >= plainFrom {
                guard earlier.isEmpty else { break }
                plain.append(index)
            } else {
                guard let batch = batch(of: index, in: shards, joining: earlier, layout) else { break }
                batches.removeAll { !$0.shards.isDisjoint(with: shards) }
                batches.append(batch)
            }
            waiting.removeFirst()
        }
        return (batches, plain)
    }

    /// Nil if the command can't share a transaction with the earlier batches.
    private func batch(of index: Int, in shards: Set<String>, joining earlier: [Batch], _ layout: ShardLayout) -> Batch? {
        let command: Command = commands[index].command
        var batch = Batch(
            members: [index], shards: shards, kind: BatchKind.of(command, layout),
            isDoubtful: shards.contains(where: coordinator.links.isSilent), byteCount: command.byteCount)
        if batch.kind == .reads, let whole = command.asTransaction {
            batch.needsRun = ShardParts(whole, layout) == nil
            batch.readsElements = !batch.needsRun && !whole.commands.allSatisfy(Self.readsOnlyRows)
        }
        for other in earlier {
            batch.needsRun = batch.needsRun || other.needsRun
            batch.readsElements = batch.readsElements || other.readsElements
            batch.members = other.members + batch.members
            batch.shards.formUnion(other.shards)
            batch.byteCount += other.byteCount
            batch.isMixed = batch.isMixed || other.isMixed || other.shards != shards
            guard batch.kind != nil, batch.kind == other.kind, batch.isDoubtful == other.isDoubtful else { return nil }
            guard batch.members.count <= membersMax, batch.byteCount <= Self.batchBytesMax else { return nil }
            if batch.needsRun, batch.readsElements || batch.members.count > runMembersMax { return nil }
        }
        if earlier.count > 1 { batch.members.sort() }
        return batch
    }

    private static func readsOnlyRows(_ command: Command) -> Bool {
        if case .query(.get) = command { return true }
        return command.operation is any SplitsByShard
    }

    /// A key that moves counts for both its shards. A pattern of `SORT` may name keys of any shard.
    private func shards(of index: Int, _ layout: ShardLayout) -> Set<String> {
        let command: Command = commands[index].command
        if command.asTransaction?.commands.contains(where: { $0.operation?.hasKeyPatterns == true }) == true {
            return Set(layout.ranges.keys)
        }
        let keys: [Key] = command.usedKeys
        let owners: [String] = keys.compactMap { key in layout.cluster.ordinal(owning: key).map { layout.cluster.shards[$0].name } }
        return Set(owners + keys.compactMap(layout.holder))
    }

    private func start(_ batch: Batch) {
        let startedAt: Instant = coordinator.clock.now()
        let command: Command = batch.members.map { commands[$0].command }.batched
        let send: () -> Void = { [self] in
            router.execute(.command(command), connection: connection) { [self] in finish(batch, with: $0, startedAt: startedAt) }
        }
        guard batch.isMixed, batch.kind != .reads else { return send() }
        // A prepare for a shard that is down would keep the keys of all members locked, also of those that do not use that shard.
        let holders = Set<String>(command.usedKeys.compactMap(coordinator.layout().holder))
        coordinator.links.check(holders.sorted(), asksAll: true) { [self] failure in
            if let failure { finish(batch, with: failure, startedAt: startedAt) } else { send() }
        }
    }

    private func finish(_ batch: Batch, with reply: ServiceReply, startedAt: Instant) {
        let replies: [ServiceReply] = batch.members.map { commands[$0].command }.replies(from: reply)
        let hasTimedOut: Bool = reply.isTimeout && coordinator.clock.now() - startedAt >= coordinator.handOverMax
        if batch.needsRun {
            let isQuick: Bool = coordinator.clock.now() - startedAt <= Self.runTimeMax
            runMembersMax = isQuick ? max(runMembersMax, 2 * batch.members.count) : batch.members.count / 2
        }
        if batch.members.count > 1, reply.isDefiniteFailure || batch.kind == .reads && replies.contains(where: \.isTooLarge) {
            waiting = Deque((batch.members + Array(waiting)).sorted())
            if !hasTimedOut { membersMax = batch.members.count / 2 }
        } else {
            if !reply.isDefiniteFailure { membersMax = min(2 * membersMax, commands.count) }
            for (index, own) in zip(batch.members, replies) { commands[index].completion(own) }
        }
        if hasTimedOut { refuseWaiting(behind: batch, reply) }
        runningCount -= 1
        advance()
    }

    /// The shards answer, so commands on other keys go on.
    private func refuseWaiting(onKeysOf batch: Batch, _ reply: ServiceReply) {
        let keys = Set(batch.members.flatMap { commands[$0].command.usedKeys })
        for index in exchange(&waiting, with: []) {
            let isAffected = batch.members.contains(index) || index < plainFrom && !keys.isDisjoint(with: commands[index].command.usedKeys)
            if isAffected { commands[index].completion(reply) } else { waiting.append(index) }
        }
    }

    /// The commands for the same shard would each wait for a timeout in turn.
    private func refuseWaiting(behind batch: Batch, _ reply: ServiceReply) {
        let layout: ShardLayout = coordinator.layout()
        let silent: Set<String> = batch.shards.filter(coordinator.links.isSilent)
        let lost: Set<String> = silent.isEmpty ? batch.shards : silent
        if case .failed(.busy) = reply, silent.isEmpty { return refuseWaiting(onKeysOf: batch, reply) }
        for index in exchange(&waiting, with: []) {
            if index >= plainFrom || lost.isDisjoint(with: shards(of: index, layout)) {
                waiting.append(index)
            } else {
                commands[index].completion(reply.isDefiniteFailure && batch.members.contains(index) ? reply : .behindSilentShard)
            }
        }
    }
}

extension ServiceReply {
    /// Whether a command gets this reply after its wait has timed out.
    fileprivate var isTimeout: Bool {
        switch self {
        case .failed(.unavailable), .failed(.indeterminate), .failed(.busy), .keysElsewhere: true
        default: false
        }
    }
}
