import DecreePaxos
package import DecreeShardState
package import DecreeSharding

/// Has a shard's leader write the shard's range into the log, where the log lacks it (docs/internals/moving-keys.md, "A shard's range").
final class RangeClaim {
    private static let retryDelay: TimeSpan = .milliseconds(500)

    private let range: KeyRange
    private var keys: KeyBounds { KeyBounds(range) }
    /// The keys have yet to come from another shard.
    private let isAwaited: Bool
    private var settings: ShardServer.Settings
    private let replica: Replica
    private let procedures: (any ProcedurePort)?
    private let readTransfers: (@escaping (ServiceReply) -> Void) -> Void
    var connectedNodes: [NodeID] = []
    /// Finds the shards that get keys from this one.
    var shard: (ShardID) -> (any CommandExecutor)? = { _ in nil }
    private var knowsMap = false
    private var inquiry: DepartureInquiry?
    private var ballot: Ballot?
    private var ballotSince: Instant = .zero
    /// The log has the range. That does not change while this process runs.
    private var isRecorded: Bool = false
    /// The log has this range or an earlier one, so the table refuses the keys that have not arrived.
    private var hasSomeRange: Bool = false
    /// The map merges keys into the shard, and its table might take them for absent. So scripts must not use them here.
    private var hidesMergedKeys: Bool = false
    private(set) var deadline: Instant = .distantFuture

    init(
        _ range: KeyRange, _ settings: ShardServer.Settings, _ replica: Replica, procedures: (any ProcedurePort)?,
        readTransfers: @escaping (@escaping (ServiceReply) -> Void) -> Void
    ) {
        (self.range, self.settings, isAwaited) = (range, settings, settings.shard.source != nil)
        self.replica = replica
        self.procedures = procedures
        self.readTransfers = readTransfers
        use(settings)
    }

    /// The leader is about to know more. A script that strayed now would be taken for one across shards from then on.
    var holdsScripts: Bool { hidesMergedKeys && replica.status.level >= .v3 }

    /// Nil unless the replica awaits its range. Only a leader counts the time.
    var wait: TimeSpan? {
        guard replica.hasTable, replica.awaitsRange else { return nil }
        return ballot == nil ? .zero : replica.timing.now - ballotSince
    }

    func use(_ next: ShardServer.Settings) {
        settings = next
        hidesMergedKeys = !hasSomeRange && next.shard.keys.lower.lexicographicallyPrecedes(range.lower)
        procedures?.use(keys: hidesMergedKeys ? [range] : next.possibleKeys)
        if hidesMergedKeys, ballot != nil { retry(after: .zero) }
    }

    func mapIsKnown() {
        knowsMap = true
        wake()
    }

    func tick() {
        guard !isRecorded else { return }
        // The holder of a read lease runs scripts too, so it has to know whether the log has a range.
        let ofHolder: Ballot? = hidesMergedKeys ? replica.status.readsUnder : nil
        let current: Ballot? = replica.status.level >= .v3 ? replica.status.leads ?? ofHolder : nil
        if current != ballot {
            ballot = current
            ballotSince = replica.timing.now
            deadline = current == nil ? .distantFuture : replica.timing.now
        }
        guard replica.timing.now >= deadline else { return }
        deadline = .distantFuture
        if replica.awaitsRange, !establish() { return retry() }
        readTransfers { [weak self] reply in if let self, !isRecorded, ballot == current { compare(reply.transfers) } }
    }

    private func wake() { if ballot != nil, replica.awaitsRange { retry(after: .zero) } }

    /// Proposes the first range of an empty group. Returns false if that has to wait.
    private func establish() -> Bool {
        // An outdated cluster file may lack shards to which a lost group of this shard has given keys.
        guard knowsMap, replica.status.leads != nil else { return false }
        guard let command = firstCommand() else { return false }
        replica.proposeOwn(.transfer(command))
        return true
    }

    private func firstCommand() -> TransferCommand? {
        func command(_ departures: [KeyTransfer]) -> TransferCommand {
            isAwaited ? .claim(keys, isAwaited: true) : .establish(KeyTransfers(first: keys, departures: departures))
        }
        guard let history = settings.history, !isAwaited || settings.shard.target != nil else { return command([]) }
        let now = replica.timing.now
        if inquiry?.history != history { inquiry = DepartureInquiry(of: settings.shard, in: history, at: now) }
        inquiry?.ask(shard) { [weak self] in self?.wake() }
        // No group has used as many slots as there have been milliseconds. So the receivers take this group's attempts for later ones.
        guard let departures = inquiry?.transfers(numbered: replica.timing.stamp.rawValue, at: now) else { return nil }
        return inquiry?.isEmptied == true ? .establish(KeyTransfers(finished: settings.shard, in: history)) : command(departures)
    }

    private func compare(_ transfers: KeyTransfers?) {
        guard let transfers else { return retry() }
        if let own = transfers.incoming {
            hasSomeRange = true
            use(settings)
            isRecorded = isAwaited || !own.isFirstRange || own.keys == keys && own.stage == .finished
            guard !isRecorded else { return deadline = .distantFuture }
            // A connected peer has started with these ranges, and has found no key that they would hide.
            guard settings.peers.allSatisfy(connectedNodes.contains) else { return retry() }
        }
        if replica.status.leads != nil { replica.proposeOwn(.transfer(.claim(keys, isAwaited: isAwaited))) }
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
