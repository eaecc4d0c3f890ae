import DecreePaxos
import NIOCore

/// The node that all Sentinels name to one host. Every node serves all keys, so a short disagreement costs only a reconnection, and no consensus is needed.
struct PrimaryAssignment: Hashable, Sendable {
    let node: NodeID
    /// The node that the host has asked first, which is taken to be the nearest.
    let home: NodeID
    /// Counts the host's changes of primary.
    let epoch: UInt32
    /// In microseconds since 1970.
    let time: UInt64

    /// Within an epoch the earlier one wins, since a client may use it already.
    func supersedes(_ other: PrimaryAssignment) -> Bool { (other.epoch, time, node, home) < (epoch, other.time, other.node, other.home) }
}

/// The hosts whose clients have asked some node for a primary.
struct SentinelHosts {
    struct Entry {
        /// Nil if the host has only asked nodes that can't assign one.
        var assignment: PrimaryAssignment?
        var assignedAt: NIODeadline = .distantPast
        var askedAt: NIODeadline = .distantPast
        /// Answers wait until then, so that the other nodes know what this one has decided.
        var settlesAt: NIODeadline = .distantPast
    }

    static let countMax: Int = 16_384

    private(set) var entries: [String: Entry] = [:]

    subscript(host: String) -> PrimaryAssignment? { entries[host]?.assignment }

    /// Adds the host if it is new. At the limit, those that have not asked for the longest time make room.
    mutating func change(_ host: String, _ body: (inout Entry) -> Void) {
        if entries.count >= Self.countMax, entries[host] == nil {
            let ordered: [(key: String, value: Entry)] = entries.sorted {
                ($0.value.askedAt, $0.value.assignedAt) < ($1.value.askedAt, $1.value.assignedAt)
            }
            for entry in ordered.prefix(Self.countMax / 8) { entries[entry.key] = nil }
        }
        body(&entries[host, default: Entry()])
    }
}
