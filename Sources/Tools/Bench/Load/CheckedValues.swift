import DecreeRandomness

/// Generates verifiable values: `NUMBER:KEY:`, and a filler derived from both. A check can thus verify every byte without storing any.
package struct CheckedValues {
    private static let fillerOffsetCount = 4093

    private let size: Int
    private let filler: [UInt8]

    package init(size: Int) {
        var random = SplitMix64(seed: 1)
        self.size = size
        filler = (0..<size + Self.fillerOffsetCount).map { _ in UInt8(33 + random.number(below: 90)) }
    }

    /// The value for write `number` of `key`. A key's first write has the number 1.
    package func value(of key: Int, number: Int) -> [UInt8] {
        var value = Array("\(number):\(key):".utf8.prefix(size))
        let offset = (key * 257 + number) % Self.fillerOffsetCount
        value += filler[offset..<offset + size - value.count]
        return value
    }

    /// The number of the write of `key` that produced these bytes. Nil if no write could have produced them.
    func number(in bytes: [UInt8], of key: Int) -> Int? {
        guard let number = Decimal.value(bytes.prefix { $0 != UInt8(ascii: ":") }), number > 0 else { return nil }
        return bytes == value(of: key, number: number) ? number : nil
    }
}
