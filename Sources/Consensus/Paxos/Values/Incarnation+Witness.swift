/// A witness votes and keeps the log, but has no table. The role is encoded in its incarnation. Ledgers, tables, configurations and
/// messages all contain the incarnation, so they can't disagree on which members are witnesses (ADR 17).
extension Incarnation {
    /// The upper half of a witness's incarnation: "witn". Part of the disk and wire formats.
    private static let witnessTag: UInt64 = 0x7769_746E

    /// Makes the incarnation for a newly created data directory from a random number.
    package init(random: UInt64, isWitness: Bool) {
        let lower = random & 0xFFFF_FFFF
        let unmarked = random >> 32 == Self.witnessTag ? lower : random
        self.init(rawValue: isWitness ? Self.witnessTag << 32 | lower : max(unmarked, 1))
    }

    package var isWitness: Bool { rawValue >> 32 == Self.witnessTag }
}

extension Configuration.Member {
    package var isWitness: Bool { incarnation.isWitness }
}

extension [Configuration.Member] {
    /// Whether the witnesses alone would be a quorum, if all of these members voted.
    var hasWitnessQuorum: Bool { count(where: \.isWitness) > count / 2 }
}
