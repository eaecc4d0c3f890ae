package import DecreePaxos

/// Computes when bytes leave the far end of a link. Bytes on a stream wait for everything that streams have sent before. A datagram is
/// small, and passes between a stream's packets.
package struct LinkSpeeds {
    private static let usualBytesPerSecond: Int64 = 100_000_000
    /// The speeds of slow links, in bytes per second.
    private var slow: [Link: Int64] = [:]
    /// When the last byte that streams have sent leaves each link.
    private var freeAt: [Link: Instant] = [:]

    package init() {}

    /// In half of the runs some links are slow. They can carry the load, but catching up after a crash takes seconds on them.
    package init(nodes: [NodeID], _ random: inout SeededRandom) {
        guard random.isTrue(perMille: 500) else { return }
        for from in nodes {
            for to in nodes where from != to && random.isTrue(perMille: 400) {
                slow[Link(from: from, to: to)] = random.pick([1_000_000, 2_000_000, 10_000_000])
            }
        }
    }

    package mutating func set(_ bytesPerSecond: Int64, _ link: Link) { slow[link] = bytesPerSecond }

    /// The time from now until the last of these bytes has left the link.
    mutating func streamTime(_ byteCount: Int, _ link: Link, at now: Instant) -> TimeSpan {
        let end = max(now, freeAt[link] ?? now) + time(byteCount, link)
        freeAt[link] = end
        return end - now
    }

    /// How long bytes sent now wait behind earlier ones.
    package func backlog(of link: Link, at now: Instant) -> TimeSpan { max(now, freeAt[link] ?? now) - now }

    /// Bytes that had not left yet are lost with their connection.
    mutating func connectionBroke(_ link: Link) { freeAt[link] = nil }

    /// How long these bytes take on an idle link.
    package func time(_ byteCount: Int, _ link: Link) -> TimeSpan {
        TimeSpan(nanoseconds: Int64(byteCount) * 1_000_000_000 / (slow[link] ?? Self.usualBytesPerSecond))
    }
}
