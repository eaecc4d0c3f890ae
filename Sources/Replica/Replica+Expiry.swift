internal import KeyValue
internal import Paxos

/// The group's time, and keys that expire (docs/protocol.md, "Expiry").
extension Replica {
    func withClock(_ envelope: Envelope) -> Envelope {
        let stamp: Stamp
        switch envelope.message {
        case .heartbeat: stamp = clock.time(at: timing.now).map(Stamp.init(rawValue:)) ?? .zero
        case .heartbeatReply, .promise: stamp = timing.stamp
        default: return envelope
        }
        var envelope = envelope
        envelope.clock = stamp
        return envelope
    }

    /// Nil while this replica does not know the time.
    var groupTime: UInt64? { clock.time(at: timing.now) }

    /// Has the keys deleted whose time has come, if this replica leads.
    func expireKeys() {
        if reads.hasPostponed, status.leads == nil { retryPostponed() }
        guard let ballot = status.leads, status.level >= .replicatedSettings else { return }
        let isNew = expiry.ballot != ballot
        if isNew { expiry = KeyExpiry(ballot: ballot) }
        let now = timing.now
        if clock.time(at: now) == nil { expiry.timeIsUnknown() }
        if isNew || clock.isCorrectionDue(at: now), let electorate {
            clock.note(wallClock: timing.stamp, of: group.identity.node, at: now)
            clock.correct(by: electorate, at: now)
        }
        guard let time = clock.time(at: now), let asksAt = expiry.asksAt(besideClients: hasClients), asksAt <= time else { return }
        table.findExpired(at: time, fromStart: expiry.isAnew)
        expiry.asks()
    }

    /// Somebody has asked for something just now.
    private var hasClients: Bool { timing.now - askedAt < .milliseconds(50) }

    /// When a key expires, if this replica leads.
    var expiryDeadline: Instant {
        guard status.leads != nil, expiry.ballot == status.leads, let asksAt = expiry.asksAt(besideClients: hasClients) else {
            return .distantFuture
        }
        // After a pause the time has to be found again, and a quiescent group has no other turn for that.
        if groupTime == nil { return clock.correctionDueAt }
        return asksAt > 0 ? clock.instant(of: asksAt) : .distantFuture
    }

    func heard(_ report: TableExpiry) {
        clock.reaches(report.time, at: timing.now)
        let expired = expiry.heard(report)
        if !expired.isEmpty { say(expired: expired) }
        timing.requestIteration()
    }

    /// Proposes an entry that says what time it is, and deletes these keys.
    private func say(expired keys: [[UInt8]] = []) {
        guard status.leads != nil, let time = clock.time(at: timing.now) else { return }
        expiry.says(time)
        if keys.isEmpty, proposals.updateTimeOfLast(to: time) { return }
        for command in limits.removals(of: keys, at: time) { proposeOwn(command: command) }
    }

    /// Proposes a command of the leader itself. It belongs to no session, and is lost with the leadership.
    func proposeOwn(_ mutation: Mutation) {
        proposeOwn(command: SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: mutation).bytes)
    }

    private func proposeOwn(command: [UInt8]) {
        proposals.addOwn(Proposal(origin: group.identity.node, session: .none, sequence: 0, command: command))
        timing.requestIteration()
    }

    /// Adds the time to a command whose effect depends on it. Returns false if this leader does not know the time yet. Before a command that may
    /// depend on a key whose time has just come, the log says so.
    func addTime(to command: inout [UInt8]) -> Bool {
        guard status.level >= .replicatedSettings else { return true }
        let needsTime = SessionCommand.needsTime(command)
        guard needsTime || expiry.isNeeded else { return true }
        guard let time = clock.time(at: timing.now) else { return !needsTime }
        if expiry.mustSay(time) { say() }
        if needsTime {
            Redelivery.count(in: &command, atLevel: status.level.rawValue)
            SessionCommand.write(time: time, into: &command)
            expiry.says(time)
        }
        return true
    }

    /// An entry that says the time has been applied.
    func saidTime(withKeys: Bool) {
        if withKeys { expiry.applied() }
        retryPostponed()
        timing.requestIteration()
    }

    func postpone(_ read: ReadQueue.Read) {
        let query = reads.takePendingQuery()
        guard read.ballot != nil else {
            // A local read does not wait.
            handOverReads()
            return reads.repeatNow(query, read, table, at: ReadTime(time: clock.time(at: timing.now) ?? 0))
        }
        reads.postpone(query, read)
        if let time = clock.time(at: timing.now), !expiry.hasSaid(time) { say() }
    }

    private func retryPostponed() {
        for (query, read) in reads.takePostponed() {
            if status.leads == read.ballot {
                start(query, read)
            } else {
                answer(.readRefused(read.reader, .notLeader(status.leader?.rawValue)))
            }
        }
    }
}
