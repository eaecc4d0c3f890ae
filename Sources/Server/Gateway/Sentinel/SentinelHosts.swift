import DecreeInvariants
import DecreePaxos
import NIOCore

/// The node that all Sentinels name as the primary to one client host. No consensus is needed: every node serves all keys, so a short
/// disagreement costs only a reconnection.
struct PrimaryAssignment: Hashable, Sendable {
    let node: NodeID
    /// The node that the host asked first, which is assumed to be the nearest to it.
    let homeNode: NodeID
    /// Counts the host's changes of primary.
    let epoch: UInt32
    /// When the assignment was made, in microseconds since 1970.
    let unixMicroseconds: UInt64

    /// Whether this assignment wins over `other`. The higher epoch wins. Within an epoch the earlier one wins, since a client may already
    /// use it.
    func supersedes(_ other: PrimaryAssignment) -> Bool {
        (other.epoch, unixMicroseconds, node, homeNode) < (epoch, other.unixMicroseconds, other.node, other.homeNode)
    }
}

/// The hosts whose clients have asked some node for a primary.
struct SentinelHosts {
    struct Entry {
        /// The host's primary. Nil if the host has only asked nodes that could not assign one.
        var assignment: PrimaryAssignment?
        var assignedAt: NIODeadline = .distantPast
        var lastAskedAt: NIODeadline = .distantPast
        /// Replies to the host are delayed until this time, so that the other nodes first learn what this node has decided for it.
        var settlesAt: NIODeadline = .distantPast
    }

    static let countMax: Int = 16_384

    private(set) var entries: [String: Entry] = [:]

    subscript(host: String) -> PrimaryAssignment? { entries[host]?.assignment }

    /// Updates the host's entry, and creates it if it is new. If the table is full, the eighth of the hosts that asked least recently is
    /// evicted first.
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
