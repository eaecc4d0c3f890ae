import DecreeClusterFile
import DecreeGateway
import Foundation
import Logging

/// A node's part in the map's `ClusterProtection`: what it has to write there, and whether it has to refuse all clients.
struct NodeProtection {
    static let lockOutReason: String =
        "this node's files let everybody in, but its cluster is protected: give it the other nodes' users, or restart it with their tls"

    let node: String
    private let records: Protections
    private let log: Logger
    private(set) var isProtected: Bool = false
    /// The node is about to be restarted with `clients: certified`. It has to let in `decree apply`, which asks for that.
    var awaitsRestart: Bool = false
    /// A node without peers decides by itself, and need not wait for the map.
    var isAlone: Bool
    /// The node has been protected, and has not told the map otherwise.
    private var wasProtected: Bool
    /// As last read from the map.
    private var isInForce: Bool

    init(node: String, isAlone: Bool, records: Protections, log: Logger) {
        self.isAlone = isAlone
        self.node = node
        self.records = records
        self.log = log
        wasProtected = records.has(.nodeProtection)
        isInForce = records.has(.clusterProtection)
    }

    /// Whether the node has to refuse all clients. `users` have the changes of `ACL SETUSER`, which may give them a password.
    func locksOut(_ users: Users) -> Bool { isInForce && !isProtected && !awaitsRestart && !(isAlone && wasProtected) && !users.needsLogin }

    /// The users that the gateway gets in place of `users`.
    func admitted(_ users: Users) -> Users { locksOut(users) ? .lockedOut(because: Self.lockOutReason) : users }

    mutating func use(isProtected: Bool) {
        self.isProtected = isProtected
        guard isProtected else { return }
        wasProtected = true
        record(.nodeProtection, true)
    }

    /// The record that the map's row holds. A map that has begun again has no row, and the node's copy stands in for it.
    func decoded(_ row: String?) -> ClusterProtection {
        row.flatMap { try? JSONDecoder().decode(ClusterProtection.self, from: Data($0.utf8)) } ?? ClusterProtection(isInForce: isInForce)
    }

    /// The record with this node's state. `all` are the names of the cluster's nodes.
    func updating(_ found: ClusterProtection, of all: [String]) -> ClusterProtection {
        isProtected ? found.adding(node, of: all) : wasProtected ? found.releasing(node, of: all) : found
    }

    /// Whether `follow` would change nothing.
    func isCurrent(with found: ClusterProtection) -> Bool { isInForce == found.isInForce && wasProtected == isProtected }

    /// Takes up a record that the map holds, and that has this node's state.
    mutating func follow(_ agreed: ClusterProtection) {
        guard !isCurrent(with: agreed) else { return }
        isInForce = agreed.isInForce
        wasProtected = isProtected
        record(.clusterProtection, isInForce)
        record(.nodeProtection, wasProtected)
    }

    private func record(_ kind: Protections.Kind, _ isInForce: Bool) {
        do { try records.record(kind, isInForce: isInForce) } catch { log.error("\(Protections.unrecordedText): \(error)") }
    }
}
