package import DecreeRandomness

/// Tracks which values each key may hold, to detect lost writes: any from its last acknowledged write to its last attempted write.
///
/// After a write with an unknown outcome, the client switches to a new key. The old key then stays within its bounds, whether or not that
/// write takes effect.
package struct CheckedKeys: Sendable {
    package struct Bounds: Hashable, Sendable {
        package var acknowledged: Int
        package var attempted: Int

        package init(acknowledged: Int = 0, attempted: Int = 0) {
            self.acknowledged = acknowledged
            self.attempted = attempted
        }
    }

    /// The bounds of each key, indexed by the key's number.
    package private(set) var bounds: [Bounds]
    /// The keys that each client currently writes.
    private var keysByClient: [[Int]]

    package init(keyCount: Int, clients: Int) {
        bounds = Array(repeating: Bounds(), count: keyCount)
        keysByClient = (0..<clients).map { Array(stride(from: $0, to: keyCount, by: clients)) }
    }

    var acknowledgedCount: Int { bounds.reduce(0) { $0 + $1.acknowledged } }

    package mutating func attempt(of client: Int, _ random: inout SplitMix64) -> (key: Int, number: Int) {
        let key = keysByClient[client][random.number(below: keysByClient[client].count)]
        bounds[key].attempted += 1
        return (key, bounds[key].attempted)
    }

    mutating func attemptNewKey() -> (key: Int, number: Int) {
        bounds.append(Bounds(attempted: 1))
        return (bounds.count - 1, 1)
    }

    package mutating func acknowledge(_ key: Int, _ number: Int) {
        bounds[key] = Bounds(acknowledged: number, attempted: max(number, bounds[key].attempted))
    }

    /// Takes back the last attempt. The server refused the write, so it did not happen and will not happen.
    package mutating func revertAttempt(_ key: Int) { bounds[key].attempted -= 1 }

    package mutating func replaceKey(_ key: Int, of client: Int) {
        guard let index = keysByClient[client].firstIndex(of: key) else { return }
        keysByClient[client][index] = bounds.count
        bounds.append(Bounds())
    }

    /// The result of comparing a value that was read at the end with the bounds of its key.
    package struct Verdict: Hashable, Sendable {
        /// The number of acknowledged writes that are missing.
        package var lost = 0
        /// The number of values that no client has written.
        package var wrong = 0

        package init(lost: Int = 0, wrong: Int = 0) {
            self.lost = lost
            self.wrong = wrong
        }

        static func + (one: Verdict, other: Verdict) -> Verdict { Verdict(lost: one.lost + other.lost, wrong: one.wrong + other.wrong) }

        func figures(mustLose: Bool = false) -> [Figure] {
            [Figure("lost writes", lost, allowed: mustLose ? 1...Double.infinity : 0...0), Figure("wrong values", wrong, allowed: 0...0)]
        }
    }

    package func verdict(_ key: Int, holds value: [UInt8]?, among values: CheckedValues) -> Verdict {
        let number = value.map { values.number(in: $0, of: key) ?? .max } ?? 0
        return Verdict(lost: max(0, bounds[key].acknowledged - number), wrong: number > bounds[key].attempted ? 1 : 0)
    }

    /// The keys that may have been written, in groups that one round trip can read.
    func batches(valueSize: Int) -> [[Int]] {
        let written = bounds.indices.filter { bounds[$0].attempted > 0 }
        let size = max(1, min(500, 500_000 / valueSize))
        return stride(from: 0, to: written.count, by: size).map { Array(written[$0...].prefix(size)) }
    }
}
