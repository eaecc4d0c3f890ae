import DecreePaxos
import DecreeReplica

/// Checks that every queue of one shard on one node stays within its bound.
struct LoadCheck {
    private let limits: DecreePaxos.Settings
    private let shard: ShardLimits
    /// No client writes a larger entry.
    private let entryBytesMax: Int
    private static let entryBytesMin = 32

    init(_ limits: SimulationLimits) {
        self.limits = limits.group
        shard = limits.shard
        entryBytesMax = limits.gateway == SimulationLimits().gateway ? 16 << 10 : limits.messageBytesMax
    }

    /// Checks the bounds, which must hold at the end of each event loop iteration.
    func problem(_ load: ShardQueueLengths) -> String? {
        var problem: String?
        func bound(_ name: StaticString, _ number: Int, _ max: Int) {
            if number > max { problem = "bounds: \(name): \(number), and \(max) is the most" }
        }
        // The leader adds its own proposals for key expiry: at most one before each client's proposal, and a few that name keys.
        bound("proposals", load.queuedProposals, 2 * shard.queuedProposalsMax + 10)
        bound("bytes of proposals", load.queuedProposalBytes, shard.queuedProposalBytesMax + 1 << 20)
        bound("reads", load.readsWaitingAtReplica, shard.readsWaitingAtReplicaMax)
        // One more, for the command that opens the session or keeps it alive.
        bound("writes of clients", load.unansweredClientWrites, shard.unansweredClientWritesMax + 1)
        bound("reads of clients", load.unansweredClientReads, shard.unansweredClientReadsMax)
        let group = load.paxosQueueLengths
        let message = max(limits.messageBytesMax, entryBytesMax)
        // The replica forgets applied entries while there are too many, or too many bytes, until only entries that are not applied remain.
        bound("applied entries in memory", group.retainedEntryCount, limits.retainedEntriesMax)
        if group.unappliedSlotCount + group.open == 0 {
            bound("bytes of applied entries in memory", group.logBytes, limits.retainedBytesMax)
        }
        // A replica accepts nothing more while its table is this far behind. One more message may arrive, and α slots are open.
        let run = message / Self.entryBytesMin
        bound("entries not applied", group.unappliedSlotCount, 4 * limits.applyQueueEntriesMax + limits.alpha + run)
        // A follower learns a little later than its leader which slots are chosen.
        bound("open slots", group.open, 2 * limits.alpha + run)
        bound("slots proposed and not chosen", group.unchosenSlotCount, limits.alpha)
        bound("runs out of order", group.outOfOrderAcceptCount, limits.alpha)
        bound("bytes out of order", group.outOfOrderBytes, limits.bytesInFlightMax)
        // A leader stops at the bound, and may have to recover the same amount again. A replica whose table lags accepts twice as much. One
        // leader's open slots stay in memory alongside what the next leaders send.
        bound("bytes of the log in memory", group.logBytes, 6 * limits.leaderLogBytesMax + limits.bytesInFlightMax + message)
        // The last message may exceed the bound.
        bound("bytes on the way to a peer", group.bytesInFlight, limits.bytesInFlightMax + message)
        return problem
    }

    /// Checks that the queues are empty, as they must be once everything is answered and every node has caught up. Anything left is a leak.
    func remainder(_ load: ShardQueueLengths) -> String? {
        let group = load.paxosQueueLengths
        let left = [
            ("proposals", load.queuedProposals), ("bytes of proposals", load.queuedProposalBytes), ("reads", load.readsWaitingAtReplica),
            ("reads of the ledger", load.ledgerReadsForPeers), ("writes of clients", load.unansweredClientWrites),
            ("reads of clients", load.unansweredClientReads),
            ("local reads", load.pendingLocalReads), ("handovers", load.leaderHandoverWaiters),
            ("messages to itself", load.loopbackMessages),
            ("entries not applied", group.unappliedSlotCount), ("slots not chosen", group.unchosenSlotCount),
            ("runs out of order", group.outOfOrderAcceptCount),
            ("bytes out of order", group.outOfOrderBytes), ("bytes on the way to a peer", group.bytesInFlight),
            ("pending claims", group.pendingClaims),
        ].filter { $0.1 != 0 }
        if left.isEmpty { return nil }
        return "bounds: no request is open, and there are " + left.map { "\($0.1) \($0.0)" }.joined(separator: ", ")
    }
}
