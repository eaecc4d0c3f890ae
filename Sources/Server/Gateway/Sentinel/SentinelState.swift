import DecreePaxos
import DecreeSharding
import NIOCore

/// What a node knows as a Sentinel: who serves, and which primary each host has. Does no I/O (docs/internals/sentinel.md).
struct SentinelState {
    /// What the latest change asks of the node.
    struct Effects {
        var message = SentinelMessage()
        /// For the hosts whose assignments have changed.
        var formerPrimaries: [String: NodeDescription] = [:]
        var changesRoles: Bool = false
    }

    /// Long enough for a message to cross a continent, and short enough for clients that give a Sentinel 100 ms.
    static let settlingTime: TimeAmount = .milliseconds(50)
    /// An assignment may arrive before the reports which show that its node serves.
    private static let graceTime: TimeAmount = .milliseconds(500)
    private static let repeatInterval: TimeAmount = .seconds(5)
    private static let leaseTime: TimeAmount = .seconds(12)

    /// The caller sets both clocks before each change. `wallTime` is in microseconds since 1970.
    var now: NIODeadline = .distantPast
    var wallTime: UInt64 = 0
    var effects = Effects()
    /// A peer may have missed messages, or restarted.
    var owesEverything: Bool = false
    private(set) var view: SentinelView?
    private(set) var hosts = SentinelHosts()
    /// When the lease of each audience of `SentinelRoles` ends, and each one that keeps a host away from its home.
    private(set) var leases: [String: NIODeadline] = [:]
    private(set) var health = NodeHealth()
    private var owesReport: Bool = false
    private var hadCutLink: Bool = false
    private var repeatsAt: NIODeadline = .distantPast
    /// Some host may have a primary that does not serve.
    private var needsReview: Bool = false

    /// Returns whether it is time to renew the leases of open connections.
    mutating func observe(_ seen: SentinelObservation) -> Bool {
        let formerReport: NodeHealth.Report? = health.ownReport
        let next: SentinelView = health.view(after: seen, now: now)
        if !next.reached.isSubset(of: view?.reached ?? []) { owesEverything = true }
        // The link was cut before anybody noticed, and what it has lost since was not passed on.
        if !exchange(&hadCutLink, with: health.hasCutLink), hadCutLink { owesEverything = true }
        if next != view { needsReview = true }
        if next.decides, needsReview { replaceFailedPrimaries(next) }
        view = next
        let isDue: Bool = now >= repeatsAt
        if isDue { repeatsAt = now + Self.repeatInterval }
        // No renewal reaches a node that is cut off, and it must not turn into a primary.
        if !next.decides { leases = leases.mapValues { _ in now + Self.leaseTime } } else if isDue { endLeases() }
        if exchange(&owesReport, with: false) || isDue || owesEverything || health.ownReport != formerReport {
            effects.message.report = health.ownReport
        }
        if exchange(&owesEverything, with: false) {
            effects.message.hosts = hosts.entries.map { ($0.key, $0.value.assignment) }
            effects.message.audiences = Array(leases.keys)
        }
        return isDue && !leases.isEmpty
    }

    mutating func received(_ message: SentinelMessage) {
        // The sender may have dropped this node's report.
        if let report = message.report, health.received(report) { owesReport = true }
        let passesOn: Bool = health.hasCutLink
        for (host, assignment) in message.hosts {
            hosts.change(host) { _ in }
            guard let assignment else { continue }
            if let known = hosts[host], !assignment.supersedes(known) {
                // The sender has missed a message.
                if known.node != assignment.node { effects.message.hosts.append((host, known)) }
                continue
            }
            store(assignment, for: host)
            if passesOn { effects.message.hosts.append((host, assignment)) }
        }
        for audience in message.audiences { extendLease(of: audience) }
    }

    /// Gives the host a primary, unless it has one. With `mayReturn`, a host gets its home back if it asks only there, and listens to no Sentinel.
    mutating func asked(by host: String, mayReturn: Bool) {
        if hosts.entries[host] == nil { effects.message.hosts.append((host, nil)) }
        hosts.change(host) { [now] in $0.askedAt = now }
        guard let view, !view.isStarting, let node = view.servingNode(near: view.own.id) else { return }
        if let assignment = hosts[host] {
            guard mayReturn, assignment.home == view.own.id else { return keepPrimary(of: host) }
            guard view.serves, assignment.node != node.id, leases[Self.stay(of: host)] == nil else { return }
        }
        assign(node.id, to: host, home: view.own.id)
        settle(host)
    }

    mutating func renewLease(of audience: String, at host: String) {
        if leases[audience] == nil { settle(host) }
        renewLease(of: audience)
    }

    /// A client of the host would take the return to its home for a failover.
    mutating func keepPrimary(of host: String) {
        if let assignment = hosts[host], assignment.node != assignment.home { renewLease(of: Self.stay(of: host)) }
    }

    private static func stay(of host: String) -> String { host + "/stays" }

    private mutating func renewLease(of audience: String) {
        // Some clients ask before each connection.
        guard leases[audience] ?? now < now + Self.leaseTime - .seconds(1) else { return }
        extendLease(of: audience)
        effects.message.audiences.append(audience)
    }

    /// Gives each host the serving node that is nearest to it.
    mutating func sendHostsHome() {
        for (host, entry) in hosts.entries {
            guard let assignment = entry.assignment, let node = view?.servingNode(near: assignment.home) else { continue }
            if node.id != assignment.node { assign(node.id, to: host, home: assignment.home) }
        }
    }

    private mutating func replaceFailedPrimaries(_ view: SentinelView) {
        needsReview = false
        for (host, entry) in hosts.entries {
            guard let assignment = entry.assignment, !view.serving.contains(assignment.node) else { continue }
            let hasJustFailed: Bool = self.view?.serving.contains(assignment.node) ?? false
            if !hasJustFailed, now < entry.assignedAt + Self.graceTime {
                needsReview = true
            } else if let node = view.servingNode(near: assignment.home) {
                assign(node.id, to: host, home: assignment.home)
            }
        }
    }

    private mutating func assign(_ node: NodeID, to host: String, home: NodeID) {
        let assignment = PrimaryAssignment(
            node: node, home: home, epoch: hosts[host].map { $0.epoch &+ 1 } ?? 0, time: wallTime)
        store(assignment, for: host)
        effects.message.hosts.append((host, assignment))
    }

    private mutating func store(_ assignment: PrimaryAssignment, for host: String) {
        if let former = hosts[host] { effects.formerPrimaries[host] = view?.primary(for: former) }
        hosts.change(host) { [now] entry in
            entry.assignment = assignment
            entry.assignedAt = now
        }
        if assignment.node != assignment.home { extendLease(of: Self.stay(of: host)) }
        needsReview = true
    }

    private mutating func settle(_ host: String) {
        if view?.reached.isEmpty == false { hosts.change(host) { [now] in $0.settlesAt = now + Self.settlingTime } }
    }

    private mutating func extendLease(of audience: String) {
        guard leases.count < SentinelHosts.countMax || leases[audience] != nil else { return }
        if leases.updateValue(now + Self.leaseTime, forKey: audience) == nil { effects.changesRoles = true }
    }

    private mutating func endLeases() {
        for (audience, end) in leases where end <= now {
            leases[audience] = nil
            effects.changesRoles = true
        }
    }
}
