import DecreeGateway
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeStorage
import DecreeVirtualWorld

/// The limits of the production code. Many seeds make them small, because they would rarely be reached otherwise.
struct SimulationLimits {
    var group = DecreePaxos.Settings()
    var shard = ShardLimits()
    var storage = StorageLimits()
    var gateway = GatewayLimits()
    /// Whether event loops run a table's short work inline. Otherwise every answer of a table takes virtual time.
    var runsInlineWork = false
    /// The cache budget that a node's tables share. With the largest value, all tables count as small and soon release their shares.
    var cacheBytes: Int?
    /// If nil, a table's files are synced and truncated in one step.
    var pacing: FileLayer.WritePacing?

    var checkpointFrames: Int {
        get { storage.ledgerFramesPerCheckpoint }
        set {
            storage.ledgerFramesPerCheckpoint = newValue
            storage.tableFramesPerCheckpoint = newValue
        }
    }

    /// A simulated disk has unlimited space except while it is full, so a large reserve would only get in the way.
    init() {
        checkpointFrames = 1000
        storage.diskReserveBytes = 100_000
    }

    /// Draws the limits from the seed. Over long distances, windows stay large enough for a replica to catch up within the settling time.
    init(seed: UInt64, isWide: Bool) {
        self.init()
        var random = SeededRandom(seed: seed, .limits)
        group.retainedEntriesMax = random.pick([4096, 4096, 200, 20, 0])
        group.retainedBytesMax = random.pick([4 << 20, 4 << 20, 20_000])
        group.messageBytesMax = random.pick(isWide ? [1 << 20, 1 << 20, 100_000] : [1 << 20, 1 << 20, 100_000, 20_000])
        group.bytesInFlightMax = random.pick(isWide ? [8 << 20, 8 << 20, 200_000] : [8 << 20, 8 << 20, 200_000, 40_000])
        group.alpha = random.pick([4096, 4096, 64, 16])
        group.applyQueueEntriesMax = random.pick([4096, 4096, 64, 8])
        group.leaderLogBytesMax = group.retainedBytesMax + random.pick([28 << 20, 60_000])
        checkpointFrames = random.pick([1000, 20, 100])
        shard.queuedProposalsMax = random.pick([8192, 8192, 8, 2])
        shard.readsWaitingAtReplicaMax = random.pick([16384, 16384, 6])
        shard.unansweredClientWritesMax = random.pick([8000, 8000, 12, 4])
        shard.unansweredClientReadsMax = random.pick([16384, 16384, 6])
        // Five distant nodes that keep short sessions alive would never all be idle at the end.
        shard.sessionTimeToLive = random.pick([600, 600, 20, isWide ? 20 : 6].map { TimeSpan.milliseconds($0 * 1000) })
        drawLog(&random)
        if !seed.isMultiple(of: 2) { cacheBytes = random.pick([4 << 30, 40_000]) }
        if seed.isMultiple(of: 3) {
            pacing = FileLayer.WritePacing(bytesPerSync: 64 << 10, bytesPerTruncation: 40 << 10, sleepsAfterSync: false)
        }
        // With a small instruction budget, the longer scripts or all of them run on their own thread.
        shard.procedureInstructionsMax = random.pick([1_000_000, 1_000_000, 1_000_000, 1_500, 1_500, 1])
        if seed.isMultiple(of: 2) { shard.loggedOutcomeBytesMax = 200 }
    }

    /// In production, a message may be twice as large as a command.
    var messageBytesMax: Int { 2 * gateway.commandBytesMax }

    /// Whether the queues and the log have enough capacity for the load. If so, splits and moves must finish under load.
    var hasUsualQueues: Bool {
        min(shard.queuedProposalsMax, shard.readsWaitingAtReplicaMax, shard.unansweredClientWritesMax, shard.unansweredClientReadsMax)
            > 1000 && storage.logBytesMax > 1 << 20
    }

    /// Adjusts the limits for whole nodes, which have more load. Their splits must keep up with it.
    mutating func fit(_ plan: ClusterPlan, seed: UInt64, isWide: Bool) {
        var random = SeededRandom(seed: seed &+ 1 << 48, .wholeNode)
        let usual = SimulationLimits()
        if random.isTrue(perMille: 750) {
            shard.queuedProposalsMax = usual.shard.queuedProposalsMax
            shard.readsWaitingAtReplicaMax = usual.shard.readsWaitingAtReplicaMax
            shard.unansweredClientWritesMax = usual.shard.unansweredClientWritesMax
            shard.unansweredClientReadsMax = usual.shard.unansweredClientReadsMax
            storage.logBytesMax = usual.storage.logBytesMax
        }
        gateway.geoSearchExaminedMembersMax = 1
        shard.keyMoveElementsPerReadMax = random.pick(isWide ? [256, 16, 16] : [256, 16, 4, 4])
        gateway.workUnitsPerShardMax = random.pick([gateway.workUnitsPerShardMax, gateway.workUnitsPerShardMax, 24])
        storage.elementsReadBeforeYield = random.pick([storage.elementsReadBeforeYield, 8, 1])
        // With a small work budget per step, ordinary commands take several steps.
        var steps = SeededRandom(seed: seed &+ 2 << 48, .wholeNode)
        shard.workUnitsPerStepMax = steps.pick([shard.workUnitsPerStepMax, 400, 60, 60, 20])
        if steps.pick([false, true]) {
            gateway.requestBytesMinForOffload = 300
            gateway.replyItemsMinForOffload = 10
        }
        // With a small α, a new configuration governs before the run ends.
        group.alpha = plan.hasMoves ? 64 : max(group.alpha, 64)
        if plan.witnesses.contains(where: { $0 != nil }) { storage.logBytesMax = usual.storage.logBytesMax }
        guard plan.hasSmallSizes else { return }
        gateway.commandBytesMax = 16 << 10
        gateway.commandBytesHardMax = 16 << 10
        shard.remoteReadAnswerBytesMax = 30 << 10
        shard.remoteWriteAnswerBytesMax = 30 << 10
        shard.encodedCommandBytesMax = messageBytesMax
        shard.keyMoveBytesPerEntryMax = 4 << 10
    }

    /// In most seeds the log is compacted soon enough that a node which was away needs a snapshot.
    private mutating func drawLog(_ random: inout SeededRandom) {
        shard.logSlotsKeptForCatchUp = random.pick([65_536, 0, 16, 64, 400])
        storage.slotsPerCompactionStep = random.pick([1...4, 1...64, 256...1024])
        storage.logBytesMax = random.pick([256 << 20, 256 << 20, 400_000, 120_000])
        storage.snapshotsKeptMax = random.pick([2, 1, 3])
        storage.ledgerWALFramesMax = random.pick([16_384, checkpointFrames * 2])
        // These limits hold however much space is free, so that readers often stop writes.
        storage.freeBytesMinForWALGrowth = .max
        // No reader can end during a simulated attempt, since everything runs on one thread. So attempts repeat as often as SQLite polls
        // during a real one.
        storage.blockedBatchRetryMilliseconds = 25
        storage.tableWALFramesMax = random.pick([65_536, checkpointFrames * 2])
        storage.diskReserveBytes = random.pick([100_000, 30_000, 400_000])
        storage.entriesPerBatchMax = random.pick([65_536, 1, 8, 100])
        storage.bytesPerBatchMax = random.pick([32 << 20, 32 << 20, 20_000])
        storage.rowCacheBytesMax = random.pick([64 << 20, 0, 5_000])
        group.chosenIndexLagSlotsMax = random.pick([512, 512, 1])
        storage.slotsPerLogSegment = random.pick([1024, 4, 16])
        storage.logReplayChunkEntriesMax = random.pick([16_384, 1, 10])
        storage.tableFreePagesBeforeVacuum = random.pick([1024, 0, 4])
        shard.keyMoveElementsPerReadMax = random.pick([256, 1, 3])
        runsInlineWork = random.pick([false, true])
        storage.scrubPassesBeforeIdleTableCloses = random.pick([nil, nil, 1])
        storage.truncatesIdleWALs = storage.scrubPassesBeforeIdleTableCloses != nil
        storage.closesTableFileAfterStartup = storage.scrubPassesBeforeIdleTableCloses != nil && random.pick([false, true])
    }
}
