import DecreeInvariants
import DecreePaxos
import DecreeSharding
import NIOCore

/// What a node knows as a Redis Sentinel: which nodes serve, and which primary each client host has (docs/internals/sentinel.md).
///
/// Every node serves all keys, but Sentinel libraries expect one primary, so each client machine (*host*) is assigned a node, and gets
/// another when that one fails. A host's *home* is the node that it asked first. This type does no I/O: it collects what has to be sent in
/// `effects`, which `SentinelClients` carries out.
struct SentinelState {
    /// What the caller has to send to peers and clients after a change of the state.
    struct Effects {
        var message = SentinelMessage()
        /// The previous primary of each host whose assignment has changed.
        var formerPrimaries: [String: NodeDescription] = [:]
        var changesRoles: Bool = false
    }

    /// How long a reply waits for a new assignment to reach the other nodes. It is long enough for a message to cross a continent, and
    /// short enough for clients that give a Sentinel 100 ms.
    static let settlingTime: TimeAmount = .milliseconds(50)
    /// How long a new assignment is kept although its node does not seem to serve. It may arrive before the reports which show that it
    /// does.
    private static let newAssignmentGraceTime: TimeAmount = .milliseconds(500)
    private static let reportInterval: TimeAmount = .seconds(5)
    private static let leaseTime: TimeAmount = .seconds(12)

    /// The monotonic time. The caller sets it, and `wallClockMicroseconds` (since 1970), before each change.
    var now: NIODeadline = .distantPast
    var wallClockMicroseconds: UInt64 = 0
    var effects = Effects()
    /// Whether the next observation has to send all hosts and leases to the peers, because one may have missed messages or restarted.
    var needsFullStateBroadcast: Bool = false
    private(set) var view: SentinelView?
    private(set) var hosts = SentinelHosts()
    /// When each lease expires. A key is either an audience of `SentinelRoles`, or `HOST/stays`, which keeps that host at its current
    /// primary instead of returning it to its home.
    private(set) var leases: [String: NIODeadline] = [:]
    private(set) var health = NodeHealth()
    private var needsReportBroadcast: Bool = false
    private var hadCutLink: Bool = false
    private var nextReportAt: NIODeadline = .distantPast
    /// Whether the assignments have to be checked again, because some host's primary may not be serving.
    private var needsPrimaryCheck: Bool = false

    /// Updates the view with an observation, replaces failed primaries, and queues messages for the peers. Returns whether it is time to
    /// renew the leases of open connections.
    mutating func observe(_ seen: SentinelObservation) -> Bool {
        let formerReport: NodeHealth.Report? = health.ownReport
        let next: SentinelView = health.updateView(after: seen, now: now)
        if !next.reachedPeers.isSubset(of: view?.reachedPeers ?? []) { needsFullStateBroadcast = true }
        // A cut link was just detected. Resend everything, since messages lost on it before now were not forwarded.
        if !exchange(&hadCutLink, with: health.hasCutLink), hadCutLink { needsFullStateBroadcast = true }
        if next != view { needsPrimaryCheck = true }
        if next.canReassignPrimaries, needsPrimaryCheck { replaceFailedPrimaries(next) }
        view = next
        let isDue: Bool = now >= nextReportAt
        if isDue { nextReportAt = now + Self.reportInterval }
        // Without a majority, extend all leases: renewals can't reach this node, and an expired lease would make it call itself a primary.
        if !next.canReassignPrimaries { leases = leases.mapValues { _ in now + Self.leaseTime } } else if isDue { removeExpiredLeases() }
        if exchange(&needsReportBroadcast, with: false) || isDue || needsFullStateBroadcast || health.ownReport != formerReport {
            effects.message.report = health.ownReport
        }
        if exchange(&needsFullStateBroadcast, with: false) {
            effects.message.hosts = hosts.entries.map { ($0.key, $0.value.assignment) }
            effects.message.renewedLeases = Array(leases.keys)
        }
        return isDue && !leases.isEmpty
    }

    mutating func handlePeerMessage(_ message: SentinelMessage) {
        // Answer a changed report with this node's own, because the sender may have discarded it while the two were disconnected.
        if let report = message.report, health.recordReport(report) { needsReportBroadcast = true }
        let passesOn: Bool = health.hasCutLink
        for (host, assignment) in message.hosts {
            hosts.updateEntry(host) { _ in }
            guard let assignment else { continue }
            if let known = hosts[host], !assignment.supersedes(known) {
                // The sender's assignment is outdated, so send it the winning one.
                if known.node != assignment.node { effects.message.hosts.append((host, known)) }
                continue
            }
            store(assignment, for: host)
            if passesOn { effects.message.hosts.append((host, assignment)) }
        }
        for audience in message.renewedLeases { extendLease(of: audience) }
    }

    /// Handles a host's request for its primary, and assigns one if it has none. With `mayReturn`, a host that failed over gets its home
    /// node back, provided that it asks only there and subscribes to no Sentinel.
    mutating func handlePrimaryRequest(from host: String, mayReturn: Bool) {
        if hosts.entries[host] == nil { effects.message.hosts.append((host, nil)) }
        hosts.updateEntry(host) { [now] in $0.lastAskedAt = now }
        guard let view, !view.isStarting, let node = view.servingNode(near: view.ownNode.id) else { return }
        if let assignment = hosts[host] {
            guard mayReturn, assignment.homeNode == view.ownNode.id else { return keepPrimary(of: host) }
            guard view.isServing, assignment.node != node.id, leases[Self.stayLeaseKey(of: host)] == nil else { return }
        }
        assign(node.id, to: host, home: view.ownNode.id)
        delayRepliesToHost(host)
    }

    mutating func renewLease(of audience: String, at host: String) {
        if leases[audience] == nil { delayRepliesToHost(host) }
        renewLease(of: audience)
    }

    /// Renews the lease that keeps a host at its current primary after a failover. Without it the host could return to its home node, which
    /// its clients would take for another failover.
    mutating func keepPrimary(of host: String) {
        if let assignment = hosts[host], assignment.node != assignment.homeNode { renewLease(of: Self.stayLeaseKey(of: host)) }
    }

    private static func stayLeaseKey(of host: String) -> String { host + "/stays" }

    private mutating func renewLease(of audience: String) {
        // Renew at most once a second, because some clients ask before each connection and each renewal is broadcast.
        guard leases[audience] ?? now < now + Self.leaseTime - .seconds(1) else { return }
        extendLease(of: audience)
        effects.message.renewedLeases.append(audience)
    }

    /// Reassigns each host to its home node, or to the nearest serving node if that one does not serve. This is `SENTINEL RESET`.
    mutating func reassignHostsToHomeNodes() {
        for (host, entry) in hosts.entries {
            guard let assignment = entry.assignment, let node = view?.servingNode(near: assignment.homeNode) else { continue }
            if node.id != assignment.node { assign(node.id, to: host, home: assignment.homeNode) }
        }
    }

    private mutating func replaceFailedPrimaries(_ view: SentinelView) {
        needsPrimaryCheck = false
        for (host, entry) in hosts.entries {
            guard let assignment = entry.assignment, !view.servingNodes.contains(assignment.node) else { continue }
            let hasJustFailed: Bool = self.view?.servingNodes.contains(assignment.node) ?? false
            if !hasJustFailed, now < entry.assignedAt + Self.newAssignmentGraceTime {
                needsPrimaryCheck = true
            } else if let node = view.servingNode(near: assignment.homeNode) {
                assign(node.id, to: host, home: assignment.homeNode)
            }
        }
    }

    private mutating func assign(_ node: NodeID, to host: String, home: NodeID) {
        let assignment = PrimaryAssignment(
            node: node, homeNode: home, epoch: hosts[host].map { $0.epoch &+ 1 } ?? 0, unixMicroseconds: wallClockMicroseconds)
        store(assignment, for: host)
        effects.message.hosts.append((host, assignment))
    }

    private mutating func store(_ assignment: PrimaryAssignment, for host: String) {
        if let former = hosts[host] { effects.formerPrimaries[host] = view?.primary(for: former) }
        hosts.updateEntry(host) { [now] entry in
            entry.assignment = assignment
            entry.assignedAt = now
        }
        if assignment.node != assignment.homeNode { extendLease(of: Self.stayLeaseKey(of: host)) }
        needsPrimaryCheck = true
    }

    private mutating func delayRepliesToHost(_ host: String) {
        if view?.reachedPeers.isEmpty == false { hosts.updateEntry(host) { [now] in $0.settlesAt = now + Self.settlingTime } }
    }

    private mutating func extendLease(of audience: String) {
        guard leases.count < SentinelHosts.countMax || leases[audience] != nil else { return }
        if leases.updateValue(now + Self.leaseTime, forKey: audience) == nil { effects.changesRoles = true }
        invariant(leases.count <= SentinelHosts.countMax, "the number of leases stays within its limit")
    }

    private mutating func removeExpiredLeases() {
        for (audience, end) in leases where end <= now {
            leases[audience] = nil
            effects.changesRoles = true
        }
    }
}
