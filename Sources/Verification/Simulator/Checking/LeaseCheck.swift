import DecreePaxos
import DecreeVirtualWorld

/// Checks one shard's leases with knowledge that no replica has: what every clock shows at any true time. It checks what a granter may
/// promise, and when a holder may rely on its lease. A broken lease shows up here immediately, whereas a stale read needs much else to go
/// wrong.
struct LeaseCheck {
    /// A granter's newest grant. It promises no other ballot until the holder's clock reaches `endsAt`.
    private struct Grant {
        let ballot: Ballot
        /// The grant's end on the holder's clock, which here continues across restarts of its machine.
        let endsAt: Int64
        let granter: Voter
    }

    private let lease = Settings().lease
    private let clocks: [NodeClock]
    private var grants: [NodeID: Grant] = [:]
    /// For each node, the prepares that it has received: the candidate's ballot, and the ballot whose lease the message says was released.
    private var releases: [NodeID: [Ballot: Ballot]] = [:]
    /// For each node, a promise that it made within the lease of another ballot. A candidate's promise of its own ballot counts too.
    private var broken: [NodeID: (promise: Ballot, lease: Ballot)] = [:]
    /// The highest ballot under which any replica has become leader.
    private var elected = Ballot.zero
    /// For each ballot, when its leader's machine had started, on the clock that continues over restarts.
    private var machineBegun: [Ballot: Int64] = [:]
    /// For each node, the lease that its last heartbeat has asked for. A leader relies on no more than `lease`.
    private var asked: [NodeID: TimeSpan] = [:]
    /// For each node, the highest ballot whose leader has sent it a read lease.
    private var readGrants: [NodeID: Ballot] = [:]
    private var releasedBallots: Set<Ballot> = []
    private var sentPromises: [NodeID: Ballot] = [:]
    /// The highest ballot whose leader has shown that it answers reads.
    private(set) var readable: Ballot = .zero

    init(clocks: [NodeClock]) { self.clocks = clocks }

    private func isInForce(_ grant: Grant, at now: Instant) -> Bool {
        clock(of: grant.ballot.node).total(at: now) < grant.endsAt
    }

    private func clock(of node: NodeID) -> NodeClock { clocks[Int(node.rawValue) - 1] }

    // MARK: Granters

    mutating func record(_ message: Message, at node: NodeID) {
        if case .prepare(let message) = message, let releasedBallot = message.releasedBallot {
            releases[node, default: [:]][message.ballot] = releasedBallot
        }
        if case .readGrant(let message) = message { readGrants[node] = max(readGrants[node] ?? .zero, message.ballot) }
        guard case .heartbeat(let message) = message else { return }
        asked[node] = min(message.lease, lease)
    }

    /// Records the write of a promise. It is in force from here on, but is not sent before it is synced.
    mutating func writes(_ promise: Ballot, at node: NodeID, _ now: Instant) {
        // An earlier process may have begun to write the same promise and ended before it sent it.
        if broken[node]?.promise == promise { broken[node] = nil }
        guard let grant = grants[node], grant.ballot < promise, isInForce(grant, at: now) else { return }
        broken[node] = (promise, grant.ballot)
    }

    /// Checks a message of a granter: it must not promise another ballot while its grant is in force.
    mutating func sends(_ message: Message, by granter: Voter) -> String? {
        let node = granter.node
        switch message {
        case .heartbeatReply(let message):
            let known = grants[node]
            let endsAt = machineBegun[message.ballot, default: 0] + (message.sentAt + asked[node, default: lease]).nanoseconds
            let grant = Grant(ballot: message.ballot, endsAt: endsAt, granter: granter)
            if known.map({ $0.ballot < grant.ballot || ($0.ballot == grant.ballot && $0.endsAt < grant.endsAt) }) ?? true {
                grants[node] = grant
            }
            return nil
        case .heartbeat(let message) where message.echoedProbe != nil:
            readable = max(readable, message.ballot)
            return nil
        case .promise(let message): return promises(message.ballot, releasing: releases[node]?[message.ballot], node)
        case .prepare(let message): return promises(message.ballot, releasing: message.releasedBallot, node)
        default: return nil
        }
    }

    /// Records that `node` answered a node heartbeat from `holder` for this group. That renews its last grant, if `holder` has that grant.
    mutating func renews(at node: NodeID, for holder: NodeID, askedAt: Instant) {
        guard let known = grants[node], known.ballot.node == holder else { return }
        let endsAt = max(known.endsAt, machineBegun[known.ballot, default: 0] + (askedAt + lease).nanoseconds)
        grants[node] = Grant(ballot: known.ballot, endsAt: endsAt, granter: known.granter)
    }

    private mutating func promises(_ ballot: Ballot, releasing releasedBallot: Ballot?, _ node: NodeID) -> String? {
        sentPromises[node] = ballot
        if let releasedBallot { releasedBallots.insert(releasedBallot) }
        guard let message = broken[node], message.promise == ballot else { return nil }
        guard message.lease == releasedBallot else {
            return "leases: \(node) promises \(ballot) within the lease that it granted to \(message.lease)"
        }
        // A released lease stays released.
        broken[node] = nil
        if grants[node]?.ballot == releasedBallot { grants[node] = nil }
        return nil
    }

    // MARK: Holders

    mutating func leads(_ ballot: Ballot) {
        elected = max(elected, ballot)
        machineBegun[ballot] = clock(of: ballot.node).begun
    }

    /// Checks a follower that relies on a read lease of this ballot.
    func holdsReadLease(_ node: NodeID, of ballot: Ballot, _ configuration: Configuration?, at now: Instant) -> String? {
        var holds: String { "read leases: \(node) holds one under \(ballot)" }
        if elected > ballot { return "\(holds), and \(elected) leads" }
        if readGrants[node] ?? .zero < ballot { return "\(holds), which has granted it none" }
        // After a release the successor waits for the holders.
        guard !releasedBallots.contains(ballot), let configuration else { return nil }
        if let promise = sentPromises[ballot.node], promise > ballot { return "\(holds), whose leader has promised \(promise)" }
        // Granters allow for the slowest clock, and the holder's clock may be that much slower than the leader's.
        let moment = now - (Settings().grantDuration(for: lease) - lease)
        let others = granters(of: ballot, configuration, at: moment).count { $0 != node }
        return others + 2 >= configuration.majority ? nil : "\(holds), and only \(others) others grant its leader a lease"
    }

    private func granters(of ballot: Ballot, _ configuration: Configuration?, at now: Instant) -> [NodeID] {
        grants.filter { node, grant in
            grant.ballot == ballot && node != ballot.node && isInForce(grant, at: now) && configuration?.names(grant.granter) == true
        }.map(\.key)
    }

    /// Checks a leader that relies on its lease, under this configuration.
    func holds(_ ballot: Ballot, _ configuration: Configuration?, at now: Instant) -> String? {
        if elected > ballot { return "leases: \(ballot.node) holds one under \(ballot), and \(elected) leads" }
        let granters = granters(of: ballot, configuration, at: now).count
        if let configuration, granters + 1 >= configuration.majority { return nil }
        return "leases: \(ballot.node) takes its lease under \(ballot) to hold, and only \(granters) others still grant it"
    }
}
