package import DecreeRandomness

/// The keys of a load. Each is a prefix and a zero-padded number. On a sharded server, the prefix determines the shard.
package struct KeySpace: Sendable {
    package enum Distribution: String, CaseIterable, Sendable, Codable {
        case uniform
        case zipfian
    }

    package struct Prefix: Hashable, Sendable {
        package let text: String
        package let weight: Int

        package init(_ text: String, weight: Int = 1) {
            self.text = text
            self.weight = weight
        }
    }

    /// `ab` means the prefixes a and b with equal weights. `a:9,b:1` means that nine of ten keys begin with a.
    package static func prefixes(_ text: String) throws(BenchFailure) -> [Prefix] {
        guard text.contains(":") || text.contains(",") else { return text.map { Prefix(String($0)) } }
        var prefixes: [Prefix] = []
        for part in text.split(separator: ",") {
            let words = part.split(separator: ":")
            let weight = words.count == 1 ? 1 : Int(words.last ?? "")
            guard (1...2).contains(words.count), let weight, weight > 0 else {
                throw .usage("'\(part)' is not a prefix with a weight: write a:9,b:1")
            }
            prefixes.append(Prefix(String(words[0]), weight: weight))
        }
        return prefixes
    }

    package let size: Int
    package let countPerPrefix: Int
    private let prefixes: [[UInt8]]
    /// The index of each prefix, repeated according to its weight.
    private let weightedPrefixIndices: [UInt8]
    private let zipfian: Zipfian?

    package init(count: Int, size: Int = 16, prefixes: [Prefix] = [Prefix("a")], distribution: Distribution = .uniform) throws(BenchFailure)
    {
        let longest = prefixes.map(\.text.utf8.count).max() ?? 0
        guard count > 0, !prefixes.isEmpty else { throw .usage("there must be a key and a prefix") }
        guard prefixes.count <= 255, prefixes.allSatisfy({ $0.weight <= 1000 }) else {
            throw .usage("at most 255 prefixes, with weights of at most 1000")
        }
        self.size = size
        countPerPrefix = (count + prefixes.count - 1) / prefixes.count
        let digits = Decimal.digitCount(countPerPrefix)
        guard size >= longest + digits else {
            throw .usage("keys of \(size) bytes are too short for a prefix and \(digits) digits")
        }
        self.prefixes = prefixes.map { Array($0.text.utf8) }
        weightedPrefixIndices = prefixes.enumerated().flatMap { Array(repeating: UInt8($0.offset), count: $0.element.weight) }
        zipfian = distribution == .zipfian ? Zipfian(count: countPerPrefix) : nil
    }

    package var count: Int { countPerPrefix * prefixes.count }

    /// Picks a random key, and returns its number, which is below `count`.
    package func draw(_ random: inout SplitMix64) -> Int {
        let prefix = weightedPrefixIndices.count == 1 ? 0 : Int(weightedPrefixIndices[random.number(below: weightedPrefixIndices.count)])
        return prefix * countPerPrefix + (zipfian?.draw(&random) ?? random.number(below: countPerPrefix))
    }

    func write(_ key: Int, into bytes: UnsafeMutableBufferPointer<UInt8>) {
        // Extra keys beyond `count` get the first prefix. A client switches to one of them after a write with an unknown outcome.
        let isExtra = key >= count
        let prefix = prefixes[isExtra ? 0 : key / countPerPrefix]
        for (offset, byte) in prefix.enumerated() { bytes[offset] = byte }
        Decimal.put(isExtra ? key : key % countPerPrefix, from: prefix.count, endingAt: size, in: bytes)
    }

    /// The key as clients send it.
    package func text(_ key: Int) -> String {
        String(
            unsafeUninitializedCapacity: size,
            initializingUTF8With: { bytes in
                write(key, into: bytes)
                return size
            })
    }
}
