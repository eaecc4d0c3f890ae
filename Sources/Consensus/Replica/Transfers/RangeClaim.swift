import DecreePaxos
package import DecreeShardState
package import DecreeSharding

/// Has a shard's leader write the shard's key range into the log, unless the log has it already (docs/internals/moving-keys.md, "A shard's
/// range").
final class RangeClaim {
    private static let retryDelay: TimeSpan = .milliseconds(500)

    private let range: KeyRange
    private var keys: KeyBounds { KeyBounds(range) }
    /// Whether the shard comes from a split, so that its keys have to come from another shard.
    private let awaitsKeysFromSplit: Bool
    private var settings: ShardServer.Settings
    private let replica: Replica
    private let procedures: (any ProcedurePort)?
    private let readTransfers: (@escaping (ServiceReply) -> Void) -> Void
    var connectedNodes: [NodeID] = []
    /// Returns the connection for sending commands to another shard. It is used to ask the shards that get keys from this one.
    var executorOfShard: (ShardID) -> (any CommandExecutor)? = { _ in nil }
    private var knowsMap = false
    private var inquiry: DepartureInquiry?
    private var ballot: Ballot?
    private var ballotSince: Instant = .zero
    /// Whether the log has recorded the shard's current key range. Once true, that does not change while this process runs.
    private var isRangeInLog: Bool = false
    /// Whether the log has recorded any key range, even an outdated one. From then on the table itself refuses keys that have not moved
    /// here yet.
    private var hasAnyRangeInLog: Bool = false
    /// Whether scripts must not use the keys that a merge is to bring to this shard. Until its log has a key range, the table can't tell
    /// whether those keys have arrived, and might report them as absent.
    private var hidesMergedKeys: Bool = false
    private(set) var deadline: Instant = .distantFuture

    init(
        _ range: KeyRange, _ settings: ShardServer.Settings, _ replica: Replica, procedures: (any ProcedurePort)?,
        readTransfers: @escaping (@escaping (ServiceReply) -> Void) -> Void
    ) {
        (self.range, self.settings, awaitsKeysFromSplit) = (range, settings, settings.shard.source != nil)
        self.replica = replica
        self.procedures = procedures
        self.readTransfers = readTransfers
        applySettings(settings)
    }

    /// Whether scripts have to wait until this replica has read the shard's key range from the log, which it is about to do. A script that
    /// used a key from a merge before that would be wrongly remembered as needing several shards.
    var holdsScripts: Bool { hidesMergedKeys && replica.status.level >= .v3 }

    /// How long this replica has led a shard whose log has no key range yet; zero if it does not lead. Nil unless the shard began empty,
    /// and still awaits its range.
    var rangeWaitTime: TimeSpan? {
        guard replica.hasTable, replica.awaitsKeyRange else { return nil }
        return ballot == nil ? .zero : replica.timing.now - ballotSince
    }

    func applySettings(_ next: ShardServer.Settings) {
        settings = next
        hidesMergedKeys = !hasAnyRangeInLog && next.shard.keys.lower.lexicographicallyPrecedes(range.lower)
        procedures?.setServedRanges(keys: hidesMergedKeys ? [range] : next.possibleKeys)
        if hidesMergedKeys, ballot != nil { retry(after: .zero) }
    }

    func mapBecameKnown() {
        knowsMap = true
        retryNowIfAwaitingRange()
    }

    func tick() {
        guard !isRangeInLog else { return }
        // A follower with a read lease runs read-only scripts, so it too has to find out whether the log has a key range.
        let readLeaseBallot: Ballot? = hidesMergedKeys ? replica.status.readsUnder : nil
        let current: Ballot? = replica.status.level >= .v3 ? replica.status.leads ?? readLeaseBallot : nil
        if current != ballot {
            ballot = current
            ballotSince = replica.timing.now
            deadline = current == nil ? .distantFuture : replica.timing.now
        }
        guard replica.timing.now >= deadline else { return }
        deadline = .distantFuture
        if replica.awaitsKeyRange, !proposeFirstRange() { return retry() }
        readTransfers { [weak self] reply in if let self, !isRangeInLog, ballot == current { reconcileWithLog(reply.transfers) } }
    }

    private func retryNowIfAwaitingRange() { if ballot != nil, replica.awaitsKeyRange { retry(after: .zero) } }

    /// Proposes the initial key range of a shard that has begun empty. Returns false if that has to wait.
    private func proposeFirstRange() -> Bool {
        // Wait for the shard map that the cluster has agreed on. This shard may be empty because it has lost all its replicas, and this
        // node's own cluster file may be too old to list the shards to which those replicas had moved keys.
        guard knowsMap, replica.status.leads != nil else { return false }
        guard let command = firstCommand() else { return false }
        replica.proposeLeaderCommand(.transfer(command))
        return true
    }

    private func firstCommand() -> TransferCommand? {
        func command(_ departures: [KeyTransfer]) -> TransferCommand {
            awaitsKeysFromSplit ? .claim(keys, isAwaited: true) : .establish(KeyTransfers(first: keys, departures: departures))
        }
        guard let history = settings.history, !awaitsKeysFromSplit || settings.shard.target != nil else { return command([]) }
        let now = replica.timing.now
        if inquiry?.history != history { inquiry = DepartureInquiry(of: settings.shard, in: history, at: now) }
        inquiry?.askReceivers(executorOfShard) { [weak self] in self?.retryNowIfAwaitingRange() }
        // Receivers ignore a transfer whose attempt number is below one that they have seen. Those numbers were log slots of the lost
        // replicas, so use the wall clock's milliseconds, which exceed any slot.
        guard let departures = inquiry?.transfers(numbered: replica.timing.stamp.rawValue, at: now) else { return nil }
        return inquiry?.haveAllKeysLeft == true ? .establish(KeyTransfers(finished: settings.shard, in: history)) : command(departures)
    }

    private func reconcileWithLog(_ transfers: KeyTransfers?) {
        guard let transfers else { return retry() }
        if let own = transfers.incoming {
            hasAnyRangeInLog = true
            applySettings(settings)
            isRangeInLog = awaitsKeysFromSplit || !own.isFirstRange || own.keys == keys && own.stage == .finished
            guard !isRangeInLog else { return deadline = .distantFuture }
            // Change the logged range only once all peers are connected. A peer connects only if it has the same configured ranges, and has
            // checked at its start that none of its stored keys falls outside them.
            guard settings.peers.allSatisfy(connectedNodes.contains) else { return retry() }
        }
        if replica.status.leads != nil { replica.proposeLeaderCommand(.transfer(.claim(keys, isAwaited: awaitsKeysFromSplit))) }
        if hidesMergedKeys { retry() }
    }

    private func retry(after delay: TimeSpan = RangeClaim.retryDelay) {
        deadline = replica.timing.now + delay
        replica.timing.requestIteration()
    }
}

extension KeyBounds {
    package init(_ range: KeyRange) { self.init(lower: range.lower, upper: range.upper) }
}
