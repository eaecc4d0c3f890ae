/// Keys that SQL could confuse with others: they contain zero bytes, invalid UTF-8, or database markers.
package let oddKeys: [[UInt8]] = {
    func mark(_ number: UInt8) -> [UInt8] { [0x00, 0xFF, 0x64, 0x62, 0xFF, number] }
    let marked = [[1], [0], [1, 0], [1, 0, 0], [0, 0], [32, 0], [1, 2]].map { bytes("a") + $0.flatMap(mark) }
    let others: [[UInt8]] = [[], [0], [0xFF, 0xFE], [UInt8](repeating: 0xFF, count: 70), mark(3), Array(mark(0).dropLast())]
    return ["a", "a\0b", "12", "q\"'\\"].map(bytes) + marked + others
}()

/// The longest key. In any database but 0, it is too long for an entry's usual encoding.
package let longestKey = [UInt8](repeating: UInt8(ascii: "k"), count: 65_535)

/// The bytes in hexadecimal, as SQLite's `hex` writes them.
package func hex(_ bytes: [UInt8]) -> String { bytes.map { String(256 + Int($0), radix: 16, uppercase: true).dropFirst() }.joined() }
