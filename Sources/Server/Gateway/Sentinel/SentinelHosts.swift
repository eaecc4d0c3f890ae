import DecreeInvariants
import DecreePaxos
import NIOCore

/// The node that all Sentinels name as the primary to the clients on one machine (a client *host*). Nodes agree on it by broadcast, without
/// consensus: every node serves all keys, so a short disagreement costs only a reconnection.
struct PrimaryAssignment: Hashable, Sendable {
    let node: NodeID
    /// The node that the client host first asked for a primary. It is assumed to be the nearest one, and is the preferred primary.
    let homeNode: NodeID
    /// How many times the client host's primary has changed.
    let epoch: UInt32
    /// When the assignment was made, in microseconds since 1970.
    let unixMicroseconds: UInt64

    /// Whether this assignment wins over a conflicting one for the same client host. The higher `epoch` wins. With equal epochs the older
    /// assignment wins, since a client may already be using it.
    func supersedes(_ other: PrimaryAssignment) -> Bool {
        (other.epoch, unixMicroseconds, node, homeNode) < (epoch, other.unixMicroseconds, other.node, other.homeNode)
    }
}

/// The client machines that have asked any node for their primary, each with the primary that it was assigned.
struct SentinelHosts {
    struct Entry {
        /// The primary assigned to this client host. Nil if it has only asked nodes that could not assign one, such as nodes without a
        /// majority.
        var assignment: PrimaryAssignment?
        var assignedAt: NIODeadline = .distantPast
        var lastAskedAt: NIODeadline = .distantPast
        /// Sentinel replies to this client host are delayed until this time, so that the other nodes learn its new primary or roles first,
        /// and answer alike.
        var settlesAt: NIODeadline = .distantPast
    }

    static let countMax: Int = 16_384

    private(set) var entries: [String: Entry] = [:]

    subscript(host: String) -> PrimaryAssignment? { entries[host]?.assignment }

    /// Updates the entry of a client host, and creates it if needed. If the table is full, it first evicts an eighth of the entries: those
    /// whose hosts have gone longest without asking for a primary.
    mutating func updateEntry(_ host: String, _ body: (inout Entry) -> Void) {
        if entries.count >= Self.countMax, entries[host] == nil {
            let ordered: [(key: String, value: Entry)] = entries.sorted {
                ($0.value.lastAskedAt, $0.value.assignedAt) < ($1.value.lastAskedAt, $1.value.assignedAt)
            }
            for entry in ordered.prefix(Self.countMax / 8) { entries[entry.key] = nil }
        }
        body(&entries[host, default: Entry()])
        invariant(entries.count <= Self.countMax, "the table of hosts stays within its limit")
    }
}
