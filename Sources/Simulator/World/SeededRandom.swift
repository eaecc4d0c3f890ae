package import Paxos
import Randomness

/// The only source of random numbers in a world.
package struct SeededRandom: RandomNumberGenerator, Sendable {
    private var numbers: SplitMix64

    package init(seed: UInt64) { numbers = SplitMix64(seed: seed) }

    /// A generator for one purpose. Drawing from it does not change what the others yield.
    init(seed: UInt64, _ stream: Stream) {
        var streams = SeededRandom(seed: seed &* 31 &+ 7)
        var own = SeededRandom(seed: streams.next() ^ stream.number)
        numbers = SplitMix64(seed: own.next())
    }

    enum Stream {
        case cluster, limits, network, faults, play, releases, lastingCut, absence, speeds, judgement, members, transfers, lulls, witnesses
        case maps, formerRelease, plan, programs, wholeNode
        case program(Int)
        /// The effects of one strike of the fault schedule.
        case strike(Int)
        case node(NodeID)
        case client(Int, NodeID)

        fileprivate var number: UInt64 {
            switch self {
            case .cluster: 1
            case .limits: 2
            case .network: 3
            case .faults: 4
            case .play: 5
            case .releases: 6
            case .lastingCut: 7
            case .absence: 8
            case .speeds: 9
            case .judgement: 10
            case .members: 11
            case .transfers: 12
            case .lulls: 13
            case .witnesses: 14
            case .maps: 15
            case .formerRelease: 16
            case .plan: 17
            case .programs: 18
            case .wholeNode: 19
            case .program(let index): 4 << 32 + UInt64(index)
            case .strike(let index): 1 << 32 + UInt64(index)
            case .node(let id): 2 << 32 + UInt64(id.rawValue)
            case .client(let index, let id): 3 << 32 + UInt64(index) << 16 + UInt64(id.rawValue)
            }
        }
    }

    package mutating func next() -> UInt64 { numbers.next() }

    package mutating func below(_ bound: Int) -> Int { Int(next() % UInt64(bound)) }

    package mutating func isTrue(perMille: Int) -> Bool { below(1000) < perMille }

    package mutating func span(_ range: ClosedRange<Int64>, unit: Int64 = 1_000) -> TimeSpan {
        let width = UInt64((range.upperBound - range.lowerBound) * unit + 1)
        return TimeSpan(nanoseconds: range.lowerBound * unit + Int64(next() % width))
    }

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
