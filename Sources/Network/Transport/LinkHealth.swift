package import NIOCore

/// What gets through between this node and a peer. Each protocol and each direction is judged separately, by its last sign of life, since a
/// firewall may let only one of them through.
package struct LinkHealth: Hashable, Sendable {
    package enum Way: Int, Hashable, Sendable, CaseIterable {
        /// The peer's datagrams arrive here.
        case datagramsIn
        /// The peer has answered a datagram.
        case datagramsOut
        /// The stream that the peer has dialled delivers something.
        case streamIn
        /// The peer has answered on the stream to it, or accepts what is sent there.
        case streamOut
    }

    private let since: NIODeadline
    private var lastSigns: [NIODeadline?]

    package init(since now: NIODeadline) {
        since = now
        lastSigns = Way.allCases.map { _ in nil }
    }

    package mutating func sign(on way: Way, at now: NIODeadline) { lastSigns[way.rawValue] = now }

    /// Whether something got through lately. At first, until the limit has passed, nothing counts as missing.
    package func passes(_ way: Way, at now: NIODeadline, within limit: TimeAmount) -> Bool {
        now - (lastSigns[way.rawValue] ?? since) <= limit
    }

    /// Whether the peer has sent anything lately. On a busy link the answers on a stream wait behind its data, so these get much more time.
    package func isHeard(at now: NIODeadline, within limit: TimeAmount) -> Bool {
        [Way.streamIn, .datagramsIn].contains { passes($0, at: now, within: limit) } && hasStreams(at: now, within: limit * 5)
    }

    /// Whether there are streams in both directions. Clients' commands and their answers need both. Only what has been observed counts,
    /// since leadership may move because of it.
    package func hasStreams(at now: NIODeadline, within limit: TimeAmount) -> Bool {
        [Way.streamIn, .streamOut].allSatisfy { way in lastSigns[way.rawValue].map { now - $0 <= limit } ?? false }
    }
}
