import DecreeHashing

/// Identifies the session of one node's process with one shard. The top 16 bits are the node, so that any leader that applies a command
/// knows where to send its outcome. The other bits are random.
package struct SessionID: CheaplyHashed, Comparable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package init(node: UInt16, random: UInt64) {
        rawValue = UInt64(node) << 48 | random & 0xFFFF_FFFF_FFFF
    }

    /// For a leader's own commands, which need no session.
    package static let none = SessionID(rawValue: 0)

    package var hashedBits: UInt64 { rawValue }
    package var node: UInt16 { UInt16(rawValue >> 48) }

    package static func < (left: SessionID, right: SessionID) -> Bool { left.rawValue < right.rawValue }
}
