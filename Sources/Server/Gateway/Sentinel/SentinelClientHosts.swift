import DecreeInvariants
import DecreePaxos
import NIOCore

/// The assignment of a primary node to one client machine (a client *host*). Every node, acting as a Sentinel, names this primary to that
/// machine. Assignments spread by broadcast, without consensus: every node serves all keys, so a short disagreement costs only a
/// reconnection.
struct PrimaryAssignment: Hashable, Sendable {
    let primaryNode: NodeID
    /// The node that the client host first asked for a primary. It is assumed to be the nearest one, and is the preferred primary.
    let preferredNode: NodeID
    /// How many times the client host's primary has changed.
    let epoch: UInt32
    let assignedAtUnixMicroseconds: UInt64

    /// Whether this assignment wins over a conflicting one for the same client host. The higher `epoch` wins. With equal epochs the older
    /// assignment wins, since a client may already be using it.
    func supersedes(_ other: PrimaryAssignment) -> Bool {
        (other.epoch, assignedAtUnixMicroseconds, primaryNode, preferredNode) < (
            epoch, other.assignedAtUnixMicroseconds, other.primaryNode, other.preferredNode
        )
    }
}

/// The client machines that have asked any node for their primary, each with the primary that it was assigned.
struct SentinelClientHosts {
    struct Entry {
        /// The primary assigned to this client host. Nil if it has only asked nodes that could not assign one, such as nodes without a
        /// majority.
        var primaryAssignment: PrimaryAssignment?
        var primaryAssignedAt: NIODeadline = .distantPast
        var lastAskedForPrimaryAt: NIODeadline = .distantPast
        /// The time until which Sentinel replies to this client machine are delayed. The delay lets the other nodes learn the machine's new
        /// primary or roles, so that they all give the same answer.
        var repliesDelayedUntil: NIODeadline = .distantPast
    }

    static let hostCountMax: Int = 16_384

    private(set) var entriesByHost: [String: Entry] = [:]

    subscript(host: String) -> PrimaryAssignment? { entriesByHost[host]?.primaryAssignment }

    /// Updates the entry of a client machine, and creates it if needed. If `entriesByHost` is full, it first evicts the eighth of the
    /// machines that have gone longest without asking for a primary.
    mutating func updateEntry(_ host: String, _ body: (inout Entry) -> Void) {
        if entriesByHost.count >= Self.hostCountMax, entriesByHost[host] == nil {
            let ordered: [(key: String, value: Entry)] = entriesByHost.sorted {
                ($0.value.lastAskedForPrimaryAt, $0.value.primaryAssignedAt) < ($1.value.lastAskedForPrimaryAt, $1.value.primaryAssignedAt)
            }
            for entry in ordered.prefix(Self.hostCountMax / 8) { entriesByHost[entry.key] = nil }
        }
        body(&entriesByHost[host, default: Entry()])
        invariant(entriesByHost.count <= Self.hostCountMax, "the table of hosts stays within its limit")
    }
}
