package import DecreeRandomness
import Glibc

/// One round of a fuzzer: its random numbers, and the input that it is trying. The seed determines the whole round
/// (docs/internals/testing.md, "Fuzzing").
package struct Fuzzer {
    /// The fuzz targets. Each has a test named after it, such as `fuzzRequests`.
    package enum Target: String, CaseIterable, Sendable {
        case requests, commands, procedures, dumps, entries, outcomes, frames, libraries
    }

    /// A property does not hold.
    package struct Failure: Error, CustomStringConvertible {
        package let description: String
    }

    package var random: SplitMix64
    private var attempt: Attempt

    /// Runs the seeds from 1 to `rounds`. `DECREE_FUZZ_SEED` runs one seed instead, and `DECREE_FUZZ_MINUTES` runs fresh seeds for this
    /// target's share of that time.
    package static func run(_ target: Target, rounds: UInt64, _ body: (inout Fuzzer) throws -> Void) throws {
        defer { TrapReport.end(target) }
        func round(_ seed: UInt64) throws {
            var fuzzer = Fuzzer(random: SplitMix64(seed: seed), attempt: Attempt(target: target, seed: seed))
            do { try body(&fuzzer) } catch { throw Failure(description: "\(error)\n\(fuzzer.attempt)") }
        }
        if let seed = variable("DECREE_FUZZ_SEED").flatMap({ UInt64($0) }) { return try round(seed) }
        guard let minutes = variable("DECREE_FUZZ_MINUTES").flatMap({ Double($0) }) else {
            for seed in 1...rounds { try round(seed) }
            return
        }
        let end = ContinuousClock.now + .seconds(minutes * 60 / Double(Target.allCases.count))
        let first = UInt64.random(in: 0..<1 << 48)
        var seed = first
        repeat {
            try round(seed)
            seed += 1
        } while ContinuousClock.now < end
        print("\(target): \(seed - first) rounds from seed \(first), no failure")
    }

    private static func variable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }

    /// Records the next input. Call it before each use of an input, so that a trap can print it.
    package mutating func willTry(_ input: [UInt8]) {
        attempt.number += 1
        attempt.input = input
        TrapReport.begin(attempt)
    }

    package func require(_ condition: Bool, _ property: @autoclosure () -> String) throws(Failure) {
        if !condition { throw Failure(description: "violated: \(property())") }
    }

    // MARK: Random choices

    package mutating func number(_ range: ClosedRange<Int>) -> Int { range.lowerBound + random.number(below: range.count) }

    package mutating func isTrue(oneIn count: Int) -> Bool { random.number(below: count) == 0 }

    package mutating func pick<Element>(_ elements: [Element]) -> Element { elements[random.number(below: elements.count)] }

    package mutating func bytes(_ lengths: ClosedRange<Int>) -> [UInt8] {
        (0..<number(lengths)).map { _ in UInt8(truncatingIfNeeded: random.next()) }
    }

    /// A number at or near a power of two that bounds some type or limit, or its negative.
    package mutating func boundary() -> Int64 {
        let power: Int64 = 1 << pick([0, 1, 6, 7, 8, 31, 32, 48, 53, 60, 62, 63, 63, 63])
        return (isTrue(oneIn: 3) ? 0 &- power : power) &+ Int64(number(-2...1))
    }

    /// The bytes with a few random changes.
    package mutating func mutated(_ original: [UInt8]) -> [UInt8] {
        var bytes = original
        for _ in 0..<pick([1, 1, 1, 2, 4]) {
            let start = number(0...bytes.count)
            let range = start..<min(bytes.count, start + number(1...8))
            switch number(0...7) {
            case 0 where start < bytes.count: bytes[start] ^= 1 << number(0...7)
            case 1 where start < bytes.count: bytes[start] &+= pick([1, 255])
            case 2 where start < bytes.count: bytes[start] = pick([0, 1, 0x7F, 0x80, 0x81, 0xFE, 0xFF])
            case 3: bytes.removeSubrange(range)
            case 4: bytes.insert(contentsOf: Array(bytes[range]), at: number(0...bytes.count))
            case 5 where isTrue(oneIn: 4): bytes.removeSubrange(start...)
            case 5, 6:
                let number = withUnsafeBytes(of: boundary().littleEndian) { Array($0.prefix(pick([2, 4, 8, 8]))) }
                bytes.replaceSubrange(start..<min(bytes.count, start + number.count), with: isTrue(oneIn: 4) ? number.reversed() : number)
            default: bytes.insert(contentsOf: self.bytes(1...4), at: start)
            }
        }
        return bytes
    }
}
