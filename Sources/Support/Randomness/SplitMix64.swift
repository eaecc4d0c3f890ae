/// A small random number generator. The same seed gives the same numbers on every machine (Steele et al., OOPSLA 2014).
package struct SplitMix64: RandomNumberGenerator, Hashable, Sendable {
    private var state: UInt64

    package init(seed: UInt64) { state = seed }

    package mutating func next() -> UInt64 {
        state &+= 0x9E37_79B9_7F4A_7C15
        var mixed = state
        mixed = (mixed ^ (mixed >> 30)) &* 0xBF58_476D_1CE4_E5B9
        mixed = (mixed ^ (mixed >> 27)) &* 0x94D0_49BB_1331_11EB
        return mixed ^ (mixed >> 31)
    }

    /// A random number below `bound`. It uses a multiplication instead of a division.
    package mutating func number(below bound: UInt64) -> UInt64 { next().multipliedFullWidth(by: bound).high }

    package mutating func number(below bound: Int) -> Int { Int(truncatingIfNeeded: number(below: UInt64(bound))) }

    /// A random number in 0..<1.
    package mutating func fraction() -> Double { Double(next() >> 11) * 0x1p-53 }
}
