import DecreeInvariants
import DecreePaxos
import DecreeSharding
import NIOCore

/// What a node knows as a Redis Sentinel: which nodes are fit to serve clients, and which primary each client machine has
/// (docs/internals/sentinel.md).
///
/// Every node serves all keys, but Sentinel libraries expect one primary. So each client machine (*host*) is assigned a node as its
/// primary, and gets another when that one fails. The node that a host asked first is its preferred primary. This type does no I/O: it
/// collects what has to be sent in `pendingNotifications`, and `SentinelEmulation` sends it.
struct SentinelState {
    /// What the caller has to send to peers and clients after a change of the state.
    struct Effects {
        var message = SentinelMessage()
        /// The previous primary of each client host that has just been assigned a new one.
        var formerPrimaries: [String: NodeDescription] = [:]
        var changesRoles: Bool = false
    }

    /// How long a Sentinel reply is delayed, so that the other nodes first learn the client's newly assigned primary. It is long enough for
    /// a message to cross a continent, and short enough for clients with a Sentinel timeout of 100 ms.
    static let settlingTime: TimeAmount = .milliseconds(50)
    /// How long a newly assigned primary is kept although it does not seem to be healthy. News of the assignment can arrive here before the
    /// health reports which show that it is.
    private static let newAssignmentGraceTime: TimeAmount = .milliseconds(500)
    private static let reportInterval: TimeAmount = .seconds(5)
    private static let leaseTime: TimeAmount = .seconds(12)

    /// The current monotonic time. This type reads no clock, so the caller sets this and `wallClockMicroseconds` (Unix time) before each
    /// update.
    var now: NIODeadline = .distantPast
    var wallClockMicroseconds: UInt64 = 0
    var effects = Effects()
    /// Whether the next periodic update has to send this node's whole Sentinel state to the peers, because one of them may have missed
    /// messages or restarted.
    var needsFullStateBroadcast: Bool = false
    private(set) var view: SentinelView?
    private(set) var hosts = SentinelHosts()
    /// When each lease of a client host expires. There are two kinds. The key `HOST/stays` pins a host to its current primary after a
    /// failover. Any other key makes all nodes but the host's primary tell it that they are replicas (see `ClientRoleReporter`).
    private(set) var leases: [String: NIODeadline] = [:]
    private(set) var health = NodeHealth()
    private var needsReportBroadcast: Bool = false
    private var hadCutLink: Bool = false
    private var nextReportAt: NIODeadline = .distantPast
    /// Whether the primaries of all client hosts have to be checked again, because one of them may no longer be fit to serve.
    private var needsPrimaryCheck: Bool = false

    /// Takes a new sample of what this node can reach, replaces the failed primaries of client hosts, and queues messages for the peers.
    /// Returns true if it is time for open Sentinel connections to renew their hosts' leases.
    mutating func observe(_ seen: SentinelObservation) -> Bool {
        let formerReport: NodeHealth.Report? = health.ownReport
        let next: SentinelView = health.updateView(after: seen, now: now)
        if !next.reachedPeers.isSubset(of: view?.reachedPeers ?? []) { needsFullStateBroadcast = true }
        // When a broken link between two nodes is first detected, broadcast the whole state. From now on this node forwards updates around
        // that link, but earlier ones may have been lost on it.
        if !exchange(&hadCutLink, with: health.hasCutLink), hadCutLink { needsFullStateBroadcast = true }
        if next != view { needsPrimaryCheck = true }
        if next.canReassignPrimaries, needsPrimaryCheck { replaceFailedPrimaries(next) }
        view = next
        let isDue: Bool = now >= nextReportAt
        if isDue { nextReportAt = now + Self.reportInterval }
        // Without a majority, let no lease of a client host expire, because renewals from other nodes can't arrive. On expiry, this node
        // would wrongly tell that host that it is a primary instead of a replica.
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
        // If the peer's health report is new, send this node's own report again. The peer may have discarded that one while the two were
        // disconnected.
        if let report = message.report, health.recordReport(report) { needsReportBroadcast = true }
        let passesOn: Bool = health.hasCutLink
        for (host, assignment) in message.hosts {
            hosts.updateEntry(host) { _ in }
            guard let assignment else { continue }
            if let known = hosts[host], !assignment.supersedes(known) {
                // The sender has an outdated primary for this client host, so broadcast the newer one.
                if known.node != assignment.node { effects.message.hosts.append((host, known)) }
                continue
            }
            store(assignment, for: host)
            if passesOn { effects.message.hosts.append((host, assignment)) }
        }
        for audience in message.renewedLeases { extendLease(of: audience) }
    }

    /// Handles a client host's request for its primary, and assigns one if it has none. If `mayReturn` is true, a host that has failed over
    /// is moved back to its preferred node, the one that it asked first. That requires that it has lately asked no other node, and has not
    /// subscribed to Sentinel events.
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

    /// Renews the lease that pins a client host to its current primary after a failover. Without it, the host could be moved back to its
    /// original primary, which its clients would see as a second failover.
    mutating func keepPrimary(of host: String) {
        if let assignment = hosts[host], assignment.node != assignment.homeNode { renewLease(of: Self.stayLeaseKey(of: host)) }
    }

    private static func stayLeaseKey(of host: String) -> String { host + "/stays" }

    private mutating func renewLease(of audience: String) {
        // Renew the lease at most once a second. Each renewal is broadcast to all nodes, and some clients trigger one by asking a Sentinel
        // before every connection.
        guard leases[audience] ?? now < now + Self.leaseTime - .seconds(1) else { return }
        extendLease(of: audience)
        effects.message.renewedLeases.append(audience)
    }

    /// Implements `SENTINEL RESET`: makes the node that each client host asked first its primary again, or the nearest healthy node if that
    /// one is down.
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
