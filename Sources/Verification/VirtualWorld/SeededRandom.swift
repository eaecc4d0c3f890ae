package import DecreePaxos
import DecreeRandomness

/// The only source of random numbers in a simulation.
package struct SeededRandom: RandomNumberGenerator, Sendable {
    private var numbers: SplitMix64

    package init(seed: UInt64) { numbers = SplitMix64(seed: seed) }

    /// A generator for one purpose. Drawing from it does not change what the others yield.
    package init(seed: UInt64, _ stream: Stream) { self.init(seed: seed, stream: stream.rawValue) }
    package init(seed: UInt64, strike index: Int) { self.init(seed: seed, stream: 1 << 32 + UInt64(index)) }
    package init(seed: UInt64, node: NodeID) { self.init(seed: seed, stream: 2 << 32 + UInt64(node.rawValue)) }
    package init(seed: UInt64, client index: Int, at node: NodeID) {
        self.init(seed: seed, stream: 3 << 32 + UInt64(index) << 16 + UInt64(node.rawValue))
    }
    package init(seed: UInt64, program index: Int) { self.init(seed: seed, stream: 4 << 32 + UInt64(index)) }

    private init(seed: UInt64, stream: UInt64) {
        var streams = SeededRandom(seed: seed &* 31 &+ 7)
        var own = SeededRandom(seed: streams.next() ^ stream)
        numbers = SplitMix64(seed: own.next())
    }

    /// Tests and planted bugs name seeds, so a stream keeps its number: add new ones at the end.
    package enum Stream: UInt64 {
        case cluster = 1
        case limits, network, faults, play, releases, lastingCut, absence, speeds, judgement, members, transfers, lulls, witnesses
        case maps
        case plan = 17, programs, wholeNode, merges, readLeases, readSwitches, readModes, holderFaults
        case replacement = 26, badPages, namedQuorumReads, wildClocks
    }

    package mutating func next() -> UInt64 { numbers.next() }

    package mutating func below(_ bound: Int) -> Int { Int(next() % UInt64(bound)) }

    package mutating func number(_ range: ClosedRange<Int64>) -> Int64 { span(range, unit: 1).nanoseconds }

    package mutating func isTrue(perMille: Int) -> Bool { below(1000) < perMille }

    package mutating func span(_ range: ClosedRange<Int64>, unit: Int64 = 1_000) -> TimeSpan {
        let width = UInt64((range.upperBound - range.lowerBound) * unit + 1)
        return TimeSpan(nanoseconds: range.lowerBound * unit + Int64(next() % width))
    }

    package mutating func milliseconds(_ range: ClosedRange<Int64>) -> TimeSpan { span(range, unit: 1_000_000) }

    package mutating func pick<Element>(_ elements: [Element]) -> Element { elements[below(elements.count)] }
}

/// An FNV-1a hash of everything that happened. Two runs of one seed have the same digest.
package struct Digest: Hashable, Sendable {
    package private(set) var value: UInt64 = 0xCBF2_9CE4_8422_2325

    package init() {}

    package mutating func mix(_ number: UInt64) {
        value = (value ^ number) &* 0x0000_0100_0000_01B3
        value ^= value >> 29
    }

    package mutating func mix(_ text: String) {
        for byte in text.utf8 { value = (value ^ UInt64(byte)) &* 0x0000_0100_0000_01B3 }
    }
}
