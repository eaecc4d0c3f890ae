import DecreePaxos
package import DecreeShardState
package import DecreeSharding

/// Has a shard's leader write the shard's range into the log, where the log lacks it (docs/internals/moving-keys.md, "A shard's range").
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
    /// Finds the shards that get keys from this one.
    var executorOfShard: (ShardID) -> (any CommandExecutor)? = { _ in nil }
    private var knowsMap = false
    private var inquiry: DepartureInquiry?
    private var ballot: Ballot?
    private var ballotSince: Instant = .zero
    /// Whether the log has the shard's range. Once true, that does not change while this process runs.
    private var isRangeInLog: Bool = false
    /// Whether the log has this range or an earlier one. The table then refuses the keys that have not arrived.
    private var hasAnyRangeInLog: Bool = false
    /// Whether scripts must not use the keys that the map merges into this shard. Without a range in its log, the table might take those
    /// keys for absent.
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

    /// Whether scripts have to wait until the leader has read the range, which it is about to do. A script that used a merged key now would
    /// be remembered as one that needs several shards.
    var holdsScripts: Bool { hidesMergedKeys && replica.status.level >= .v3 }

    /// How long this replica has waited for its range as the leader; zero if it does not lead. Nil unless it awaits its range.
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
        // A follower with a read lease runs scripts too, so it also has to find out whether the log has a range.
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

    /// Proposes the first range of an empty group. Returns false if that has to wait.
    private func proposeFirstRange() -> Bool {
        // Wait for the agreed map. An outdated cluster file may lack shards to which a lost group of this shard has given keys.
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
        // Number the attempts by the wall clock's milliseconds. No group has used that many slots, so the receivers take these attempts for
        // later than the lost group's.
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
            // Change the range only once all peers are connected. A connected peer has started with these ranges, and has found no stored
            // key that they would hide.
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
