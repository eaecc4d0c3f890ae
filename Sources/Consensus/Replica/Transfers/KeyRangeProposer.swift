import DecreePaxos
package import DecreeShardState
package import DecreeSharding

/// Has a shard's leader write the shard's key range into the log, unless the log has it already (docs/internals/moving-keys.md, "A shard's
/// range").
final class KeyRangeProposer {
    private static let retryDelay: TimeSpan = .milliseconds(500)

    private let configuredRange: KeyRange
    private var configuredBounds: KeyBounds { KeyBounds(configuredRange) }
    /// Whether the shard was created by a split, so that it has to wait for its keys from another shard.
    private let awaitsKeysFromSplit: Bool
    private var settings: ShardServer.Settings
    private let replica: Replica
    private let scriptEngine: (any ProcedurePort)?
    private let queryKeyTransfers: (@escaping (ServiceReply) -> Void) -> Void
    var connectedNodes: [NodeID] = []
    /// Returns the connection for sending commands to another shard. It is used to ask the shards that get keys from this one.
    var executorOfShard: (ShardID) -> (any CommandExecutor)? = { _ in nil }
    private var knowsAgreedShardMap = false
    /// Whether the cluster's map records this node's current data directory. If not, the shard's keys may be in another directory that is
    /// not mounted yet.
    private var isDirectoryClaimed: Bool = false
    private var movedKeysInquiry: MovedKeysLookup?
    private var leaderBallot: Ballot?
    private var ballotChangedAt: Instant = .zero
    /// Whether the log has recorded the shard's current key range. Once true, that does not change while this process runs.
    private var isCurrentRangeInLog: Bool = false
    /// Whether the log has recorded any key range, even an outdated one. From then on the table itself refuses keys that have not moved
    /// here yet.
    private var hasAnyRangeInLog: Bool = false
    /// Whether scripts must not use the keys that a merge is to bring to this shard. Until its log has a key range, the table can't tell
    /// whether those keys have arrived, and might report them as absent.
    private var limitsScriptsToPreMergeRange: Bool = false
    private(set) var deadline: Instant = .distantFuture

    init(
        _ range: KeyRange, _ settings: ShardServer.Settings, _ replica: Replica, scriptEngine: (any ProcedurePort)?,
        queryKeyTransfers: @escaping (@escaping (ServiceReply) -> Void) -> Void
    ) {
        (self.configuredRange, self.settings, awaitsKeysFromSplit) = (range, settings, settings.shard.source != nil)
        self.replica = replica
        self.scriptEngine = scriptEngine
        self.queryKeyTransfers = queryKeyTransfers
        applySettings(settings)
    }

    /// Whether scripts have to wait until this replica has read the shard's key range from the log, which it is about to do. Until then, a
    /// script that used a key from a merge would be wrongly remembered as needing several shards.
    var mustScriptsAwaitKeyRange: Bool { limitsScriptsToPreMergeRange }

    /// How long this replica has led a shard whose log has no key range yet; zero if it does not lead. Nil unless the shard began empty,
    /// and still awaits its range.
    var timeSpentAwaitingRange: TimeSpan? {
        guard replica.hasTable, replica.isServedKeyRangeUnknown else { return nil }
        return leaderBallot == nil ? .zero : replica.timing.now - ballotChangedAt
    }

    func applySettings(_ next: ShardServer.Settings) {
        settings = next
        limitsScriptsToPreMergeRange = !hasAnyRangeInLog && next.shard.keys.lower.lexicographicallyPrecedes(configuredRange.lower)
        scriptEngine?.setServedRanges(keys: limitsScriptsToPreMergeRange ? [configuredRange] : next.possiblyServedKeyRanges)
        if limitsScriptsToPreMergeRange, leaderBallot != nil { scheduleRetry(after: .zero) }
    }

    func shardMapBecameKnown(isDirectoryClaimed: Bool) {
        self.isDirectoryClaimed = isDirectoryClaimed
        knowsAgreedShardMap = true
        retryNowIfAwaitingRange()
    }

    func tick() {
        guard !isCurrentRangeInLog else { return }
        // A follower with a read lease runs read-only scripts, so it too has to find out whether the log has a key range.
        let readLeaseBallot = limitsScriptsToPreMergeRange ? replica.status.ballotForReads : nil
        let current = replica.status.level >= .floor ? replica.status.leads ?? readLeaseBallot : nil
        if current != leaderBallot {
            leaderBallot = current
            ballotChangedAt = replica.timing.now
            deadline = current == nil ? .distantFuture : replica.timing.now
        }
        guard replica.timing.now >= deadline else { return }
        deadline = .distantFuture
        if replica.isServedKeyRangeUnknown, !tryProposeInitialRange() { return scheduleRetry() }
        queryKeyTransfers { [weak self] reply in
            if let self, !isCurrentRangeInLog, leaderBallot == current { proposeRangeUnlessInLog(reply.decodedKeyTransfers) }
        }
    }

    private func retryNowIfAwaitingRange() { if leaderBallot != nil, replica.isServedKeyRangeUnknown { scheduleRetry(after: .zero) } }

    /// Proposes the initial key range of a shard that has begun empty. Returns false if that has to wait.
    private func tryProposeInitialRange() -> Bool {
        // Wait for the shard map that the cluster has agreed on. This shard may be empty because it has lost all its replicas, and this
        // node's own cluster file may be too old to list the shards to which those replicas had moved keys.
        guard knowsAgreedShardMap, replica.status.leads != nil else { return false }
        guard let command = initialRangeCommand() else { return false }
        replica.proposeInternalCommand(.transfer(command))
        return true
    }

    private func initialRangeCommand() -> TransferCommand? {
        func command(_ departures: [KeyTransfer]) -> TransferCommand? {
            if awaitsKeysFromSplit { return .claim(configuredBounds, isAwaited: true) }
            return isDirectoryClaimed ? .restoreRanges(KeyTransfers(first: configuredBounds, departures: departures)) : nil
        }
        guard let history = settings.splitAndMergeHistory, !awaitsKeysFromSplit || settings.shard.target != nil else { return command([]) }
        let now = replica.timing.now
        if movedKeysInquiry?.history != history { movedKeysInquiry = MovedKeysLookup(of: settings.shard, in: history, at: now) }
        movedKeysInquiry?.askReceiversForProgress(executorOfShard) { [weak self] in self?.retryNowIfAwaitingRange() }
        // Use the wall clock's milliseconds as the attempt number. Receivers ignore attempts below one that they have seen, and the lost
        // replicas numbered theirs by log slot, which is always less.
        guard let departures = movedKeysInquiry?.outgoingTransfers(attemptNumber: replica.timing.wallClockStamp.rawValue, at: now) else {
            return nil
        }
        return movedKeysInquiry?.haveAllKeysMovedAway == true
            ? .restoreRanges(KeyTransfers(finished: settings.shard, in: history)) : command(departures)
    }

    private func proposeRangeUnlessInLog(_ transfers: KeyTransfers?) {
        guard let transfers else { return scheduleRetry() }
        if let own = transfers.initialTransfer {
            hasAnyRangeInLog = true
            applySettings(settings)
            isCurrentRangeInLog = awaitsKeysFromSplit || !own.isInitialRange || own.keys == configuredBounds && own.stage == .finished
            guard !isCurrentRangeInLog else { return deadline = .distantFuture }
            // Change the key range in the log only once all peers are connected. That proves that they agree: a peer connects only if it
            // has the same configured ranges, and has checked at its start that none of its stored keys falls outside them.
            guard settings.peers.allSatisfy(connectedNodes.contains) else { return scheduleRetry() }
        }
        if replica.status.leads != nil {
            replica.proposeInternalCommand(.transfer(.claim(configuredBounds, isAwaited: awaitsKeysFromSplit)))
        }
        if limitsScriptsToPreMergeRange { scheduleRetry() }
    }

    private func scheduleRetry(after delay: TimeSpan = KeyRangeProposer.retryDelay) {
        deadline = replica.timing.now + delay
        replica.timing.scheduleEndOfIteration()
    }
}

extension KeyBounds {
    package init(_ range: KeyRange) { self.init(lower: range.lower, upper: range.upper) }
}
