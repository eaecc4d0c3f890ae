import DecreeClusterFile
import DecreeGateway
import Foundation
import Logging

/// One node's state for `ClusterProtection`. It decides what the node writes into that record, and whether it must refuse all clients.
struct NodeProtection {
    static let lockOutReason: String =
        "this node's files let everybody in, but its cluster is protected: give it the other nodes' users, or restart it with their tls"

    let node: String
    private let markers: ProtectionMarkers
    private let log: Logger
    private(set) var isProtected: Bool = false
    /// Whether the node is about to restart with `clients: certified`. Until then it must admit `decree apply`, which triggers the restart.
    var awaitsRestart: Bool = false
    /// Whether the node has no peers. It then decides by itself, and need not wait for the map.
    var isAlone: Bool
    /// Whether the node has been protected, and has not yet recorded in the map that its protection was removed.
    private var wasProtected: Bool
    /// Whether the cluster's protection is in force, as last read from the map.
    private var isInForce: Bool

    init(node: String, isAlone: Bool, markers: ProtectionMarkers, log: Logger) {
        self.isAlone = isAlone
        self.node = node
        self.markers = markers
        self.log = log
        wasProtected = markers.hasMarker(.nodeProtection)
        isInForce = markers.hasMarker(.clusterProtection)
    }

    /// Whether the node must refuse all clients. `users` include the changes made with `ACL SETUSER`, which may have set a password.
    func mustRefuseAllClients(_ users: Users) -> Bool {
        isInForce && !isProtected && !awaitsRestart && !(isAlone && wasProtected) && !users.needsLogin
    }

    /// The users that the gateway gets in place of `users`.
    func effectiveUsers(_ users: Users) -> Users { mustRefuseAllClients(users) ? .rejectingAllLogins(because: Self.lockOutReason) : users }

    mutating func use(isProtected: Bool) {
        self.isProtected = isProtected
        guard isProtected else { return }
        wasProtected = true
        setMarker(.nodeProtection, true)
    }

    /// Decodes the map's protection row. A map that was lost and bootstrapped again has no such row, so the last known state is used.
    func decodeRecord(_ row: String?) -> ClusterProtection {
        row.flatMap { try? JSONDecoder().decode(ClusterProtection.self, from: Data($0.utf8)) } ?? ClusterProtection(isInForce: isInForce)
    }

    /// Returns the record `found`, updated with whether this node is protected. `all` lists the names of the cluster's nodes.
    func updatedRecord(_ found: ClusterProtection, of all: [String]) -> ClusterProtection {
        isProtected ? found.markingProtected(node, of: all) : wasProtected ? found.markingUnprotected(node, of: all) : found
    }

    /// Whether the node's state already agrees with `found`, so that `adoptRecord` would change nothing.
    func isCurrent(with found: ClusterProtection) -> Bool { isInForce == found.isInForce && wasProtected == isProtected }

    /// Adopts a record from the map that already reflects this node's state.
    mutating func adoptRecord(_ agreed: ClusterProtection) {
        guard !isCurrent(with: agreed) else { return }
        isInForce = agreed.isInForce
        wasProtected = isProtected
        setMarker(.clusterProtection, isInForce)
        setMarker(.nodeProtection, wasProtected)
    }

    private func setMarker(_ kind: ProtectionMarkers.Kind, _ isInForce: Bool) {
        do { try markers.record(kind, isInForce: isInForce) } catch { log.error("\(ProtectionMarkers.markerWriteFailureText): \(error)") }
    }
}
