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
    struct PendingNotifications {
        var messageToPeers = SentinelMessage()
        /// The previous primary of each client host that has just been assigned a new one.
        var formerPrimariesByClientHost: [String: NodeDescription] = [:]
        var reportedRolesMayHaveChanged: Bool = false
    }

    /// How long a Sentinel reply is delayed, so that the other nodes first learn the client's newly assigned primary. It is long enough for
    /// a message to cross a continent, and short enough for clients with a Sentinel timeout of 100 ms.
    static let peerPropagationDelay: TimeAmount = .milliseconds(50)
    /// How long a newly assigned primary is kept although it does not seem to be healthy. News of the assignment can arrive here before the
    /// health reports which show that it is.
    private static let newPrimaryFailoverDelay: TimeAmount = .milliseconds(500)
    private static let healthReportInterval: TimeAmount = .seconds(5)
    private static let clientHostLeaseDuration: TimeAmount = .seconds(12)

    /// The current monotonic time. This type reads no clock, so the caller sets this and `wallClockMicroseconds` (Unix time) before each
    /// update.
    var now: NIODeadline = .distantPast
    var wallClockMicroseconds: UInt64 = 0
    var pendingNotifications = PendingNotifications()
    /// Whether the next periodic update has to send this node's whole Sentinel state to the peers, because one of them may have missed
    /// messages or restarted.
    var needsFullStateBroadcast: Bool = false
    private(set) var view: SentinelClusterView?
    private(set) var clientHosts = SentinelClientHosts()
    /// The expiry time of each lease that a client machine holds, by the lease's key. A lease with the key `HOST/stays` keeps the machine
    /// on its current primary after a failover. A lease with any other key makes all nodes except the machine's primary present themselves
    /// to it as replicas (see `ClientRoleReporter`).
    private(set) var clientHostLeaseExpiries: [String: NIODeadline] = [:]
    private(set) var nodeHealth = NodeHealth()
    private var needsHealthReportBroadcast: Bool = false
    private var lastSampleSawBrokenLink: Bool = false
    private var nextHealthReportAt: NIODeadline = .distantPast
    /// Whether the primaries of all client hosts have to be checked again, because one of them may no longer be fit to serve.
    private var needsCheckForFailedPrimaries: Bool = false

    /// Takes a new sample of what this node can reach, replaces the failed primaries of client hosts, and queues messages for the peers.
    /// Returns true if it is time for open Sentinel connections to renew their hosts' leases.
    mutating func recordSampleReturningRenewalDue(_ seen: ReachabilitySample) -> Bool {
        let formerReport = nodeHealth.ownHealthReport
        let next = nodeHealth.updateClusterView(after: seen, now: now)
        if !next.reachablePeers.isSubset(of: view?.reachablePeers ?? []) { needsFullStateBroadcast = true }
        // When a broken link between two other nodes is first detected, broadcast the whole state. This node forwards future updates
        // between those nodes, but they may have missed earlier ones.
        if !exchange(&lastSampleSawBrokenLink, with: nodeHealth.seesBrokenLinkBetweenNodes), lastSampleSawBrokenLink {
            needsFullStateBroadcast = true
        }
        if next != view { needsCheckForFailedPrimaries = true }
        if next.canReassignPrimaries, needsCheckForFailedPrimaries { replaceFailedPrimaries(next) }
        view = next
        let isDue = now >= nextHealthReportAt
        if isDue { nextHealthReportAt = now + Self.healthReportInterval }
        // Extend all leases while this node has no majority, because renewals from other nodes can't reach it. If a client machine's lease
        // expired, this node would wrongly present itself to that machine as a primary instead of a replica.
        if !next.canReassignPrimaries {
            clientHostLeaseExpiries = clientHostLeaseExpiries.mapValues { _ in now + Self.clientHostLeaseDuration }
        } else if isDue {
            removeExpiredLeases()
        }
        if exchange(&needsHealthReportBroadcast, with: false) || isDue || needsFullStateBroadcast
            || nodeHealth.ownHealthReport != formerReport
        {
            pendingNotifications.messageToPeers.healthReport = nodeHealth.ownHealthReport
        }
        if exchange(&needsFullStateBroadcast, with: false) {
            pendingNotifications.messageToPeers.clientHostPrimaries = clientHosts.entriesByHost.map { ($0.key, $0.value.primaryAssignment) }
            pendingNotifications.messageToPeers.renewedLeaseKeys = Array(clientHostLeaseExpiries.keys)
        }
        return isDue && !clientHostLeaseExpiries.isEmpty
    }

    mutating func handlePeerMessage(_ message: SentinelMessage) {
        // If the peer's health report has changed, resend this node's own report, which the peer may have discarded while the two were
        // disconnected.
        if let report = message.healthReport, nodeHealth.recordReportIfChanged(report) { needsHealthReportBroadcast = true }
        let passesOn = nodeHealth.seesBrokenLinkBetweenNodes
        for (host, assignment) in message.clientHostPrimaries {
            clientHosts.updateEntry(host) { _ in }
            guard let assignment else { continue }
            if let known = clientHosts[host], !assignment.supersedes(known) {
                // The sender has an outdated primary for this client host, so broadcast the newer one.
                if known.primaryNode != assignment.primaryNode {
                    pendingNotifications.messageToPeers.clientHostPrimaries.append((host, known))
                }
                continue
            }
            storePrimaryAssignment(assignment, for: host)
            if passesOn { pendingNotifications.messageToPeers.clientHostPrimaries.append((host, assignment)) }
        }
        for audience in message.renewedLeaseKeys { renewLeaseLocally(key: audience) }
    }

    /// Handles a client machine's request for its primary, and assigns one if it has none. With `mayFailBack`, a machine that has failed
    /// over is moved back to its preferred node, the one that it asked first. It is not moved if it has recently asked another node, or has
    /// subscribed to Sentinel events.
    mutating func handlePrimaryLookup(from host: String, mayFailBack mayReturn: Bool) {
        if clientHosts.entriesByHost[host] == nil { pendingNotifications.messageToPeers.clientHostPrimaries.append((host, nil)) }
        clientHosts.updateEntry(host) { [now] in $0.lastAskedForPrimaryAt = now }
        guard let view, !view.isOwnNodeStarting, let node = view.nearestServingNode(to: view.ownNode.id) else { return }
        if let assignment = clientHosts[host] {
            guard mayReturn, assignment.preferredNode == view.ownNode.id else { return pinToCurrentPrimary(host: host) }
            guard view.canOwnNodeServeClients, assignment.primaryNode != node.id,
                clientHostLeaseExpiries[Self.primaryPinLeaseKey(of: host)] == nil
            else { return }
        }
        assignPrimary(node.id, to: host, preferredNode: view.ownNode.id)
        delayRepliesForPeerPropagation(host)
    }

    mutating func renewReplicaRoleLease(key audience: String, forHost host: String) {
        if clientHostLeaseExpiries[audience] == nil { delayRepliesForPeerPropagation(host) }
        renewAndBroadcastLease(key: audience)
    }

    /// Renews the lease that pins a client host to its current primary after a failover. Without it, the host could be moved back to its
    /// original primary, which its clients would see as a second failover.
    mutating func pinToCurrentPrimary(host: String) {
        if let assignment = clientHosts[host], assignment.primaryNode != assignment.preferredNode {
            renewAndBroadcastLease(key: Self.primaryPinLeaseKey(of: host))
        }
    }

    private static func primaryPinLeaseKey(of host: String) -> String { host + "/stays" }

    private mutating func renewAndBroadcastLease(key audience: String) {
        // Renew the lease at most once a second. Each renewal is broadcast to all nodes, and some clients trigger one by asking a Sentinel
        // before every connection.
        guard clientHostLeaseExpiries[audience] ?? now < now + Self.clientHostLeaseDuration - .seconds(1) else { return }
        renewLeaseLocally(key: audience)
        pendingNotifications.messageToPeers.renewedLeaseKeys.append(audience)
    }

    /// Implements `SENTINEL RESET`: makes the node that each client host asked first its primary again, or the nearest healthy node if that
    /// one is down.
    mutating func failBackToPreferredPrimaries() {
        for (host, entry) in clientHosts.entriesByHost {
            guard let assignment = entry.primaryAssignment, let node = view?.nearestServingNode(to: assignment.preferredNode) else {
                continue
            }
            if node.id != assignment.primaryNode { assignPrimary(node.id, to: host, preferredNode: assignment.preferredNode) }
        }
    }

    private mutating func replaceFailedPrimaries(_ view: SentinelClusterView) {
        needsCheckForFailedPrimaries = false
        for (host, entry) in clientHosts.entriesByHost {
            guard let assignment = entry.primaryAssignment, !view.servingNodes.contains(assignment.primaryNode) else { continue }
            let hasJustFailed = self.view?.servingNodes.contains(assignment.primaryNode) ?? false
            if !hasJustFailed, now < entry.primaryAssignedAt + Self.newPrimaryFailoverDelay {
                needsCheckForFailedPrimaries = true
            } else if let node = view.nearestServingNode(to: assignment.preferredNode) {
                assignPrimary(node.id, to: host, preferredNode: assignment.preferredNode)
            }
        }
    }

    private mutating func assignPrimary(_ node: NodeID, to host: String, preferredNode home: NodeID) {
        let assignment = PrimaryAssignment(
            primaryNode: node, preferredNode: home, epoch: clientHosts[host].map { $0.epoch &+ 1 } ?? 0,
            assignedAtUnixMicroseconds: wallClockMicroseconds)
        storePrimaryAssignment(assignment, for: host)
        pendingNotifications.messageToPeers.clientHostPrimaries.append((host, assignment))
    }

    private mutating func storePrimaryAssignment(_ assignment: PrimaryAssignment, for host: String) {
        if let former = clientHosts[host] { pendingNotifications.formerPrimariesByClientHost[host] = view?.primary(for: former) }
        clientHosts.updateEntry(host) { [now] entry in
            entry.primaryAssignment = assignment
            entry.primaryAssignedAt = now
        }
        if assignment.primaryNode != assignment.preferredNode { renewLeaseLocally(key: Self.primaryPinLeaseKey(of: host)) }
        needsCheckForFailedPrimaries = true
    }

    private mutating func delayRepliesForPeerPropagation(_ host: String) {
        if view?.reachablePeers.isEmpty == false {
            clientHosts.updateEntry(host) { [now] in $0.repliesDelayedUntil = now + Self.peerPropagationDelay }
        }
    }

    private mutating func renewLeaseLocally(key audience: String) {
        guard clientHostLeaseExpiries.count < SentinelClientHosts.hostCountMax || clientHostLeaseExpiries[audience] != nil else { return }
        if clientHostLeaseExpiries.updateValue(now + Self.clientHostLeaseDuration, forKey: audience) == nil {
            pendingNotifications.reportedRolesMayHaveChanged = true
        }
        invariant(clientHostLeaseExpiries.count <= SentinelClientHosts.hostCountMax, "the number of leases stays within its limit")
    }

    private mutating func removeExpiredLeases() {
        for (audience, end) in clientHostLeaseExpiries where end <= now {
            clientHostLeaseExpiries[audience] = nil
            pendingNotifications.reportedRolesMayHaveChanged = true
        }
    }
}
