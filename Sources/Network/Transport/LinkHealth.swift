package import NIOCore

/// Tracks which traffic gets through between this node and a peer. Each protocol and each direction is judged separately, by its last
/// activity, since a firewall may let only one of them through.
package struct LinkHealth: Hashable, Sendable {
    package enum Direction: Int, Hashable, Sendable, CaseIterable {
        case datagramsIn
        /// The peer has answered a datagram.
        case datagramsOut
        /// Data arrives on the stream that the peer has dialled.
        case streamIn
        /// The peer has answered on the stream that this node has dialled, or accepts the bytes sent on it.
        case streamOut
    }

    private let createdAt: NIODeadline
    private var lastActivity: [NIODeadline?]

    package init(since now: NIODeadline) {
        createdAt = now
        lastActivity = Direction.allCases.map { _ in nil }
    }

    package mutating func recordActivity(on direction: Direction, at now: NIODeadline) { lastActivity[direction.rawValue] = now }

    /// Whether anything got through in this direction within `limit`. A link that is younger than `limit` always counts as working.
    package func isWorking(_ direction: Direction, at now: NIODeadline, within limit: TimeAmount) -> Bool {
        now - (lastActivity[direction.rawValue] ?? createdAt) <= limit
    }

    /// Whether the peer has sent anything within `limit`, and both streams work. The streams get five times as long, since on a busy link
    /// their answers queue behind data.
    package func isResponsive(at now: NIODeadline, within limit: TimeAmount) -> Bool {
        [Direction.streamIn, .datagramsIn].contains { isWorking($0, at: now, within: limit) }
            && hasWorkingStreams(at: now, within: limit * 5)
    }

    /// Whether streams work in both directions, which clients' commands and their answers need. Unlike `isWorking`, it is false for a new
    /// link without activity, since leadership may move because of the result.
    package func hasWorkingStreams(at now: NIODeadline, within limit: TimeAmount) -> Bool {
        [Direction.streamIn, .streamOut].allSatisfy { direction in lastActivity[direction.rawValue].map { now - $0 <= limit } ?? false }
    }
}
