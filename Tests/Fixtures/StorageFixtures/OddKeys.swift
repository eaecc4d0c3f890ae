/// Keys that SQL may take for other ones: with zero bytes, without valid UTF-8, and with the marks of databases.
package let oddKeys: [[UInt8]] = {
    func mark(_ number: UInt8) -> [UInt8] { [0x00, 0xFF, 0x64, 0x62, 0xFF, number] }
    let marked = [[1], [0], [1, 0], [1, 0, 0], [0, 0], [32, 0], [1, 2]].map { bytes("a") + $0.flatMap(mark) }
    let others: [[UInt8]] = [[], [0], [0xFF, 0xFE], [UInt8](repeating: 0xFF, count: 70), mark(3), Array(mark(0).dropLast())]
    return ["a", "a\0b", "12", "q\"'\\"].map(bytes) + marked + others
}()

/// In another database than 0, it is too long for the usual form of an entry.
package let longestKey = [UInt8](repeating: UInt8(ascii: "k"), count: 65_535)

/// As SQLite's `hex` writes them.
package func hex(_ bytes: [UInt8]) -> String { bytes.map { String(256 + Int($0), radix: 16, uppercase: true).dropFirst() }.joined() }
