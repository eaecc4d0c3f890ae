import DecreeInvariants

/// Identifiers and units that every layer shares. All are plain numbers, so that the core's state stays a value.

/// A node, by its position (from 1) in the cluster file. Nodes are only ever appended there.
package struct NodeID: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt16

    package init(rawValue: UInt16) { self.rawValue = rawValue }

    package static func < (left: NodeID, right: NodeID) -> Bool { left.rawValue < right.rawValue }

    package var description: String { "n\(rawValue)" }
}

/// A shard, identified by a 32-bit hash of its name. So the order of shards in the cluster file does not matter.
package struct ShardID: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt32

    package init(rawValue: UInt32) { self.rawValue = rawValue }

    package static func < (left: ShardID, right: ShardID) -> Bool { left.rawValue < right.rawValue }
}

/// A position in the replicated log, from 1. Slot 0 means "nothing yet".
package struct Slot: RawRepresentable, Hashable, Comparable, Sendable, Strideable, CustomStringConvertible {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }
    package init(_ number: UInt64) { rawValue = number }

    package static let none = Slot(0)

    package var next: Slot { Slot(rawValue + 1) }
    /// The slot before this one; `none` has no predecessor.
    package var previous: Slot {
        invariant(rawValue > 0, "slot 0 has no predecessor")
        return Slot(rawValue - 1)
    }

    package func distance(to other: Slot) -> Int { Int(Int64(other.rawValue) - Int64(rawValue)) }
    package func advanced(by count: Int) -> Slot { Slot(UInt64(Int64(rawValue) + Int64(count))) }

    package static func < (left: Slot, right: Slot) -> Bool { left.rawValue < right.rawValue }

    package var description: String { "\(rawValue)" }
}

/// A ballot number. Ballots are ordered by round, and then by the proposer's node (Paxos Made Simple, §2.2).
package struct Ballot: Hashable, Comparable, Sendable, CustomStringConvertible {
    package let round: UInt64
    package let node: NodeID

    package init(round: UInt64, node: NodeID) {
        self.round = round
        self.node = node
    }

    /// A ballot that is lower than any that a replica uses.
    package static let zero = Ballot(round: 0, node: NodeID(rawValue: 0))

    package static func < (left: Ballot, right: Ballot) -> Bool {
        left.round != right.round ? left.round < right.round : left.node < right.node
    }

    package var description: String { "\(round).\(node.rawValue)" }
}

/// Identifies a replica's directory. It is chosen at random when the directory is created, and is never 0. A replica that has lost its
/// ledger comes back with another incarnation, and is not a member of its group.
package struct Incarnation: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package static let unknown = Incarnation(rawValue: 0)

    package static func < (left: Incarnation, right: Incarnation) -> Bool { left.rawValue < right.rawValue }

    package var description: String {
        let digits = String(rawValue, radix: 16)
        return String(repeating: "0", count: 16 - digits.count) + digits
    }
}

/// Identifies one start of an incarnation. The upper 32 bits count the starts, from 1. The lower 32 bits are random, because a directory
/// that was restored from an older copy repeats the same counts. Boots of release 0.1.0 have no random part, and are the count alone.
package struct Boot: RawRepresentable, Hashable, Comparable, Sendable, CustomStringConvertible {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// `count` is the number of this start, and `number` is the random half, which this release never sets to 0.
    package init(count: UInt64, number: UInt32) {
        rawValue = number == 0 ? count : count << 32 | UInt64(number)
    }

    package static let unknown = Boot(rawValue: 0)

    package var hasRandomPart: Bool { rawValue >> 32 != 0 }
    package var count: UInt64 { hasRandomPart ? rawValue >> 32 : rawValue }
    /// The random half, or 0 if this boot has none.
    package var number: UInt32 { hasRandomPart ? UInt32(truncatingIfNeeded: rawValue) : 0 }

    package static func < (left: Boot, right: Boot) -> Bool { left.rawValue < right.rawValue }

    package var description: String { "\(count)" }
}

/// A reading of one machine's `CLOCK_BOOTTIME`, in nanoseconds. It is comparable only with readings from the same boot of the same node.
package struct Instant: Hashable, Comparable, Sendable {
    package let nanoseconds: Int64

    package init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    package static let zero = Instant(nanoseconds: 0)
    package static let distantFuture = Instant(nanoseconds: .max)

    package static func < (left: Instant, right: Instant) -> Bool { left.nanoseconds < right.nanoseconds }
    package static func + (instant: Instant, span: TimeSpan) -> Instant { Instant(nanoseconds: instant.nanoseconds + span.nanoseconds) }
    package static func - (later: Instant, earlier: Instant) -> TimeSpan { TimeSpan(nanoseconds: later.nanoseconds - earlier.nanoseconds) }
    package static func - (instant: Instant, span: TimeSpan) -> Instant { Instant(nanoseconds: instant.nanoseconds - span.nanoseconds) }
}

/// A duration in nanoseconds.
package struct TimeSpan: Hashable, Comparable, Sendable {
    package let nanoseconds: Int64

    package init(nanoseconds: Int64) { self.nanoseconds = nanoseconds }

    package static func milliseconds(_ count: Int64) -> TimeSpan { TimeSpan(nanoseconds: count * 1_000_000) }
    package static let zero = TimeSpan(nanoseconds: 0)

    package var milliseconds: Double { Double(nanoseconds) / 1_000_000 }

    package static func < (left: TimeSpan, right: TimeSpan) -> Bool { left.nanoseconds < right.nanoseconds }
    package static func + (left: TimeSpan, right: TimeSpan) -> TimeSpan { TimeSpan(nanoseconds: left.nanoseconds + right.nanoseconds) }
    package static func - (left: TimeSpan, right: TimeSpan) -> TimeSpan { TimeSpan(nanoseconds: left.nanoseconds - right.nanoseconds) }
    package static func * (span: TimeSpan, factor: Int64) -> TimeSpan { TimeSpan(nanoseconds: span.nanoseconds * factor) }
    package static func / (span: TimeSpan, divisor: Int64) -> TimeSpan { TimeSpan(nanoseconds: span.nanoseconds / divisor) }
}

/// A leader's wall clock in milliseconds since 1970, as written into the log. It never decreases from slot to slot.
package struct Stamp: RawRepresentable, Hashable, Comparable, Sendable {
    package let rawValue: UInt64

    package init(rawValue: UInt64) { self.rawValue = rawValue }

    package static let zero = Stamp(rawValue: 0)

    package static func < (left: Stamp, right: Stamp) -> Bool { left.rawValue < right.rawValue }
}

/// Formats a number as 16 hexadecimal digits, like an incarnation.
package func hexadecimal(_ number: UInt64) -> String { Incarnation(rawValue: number).description }
