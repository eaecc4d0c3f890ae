/// A node's quiescent groups. One shared heartbeat to each peer keeps their leaders in office and renews their leases, without a step of
/// any group (docs/internals/quiescence.md).
///
/// The driver calls `remove` before each step of a quiescent group, and `add` after each step that leaves it quiescent. So a group
/// knows every lease that was granted on its behalf before it decides anything.
package struct NodeLeases: Hashable, Sendable {
    /// What the caller has to do: messages to send, and groups to wake.
    package struct Output: Sendable {
        package var messages: [(message: NodeMessage, to: NodeID)] = []
        /// The numbers of the groups that have to leave quiescence, by `Input.quiescenceEndWanted`. Ascending. A delay in waking them is safe.
        package var wake: [UInt16] = []
    }

    private struct LedGroup: Hashable, Sendable {
        let since: Instant
        /// How many followers make a quorum with the leader.
        let followersForQuorum: Int
        let usesLease: Bool
        var followers: [LeaseGrantor]

        /// Until when this node has certainly led: the end of its lease, or else the last heartbeat that a quorum has answered. It is zero
        /// without a quorum.
        var ledUntil: Instant {
            guard followersForQuorum > 0 else { return .distantFuture }
            let times = followers.lazy.map { usesLease ? $0.grantedLeaseEnd : $0.echoedSendTime }
            return times.filter { time in times.count { $0 >= time } >= followersForQuorum }.max() ?? .zero
        }
    }

    /// The groups of one kind, with or without a lease, that the next heartbeats name.
    private struct NamedGroups {
        var byPeer: [NodeID: GroupBitSet] = [:]
        /// Probes that arrived before this time may be echoed, since this node has certainly led all these groups until then.
        var ledUntil = Instant.distantFuture

        mutating func add(_ number: UInt16, _ group: LedGroup, ledUntil end: Instant) {
            ledUntil = min(ledUntil, end)
            for follower in group.followers { byPeer[follower.node, default: GroupBitSet()].insert(number) }
        }
    }

    /// For each peer, a clock reading (probe) that is too recent to be echoed yet. A newer reading does not replace it: otherwise the
    /// stored one might always be too recent.
    private struct WaitingProbes: Hashable, Sendable {
        private var probes: [NodeID: PeerClockReading] = [:]

        /// Returns the peer's probe for the next heartbeat to echo. It must have arrived before `ledUntil`.
        mutating func takeProbeToEcho(of node: NodeID, newest: PeerClockReading?, ledUntil: Instant) -> ProcessTime? {
            guard let newest else { return nil }
            let waiting = probes.removeValue(forKey: node) ?? newest
            if newest.arrivedAt < ledUntil { return newest.time }
            let isConfirmed = waiting.arrivedAt < ledUntil
            probes[node] = isConfirmed ? newest : waiting
            return isConfirmed ? waiting.time : nil
        }
    }

    private struct LeaseGrantor: Hashable, Sendable {
        let node: NodeID
        var echoedSendTime: Instant
        var grantedLeaseEnd: Instant
        var repliedAt: Instant
        /// When the follower's read lease ends. Nil if it has none.
        var readLeaseEnd: Instant?
    }

    private struct PeerClockReading: Hashable, Sendable {
        let time: ProcessTime
        let arrivedAt: Instant
    }

    private struct FollowedGroup: Hashable, Sendable {
        let leader: NodeID
        let heartbeatID: HeartbeatGroupID
        var lastContactAt: Instant
        var readLease: HeldReadLease?
        /// Whether this replica is the preferred leader, and has told its leader that it is starved of CPU. Once that is over, the group
        /// has to wake, so that the leader learns of it.
        let wakesWhenStarvationEnds: Bool
        /// Whether the replica's `GrantRecord` is durable.
        let mayGrant: Bool
        var grantedUntil = Instant.zero
        var echoedProbe: Instant?
    }

    private let process: UInt64
    private var settings: Settings
    /// The quiescent groups that this node leads and follows, by `HeartbeatGroupID.number`.
    private var ledGroups: [UInt16: LedGroup] = [:]
    private var followedGroups: [UInt16: FollowedGroup] = [:]
    private var newestProbes: [NodeID: PeerClockReading] = [:]
    private var probesAwaitingLease = WaitingProbes()
    private var probesAwaitingQuorum = WaitingProbes()
    /// No lease is trusted before this moment, since it may predate a pause of the machine.
    private var trustsLeasesFrom = Instant.zero

    /// `process` is a random number that no other start of this node has.
    package init(process: UInt64, settings: Settings) {
        self.process = process
        self.settings = settings
    }

    /// Returns a group's ID in shared heartbeats. `number` must belong to one group for as long as the process runs.
    package func heartbeatID(_ number: UInt16) -> HeartbeatGroupID { HeartbeatGroupID(process: process, number: number) }

    // MARK: Groups

    package mutating func add(_ group: Group) {
        guard let number = group.heartbeatID?.number, let quiescence = group.quiescence else { return }
        switch quiescence {
        case .leads(let since):
            guard let leadership = group.leadership, let configuration = group.configuration else { return }
            let followers = leadership.followers.compactMap { peer -> LeaseGrantor? in
                guard peer.isQuiescent, let echoedSendTime = peer.echoedSendTime, let end = peer.grantedLeaseEnd,
                    let repliedAt = peer.repliedAt
                else {
                    return nil
                }
                return LeaseGrantor(
                    node: peer.node, echoedSendTime: echoedSendTime, grantedLeaseEnd: end, repliedAt: repliedAt,
                    readLeaseEnd: peer.readLeaseState.endsAt)
            }
            ledGroups[number] = LedGroup(
                since: since, followersForQuorum: configuration.quorum - (group.isVoter ? 1 : 0), usesLease: group.usesLeases,
                followers: followers)
        case .follows(let leader, let heartbeatID):
            followedGroups[number] = FollowedGroup(
                leader: leader, heartbeatID: heartbeatID, lastContactAt: group.electionTimer.lastContactAt,
                readLease: group.acceptor.readLease,
                wakesWhenStarvationEnds: group.preferredLeader == group.identity.node && group.settings.starvationFactor > 1,
                mayGrant: group.grantRecord == .durable)
        }
    }

    package mutating func remove(_ group: inout Group) {
        guard let number = group.heartbeatID?.number else { return }
        update(&group)
        ledGroups[number] = nil
        followedGroups[number] = nil
    }

    /// Copies the leases, contact times and staleness bound that shared heartbeats have renewed into a quiescent group.
    package func update(_ group: inout Group) {
        guard let number = group.heartbeatID?.number else { return }
        var isRenewed = false
        for follower in ledGroups[number]?.followers ?? [] {
            guard let index = group.leadership?.followers.firstIndex(where: { $0.node == follower.node }) else { continue }
            if group.leadership?.followers[index].echoedSendTime != follower.echoedSendTime { isRenewed = true }
            group.leadership?.followers[index].recordSharedHeartbeatReply(
                echoedSendTime: follower.echoedSendTime, grantedLeaseEnd: follower.grantedLeaseEnd, repliedAt: follower.repliedAt)
            if let end = follower.readLeaseEnd { group.recordReadLease(at: index, until: end) }
        }
        if isRenewed, let quorumConfirmedAt = group.quorumConfirmedAt, quorumConfirmedAt < .distantFuture {
            group.recordFreshness(freshAsOf: quorumConfirmedAt)
        }
        guard let entry = followedGroups[number] else { return }
        group.grantedLease.extend(for: group.electionTimer.leaderBallot, until: entry.grantedUntil)
        group.electionTimer.restartTimeout(from: entry.lastContactAt)
        group.acceptor.readLease = entry.readLease
        if let probe = entry.echoedProbe { group.recordFreshness(freshAsOf: probe) }
    }

    // MARK: Time

    /// Call this once per heartbeat interval. `backoff` and `starvationFactor` are the factors of the whole node.
    package mutating func tick(at now: Instant, backoff: Int64 = 1, starvationFactor: Int64 = 1) -> Output {
        settings.timeoutBackoffFactor = backoff
        guard now >= trustsLeasesFrom else { return Output(wake: (Array(ledGroups.keys) + followedGroups.keys).sorted()) }
        var output = Output()
        var withLease = NamedGroups()
        var withoutLease = NamedGroups()
        var withHolders: [UInt16] = []
        let (lapsedBefore, silentBefore) = (now - settings.backoffExtraTime, now - settings.peerTimeout)
        for (number, entry) in ledGroups where entry.since < now {
            let ledUntil = entry.ledUntil
            let hasRecentQuorum = ledUntil > (entry.usesLease ? lapsedBefore : lapsedBefore - settings.lease)
            if !hasRecentQuorum || entry.followers.contains(where: { $0.repliedAt < silentBefore }) {
                output.wake.append(number)
            } else if entry.usesLease {
                withLease.add(number, entry, ledUntil: ledUntil)
                if now < ledUntil, entry.followers.contains(where: { $0.readLeaseEnd != nil }) { withHolders.append(number) }
            } else {
                // A follower that makes a quorum with the leader confirms it by accepting the echo of its probe.
                withoutLease.add(number, entry, ledUntil: entry.followersForQuorum > 1 ? ledUntil : .distantFuture)
            }
        }
        // Wake a followed group now if its election timeout would expire before the next tick.
        let nextTick = now + settings.heartbeatInterval
        let contactNeededSince = nextTick - settings.electionTimeout
        for (number, entry) in followedGroups {
            let isElectionDue = entry.lastContactAt < contactNeededSince && entry.grantedUntil < nextTick
            if isElectionDue || entry.wakesWhenStarvationEnds && starvationFactor == 1 { output.wake.append(number) }
        }
        output.wake.sort()
        let grants = renewReadLeases(in: withHolders)
        for node in Set(withLease.byPeer.keys).union(withoutLease.byPeer.keys).sorted() {
            let newest = newestProbes[node]
            let message = NodeHeartbeat(
                sentAt: processTime(now), lease: settings.lease * backoff, groups: withLease.byPeer[node] ?? GroupBitSet(),
                echoedProbe: probesAwaitingLease.takeProbeToEcho(of: node, newest: newest, ledUntil: withLease.ledUntil),
                readGrants: grants[node],
                withoutLease: withoutLease.byPeer[node].map {
                    GroupsWithoutLease(
                        groups: $0,
                        echoedProbe: probesAwaitingQuorum.takeProbeToEcho(of: node, newest: newest, ledUntil: withoutLease.ledUntil))
                })
            output.messages.append((.heartbeat(message), node))
        }
        return output
    }

    private mutating func renewReadLeases(in numbers: [UInt16]) -> [NodeID: NodeReadGrants] {
        var grants: [NodeID: NodeReadGrants] = [:]
        for number in numbers {
            guard let entry = ledGroups[number] else { continue }
            for (index, follower) in entry.followers.enumerated() {
                var ends: [Instant] { entry.followers.filter { $0.node != follower.node }.map(\.grantedLeaseEnd) }
                guard let end = follower.readLeaseEnd, let start = newestProbes[follower.node]?.arrivedAt,
                    let span = settings.readLease(from: start, otherGrants: ends, followersForQuorum: entry.followersForQuorum)
                else { continue }
                ledGroups[number]?.followers[index].readLeaseEnd = max(end, start + settings.grantDuration(for: span))
                grants[follower.node, default: NodeReadGrants(lease: span)].insert(number, lease: span)
            }
        }
        return grants
    }

    /// Distrusts all current leases after the machine was paused, since the clock that measures them stood still.
    package mutating func machinePauseDetected(at now: Instant) { trustsLeasesFrom = now + settings.lease }

    private func processTime(_ now: Instant) -> ProcessTime { ProcessTime(process: process, instant: now) }

    private func ownInstant(of time: ProcessTime?) -> Instant? { time.flatMap { $0.process == process ? $0.instant : nil } }

    // MARK: Messages

    /// Handles a peer's message. The caller must read `now` after the message has been received.
    package mutating func received(_ message: NodeMessage, from node: NodeID, at now: Instant) -> Output {
        switch message {
        case .heartbeat(let message): Output(messages: [(.reply(grantLeases(message, to: node, now)), node)])
        case .reply(let message): Output(wake: renewLeases(message, from: node, now))
        case .round: Output()
        }
    }

    private mutating func grantLeases(_ message: NodeHeartbeat, to leader: NodeID, _ now: Instant) -> NodeHeartbeatReply {
        var granted = GroupBitSet()
        let until = now + settings.grantDuration(for: message.lease)
        let probeWithLease = ownInstant(of: message.echoedProbe)
        let probeWithoutLease = ownInstant(of: message.withoutLease?.echoedProbe)
        // An overloaded leader asks for more than the usual lease, only so that its followers start no election. That holds in every mode.
        let isBackingOff = message.lease > settings.lease
        followedGroups.mutateValues { _, entry in
            guard entry.leader == leader, entry.heartbeatID.process == message.sentAt.process else { return }
            let usesLease = message.groups.contains(entry.heartbeatID.number)
            guard usesLease ? entry.mayGrant : message.withoutLease?.groups.contains(entry.heartbeatID.number) == true else { return }
            entry.lastContactAt = now
            if usesLease || isBackingOff { entry.grantedUntil = max(entry.grantedUntil, until) }
            let probe = usesLease ? probeWithLease : probeWithoutLease
            if let probe { entry.echoedProbe = max(entry.echoedProbe ?? probe, probe) }
            granted.insert(entry.heartbeatID.number)
            guard let probe, let grants = message.readGrants, grants.groups.contains(entry.heartbeatID.number), let held = entry.readLease,
                probe > held.firstGrantProbe
            else { return }
            entry.readLease?.endsAt = max(held.endsAt, probe + grants.lease)
        }
        return NodeHeartbeatReply(sentAt: message.sentAt, groups: granted, probe: processTime(now))
    }

    /// Renews the leases that a peer's reply grants. Returns the groups that have to wake, because their replica on that peer is no longer
    /// quiescent.
    private mutating func renewLeases(_ message: NodeHeartbeatReply, from node: NodeID, _ now: Instant) -> [UInt16] {
        let sentAt = message.sentAt.instant
        guard message.sentAt.process == process, sentAt <= now else { return [] }
        newestProbes[node] = PeerClockReading(time: message.probe, arrivedAt: now)
        var wake: [UInt16] = []
        ledGroups.mutateValues { number, entry in
            // Ignore a heartbeat from before the group became quiescent, since the group may have had another ballot then.
            guard entry.since < sentAt, let index = entry.followers.firstIndex(where: { $0.node == node }) else { return }
            guard message.groups.contains(number) else { return wake.append(number) }
            entry.followers[index].echoedSendTime = max(entry.followers[index].echoedSendTime, sentAt)
            entry.followers[index].repliedAt = now
            guard entry.usesLease else { return }
            entry.followers[index].grantedLeaseEnd = max(entry.followers[index].grantedLeaseEnd, sentAt + settings.lease)
        }
        return wake.sorted()
    }
}

extension Group {
    /// Records that the table is fresh as of `moment`. The table of a quiescent replica holds everything that is chosen.
    fileprivate mutating func recordFreshness(freshAsOf moment: Instant) {
        tableFreshness.record(probe: moment, requiredSlot: appliedUpTo, appliedUpTo: appliedUpTo)
    }
}

extension Dictionary {
    /// Changes the values in place, without hashing their keys.
    fileprivate mutating func mutateValues(_ change: (Key, inout Value) -> Void) {
        var index = startIndex
        while index != endIndex {
            let key = keys[index]
            change(key, &values[index])
            formIndex(after: &index)
        }
    }
}
