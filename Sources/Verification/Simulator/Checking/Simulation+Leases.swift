import DecreeCheckers
import DecreePaxos
import DecreeReplica
import DecreeSharding

extension Simulation {
    /// Whether any read of this run may use a lease. The last release does so by default.
    var mayUseLeases: Bool {
        options.switchesReads || (cluster.settings.reads ?? .byDefault(at: startsWithLastRelease ? .floor : .newest)) != .quorum
    }

    /// Whether reads may use leases, and the clocks keep the bound that leases need.
    var areLeasesSafe: Bool { mayUseLeases && now >= clocksKeptBoundSince }

    /// Whether plain reads may be stale, because they use leases while clocks break the bound. Scenarios get no such exception: some exist
    /// to show stale reads.
    var mayReadsBeStale: Bool { mayUseLeases && now < clocksKeptBoundSince && options.scenario == nil }

    func leads(_ ballot: Ballot, knowing known: Slot, shard ordinal: Int) {
        statistics.leaderships += 1
        leadership.recordElection(ofShard: ordinal, at: now)
        leases[ordinal].leads(ballot)
        if let problem = votes[ordinal].leads(ballot, knowing: known) { fail("\(problem) (\(cluster.shards[ordinal].name))") }
        checkLeases(ordinal, besides: ballot.node)
    }

    func checkLeases(_ ordinal: Int, besides own: NodeID) {
        for node in nodes where node.id != own {
            if let server = node.process?.shards[ordinal].openServer { checkLease(ordinal, of: server) }
        }
    }

    func checkLease(_ ordinal: Int, of server: ShardServer) {
        checkLease(ordinal, of: server, server.report, shown: chosen[ordinal].lastSlot)
    }

    /// Checks the other replicas' horizons at the moment when `first` is the only replica that has applied the slots after `former`.
    func checkHorizons(_ ordinal: Int, appliedBy first: NodeID, after former: Slot) {
        let others: [(server: ShardServer, report: ShardReport)] = nodes.filter { $0.id != first }.compactMap { node in
            node.process?.shards[ordinal].openServer.map { ($0, $0.report) }
        }
        let applied = chosen[ordinal].lastSlot
        freshness[ordinal].shows(former.next...applied, at: now)
        let shown = others.reduce(applied) { max($0, $1.report.chosenUpTo) }
        for (server, report) in others {
            checkLease(ordinal, of: server, report, shown: shown)
            if report.role == .leader, report.chosenUpTo < applied, report.lastPossiblyChosenSlot >= applied {
                statistics.earlyChoices += max(former, report.chosenUpTo).distance(to: applied)
            }
        }
    }

    /// Checks a message by which a leader lets followers apply slots early, or tells them how fresh they are.
    func horizonProblem(_ message: Message, of server: ShardServer, shard ordinal: Int) -> String? {
        switch message {
        case .mark(let mark):
            let report = server.report
            guard report.role == .leader else { return nil }
            if report.lastPossiblyChosenSlot < mark.upTo {
                return "horizons: slot \(mark.upTo) is marked, and reads wait only for \(report.lastPossiblyChosenSlot)"
            }
            let isChanging = hasOpenConfiguration(ordinal, at: mark.ballot.node, report, through: mark.upTo)
            return isChanging ? "horizons: the mark of slot \(mark.upTo) covers a change of members" : nil
        case .heartbeat(let heartbeat) where heartbeat.echoedProbe != nil && heartbeat.horizon < chosen[ordinal].lastSlot:
            guard areLeasesSafe, server.report.holdsLeaderLease else { return nil }
            return "horizons: a heartbeat names slot \(heartbeat.horizon), and \(chosen[ordinal].lastSlot) is applied"
        default: return nil
        }
    }

    private func checkLease(_ ordinal: Int, of server: ShardServer, _ report: ShardReport, shown: Slot) {
        if clocksKeptBoundSince == .zero, let staleness = report.tableStaleness,
            let problem = freshness[ordinal].problem(
                at: server.settings.localNode, appliedUpTo: report.appliedUpTo, staleness: staleness, now: now)
        {
            fail("\(problem) (\(cluster.shards[ordinal].name))")
        }
        guard report.holdsLeaderLease || report.holdsReadLease, let problem = leaseProblem(ordinal, server.settings, report, shown: shown)
        else {
            return
        }
        fail("\(problem) (\(cluster.shards[ordinal].name))")
    }

    /// Checks a replica that holds a lease. `shown` is the highest slot that any replica considers chosen.
    private func leaseProblem(_ ordinal: Int, _ settings: ShardServer.Settings, _ report: ShardReport, shown: Slot) -> String? {
        if (settings.cluster.reads ?? .byDefault(at: report.featureLevel)) == .quorum {
            let isOnlyVoter = report.holdsLeaderLease && votes[ordinal].isQuorum(1, at: report.chosenUpTo.next)
            return isOnlyVoter ? nil : "leases: one is held, where reads ask a quorum"
        }
        if report.holdsReadLease, report.incarnation.isWitness { return "witnesses: \(settings.localNode) holds a read lease" }
        guard areLeasesSafe else { return nil }
        // A new leader has its lease before it answers reads.
        if report.lastPossiblyChosenSlot < shown, report.holdsReadLease || leases[ordinal].readable == report.promisedBallot {
            return
                "horizons: \(settings.localNode) may answer reads as of slot \(report.lastPossiblyChosenSlot), and slot \(shown) is shown"
        }
        guard report.holdsReadLease else {
            return leases[ordinal].holds(report.promisedBallot, votes[ordinal].governing(report.chosenUpTo.next), at: now)
        }
        if hasOpenConfiguration(ordinal, at: settings.localNode, report, through: report.lastPossiblyChosenSlot)
            || report.isMemberChangePending
        {
            return "read leases: \(settings.localNode) holds one while members change"
        }
        if let leader = node(report.promisedBallot.node).process?.shards[ordinal].openServer?.report, leader.role == .leader,
            !leader.readLeaseHolders.contains(settings.localNode)
        {
            return "read leases: \(settings.localNode) holds one, and its leader does not wait for it"
        }
        return leases[ordinal].holdsReadLease(
            settings.localNode, of: report.promisedBallot, votes[ordinal].governing(report.chosenUpTo.next), at: now)
    }

    /// Whether the replica has synced a configuration of its ballot that it does not know to be chosen.
    private func hasOpenConfiguration(_ ordinal: Int, at id: NodeID, _ report: ShardReport, through last: Slot) -> Bool {
        stride(from: report.chosenUpTo.next, through: last, by: 1).contains { slot in
            guard let entry = node(id).acceptors[ordinal].row(at: slot), case .configuration = entry.content else { return false }
            return entry.ballot == report.promisedBallot
        }
    }
}
