import DecreeGateway
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeStorage
import DecreeVirtualWorld

/// The bounds of the production code. Many seeds make them small, because their effects would otherwise be rare.
struct SimulationLimits {
    var group = DecreePaxos.Settings()
    var shard = ShardLimits()
    var storage = StorageLimits()
    var gateway = GatewayLimits()
    /// Whether event loops do a table's brief work themselves. Without it, every answer of a table takes its time.
    var runsInlineWork = false
    /// What the caches of a node's tables share. With the largest value all tables are small, and soon give their shares up.
    var cacheBytes: Int?
    /// Without it, a table's files are synced and truncated at once.
    var pacing: FileLayer.Pacing?

    var checkpointFrames: Int {
        get { storage.ledgerCheckpointFrames }
        set {
            storage.ledgerCheckpointFrames = newValue
            storage.tableCheckpointFrames = newValue
        }
    }

    /// A simulated disk has unlimited space except while it is full, so a large reserve would only get in the way.
    init() {
        checkpointFrames = 1000
        storage.reserveBytes = 100_000
    }

    /// Over long distances, windows stay large enough for a replica to catch up within the settling time.
    init(seed: UInt64, isWide: Bool) {
        self.init()
        var random = SeededRandom(seed: seed, .limits)
        group.retainedEntriesMax = random.pick([4096, 4096, 200, 20, 0])
        group.retainedBytesMax = random.pick([4 << 20, 4 << 20, 20_000])
        group.messageBytesMax = random.pick(isWide ? [1 << 20, 1 << 20, 100_000] : [1 << 20, 1 << 20, 100_000, 20_000])
        group.flightBytesMax = random.pick(isWide ? [8 << 20, 8 << 20, 200_000] : [8 << 20, 8 << 20, 200_000, 40_000])
        group.alpha = random.pick([4096, 4096, 64, 16])
        group.applyingEntriesMax = random.pick([4096, 4096, 64, 8])
        group.heldBytesMax = group.retainedBytesMax + random.pick([28 << 20, 60_000])
        checkpointFrames = random.pick([1000, 20, 100])
        shard.proposalsMax = random.pick([8192, 8192, 8, 2])
        shard.readsMax = random.pick([16384, 16384, 6])
        shard.writesMax = random.pick([8000, 8000, 12, 4])
        shard.queriesMax = random.pick([16384, 16384, 6])
        // Five nodes that keep short sessions alive over long distances would never all be at rest at the end.
        shard.sessionTimeToLive = random.pick([600, 600, 20, isWide ? 20 : 6].map { TimeSpan.milliseconds($0 * 1000) })
        drawLog(&random)
        if seed >= 10_000, !seed.isMultiple(of: 2) { cacheBytes = random.pick([4 << 30, 40_000]) }
        if seed >= 10_000, seed.isMultiple(of: 3) {
            pacing = FileLayer.Pacing(syncedBytes: 64 << 10, truncatedBytes: 40 << 10, rests: false)
        }
        // With few steps, the longer scripts or all of them run on their own thread.
        shard.procedureStepsMax = random.pick([1_000_000, 1_000_000, 1_000_000, 1_500, 1_500, 1])
        shard.threadSwitchesBeforeView = [1, 2, 3, 5, 24][Int(seed % 5)]
    }

    /// Production allows a message twice the bytes of a command.
    var messageBytesMax: Int { 2 * gateway.commandBytesMax }

    /// Whether the queues and the log have room for the load, so that splits and moves have to end beside it.
    var hasUsualQueues: Bool {
        min(shard.proposalsMax, shard.readsMax, shard.writesMax, shard.queriesMax) > 1000 && storage.logBytesMax > 1 << 20
    }

    /// Whole nodes have more load, and their splits have to keep up with it.
    mutating func fit(_ plan: ClusterPlan, seed: UInt64, isWide: Bool) {
        var random = SeededRandom(seed: seed &+ 1 << 48, .wholeNode)
        let usual = SimulationLimits()
        if random.isTrue(perMille: 750) {
            shard.proposalsMax = usual.shard.proposalsMax
            shard.readsMax = usual.shard.readsMax
            shard.writesMax = usual.shard.writesMax
            shard.queriesMax = usual.shard.queriesMax
            storage.logBytesMax = usual.storage.logBytesMax
        }
        gateway.searchedMembersMax = 1
        shard.movedElementsMax = random.pick(isWide ? [256, 16, 16] : [256, 16, 4, 4])
        gateway.workInFlightMax = random.pick([gateway.workInFlightMax, gateway.workInFlightMax, 24])
        storage.elementsPerReadTurnMax = random.pick([storage.elementsPerReadTurnMax, 8, 1])
        // With little work in a step, ordinary commands take several.
        var steps = SeededRandom(seed: seed &+ 2 << 48, .wholeNode)
        shard.stepWorkMax = steps.pick([shard.stepWorkMax, 400, 60, 60, 20])
        if steps.pick([false, true]) {
            gateway.longRequestBytes = 300
            gateway.longReplyItems = 10
        }
        // With a small α, a new configuration governs before the run ends.
        group.alpha = plan.hasMoves ? 64 : max(group.alpha, 64)
        if plan.witnesses.contains(where: { $0 != nil }) { storage.logBytesMax = usual.storage.logBytesMax }
        guard plan.hasSmallSizes else { return }
        gateway.commandBytesMax = 16 << 10
        gateway.largestCommandBytes = 16 << 10
        shard.remoteAnswerBytesMax = 30 << 10
        shard.remoteOutcomeBytesMax = 30 << 10
        shard.encodedBytesMax = messageBytesMax
        shard.movedBytesMax = 4 << 10
    }

    /// In most seeds the log is compacted soon enough that a node which was away needs a snapshot.
    private mutating func drawLog(_ random: inout SeededRandom) {
        shard.logTailSlots = random.pick([65_536, 0, 16, 64, 400])
        storage.compactionStepSlots = random.pick([1...4, 1...64, 256...1024])
        storage.logBytesMax = random.pick([256 << 20, 256 << 20, 400_000, 120_000])
        storage.snapshotsMax = random.pick([2, 1, 3])
        storage.ledgerWALFramesMax = random.pick([16_384, checkpointFrames * 2])
        // These limits hold however much space is free, so that readers often stop writes.
        storage.readerFreeBytesMin = .max
        // No reader can end during a simulated attempt, since all run on one thread. So the attempts come as often as SQLite looks in a real one.
        storage.readerRetryMilliseconds = 25
        storage.tableWALFramesMax = random.pick([65_536, checkpointFrames * 2])
        storage.reserveBytes = random.pick([100_000, 30_000, 400_000])
        storage.unwrittenEntriesMax = random.pick([65_536, 1, 8, 100])
        storage.unwrittenBytesMax = random.pick([32 << 20, 32 << 20, 20_000])
        storage.cachedBytesMax = random.pick([64 << 20, 0, 5_000])
        group.chosenLagSlotsMax = random.pick([512, 512, 1])
        storage.logSegmentSlots = random.pick([1024, 4, 16])
        storage.replayEntriesMax = random.pick([16_384, 1, 10])
        storage.tableFreePagesKept = random.pick([1024, 0, 4])
        shard.movedElementsMax = random.pick([256, 1, 3])
        runsInlineWork = random.pick([false, true])
        storage.idleScrubPassesMax = random.pick([nil, nil, 1])
        storage.closesTableAtStart = storage.idleScrubPassesMax != nil && random.pick([false, true])
    }
}
