/// Writes the parts of a reply into memory that has been reserved for them. It traps at the end of that memory.
struct ReplyCursor {
    /// The longest line with a number.
    static let numberBytesMax: Int = 23

    private let free: UnsafeMutableRawBufferPointer
    private(set) var count: Int = 0

    init(_ free: UnsafeMutableRawBufferPointer) { self.free = free }

    /// A long answer of short strings must not reserve several times its size.
    static func bulkBytesMax(_ count: Int) -> Int { count + (count < 100 ? 7 : numberBytesMax + 2) }

    @inline(__always) mutating func put(_ byte: UInt8) { free[take(1)] = byte }

    mutating func put(_ text: StaticString) { for index in 0..<text.utf8CodeUnitCount { put(text.utf8Start[index]) } }

    @inline(__always) mutating func endLine() {
        let start: Int = take(2)
        free[start] = UInt8(ascii: "\r")
        free[start + 1] = UInt8(ascii: "\n")
    }

    /// Nearly every reply has a number, and a `String` of it would cost more than the rest of a short reply.
    @inline(__always) mutating func putNumber(_ type: StaticString, _ value: Int64) {
        put(type.utf8Start[0])
        if value < 0 { put(UInt8(ascii: "-")) }
        var rest: UInt64 = value.magnitude
        var digitCount: Int = 1
        var bound: UInt64 = 10
        while digitCount < 19, rest >= bound {
            digitCount += 1
            bound &*= 10
        }
        let start: Int = take(digitCount)
        for index in (start..<start + digitCount).reversed() {
            free[index] = UInt8(ascii: "0") &+ UInt8(truncatingIfNeeded: rest % 10)
            rest /= 10
        }
        endLine()
    }

    @inline(__always) mutating func putBulk(_ bytes: UnsafeRawBufferPointer) {
        putNumber("$", Int64(bytes.count))
        let start: Int = take(bytes.count)
        UnsafeMutableRawBufferPointer(rebasing: free[start..<count]).copyMemory(from: bytes)
        endLine()
    }

    /// Returns where the bytes begin.
    @inline(__always) private mutating func take(_ byteCount: Int) -> Int {
        precondition(byteCount <= free.count &- count, "a reply fits into what was reserved for it")
        defer { count &+= byteCount }
        return count
    }
}
