import DecreeRESP

/// A range within a value, as given to `GETRANGE`, `BITCOUNT` and `BITPOS`. Both ends are inclusive, and negative ones count from the end.
struct ValueRange: Hashable, Sendable {
    var from: Int64 = 0
    /// The last position; nil for the end of the value. `BITPOS` answers differently if the client gives it explicitly.
    var through: Int64?
    var isInBits: Bool = false

    /// Whether both positions are negative, and the first lies after the last. `positions` can miss this, since it clamps both to the
    /// value's start. Redis checks it for `GETRANGE` and `BITCOUNT`, but not for `BITPOS`.
    var isReversed: Bool {
        guard let through else { return false }
        return from < 0 && through < 0 && from > through
    }

    /// The maximum number of bytes that the range covers, whatever the value's length.
    var byteCountMax: Int {
        let last = through ?? -1
        guard (from < 0) == (last < 0) else { return .max }
        return Int(Int32(clamping: max(last - from, 0) / (isInBits ? 8 : 1))) + 2
    }

    /// The positions in a value of `byteCount` bytes, in this range's unit. Nil if there are none.
    func positions(byteCount: Int) -> Range<Int>? {
        let count = Int64(byteCount) * (isInBits ? 8 : 1)
        let first = max(from < 0 ? from + count : from, 0)
        let last = through.map { min(max($0 < 0 ? $0 + count : $0, 0), count - 1) } ?? count - 1
        return first <= last ? Int(first)..<Int(last) + 1 : nil
    }

    func bits(byteCount: Int) -> Range<Int>? {
        guard let positions = positions(byteCount: byteCount) else { return nil }
        return isInBits ? positions : positions.lowerBound * 8..<positions.upperBound * 8
    }
}

extension ValueRange {
    /// `[start [end [BYTE | BIT]]]`
    init(_ request: CommandRequest, from index: Int) throws(RequestError) {
        var options = request.options(from: index)
        self.init(from: options.hasMore ? try options.integer() : 0, through: options.hasMore ? try options.integer() : nil)
        isInBits = options.take("BIT")
        guard isInBits || !options.hasMore || options.take("BYTE") else { throw .syntax }
    }

    /// The encoding: flags as u8 (1 in bits, 2 has an end), the first position, and the last one if the range has an end.
    mutating func operands(_ coder: inout OperandCoder) {
        var flags: UInt8 = (isInBits ? 1 : 0) | (through == nil ? 0 : 2)
        var last = through ?? 0
        coder.number(&flags)
        coder.require(flags < 4, "the flags of a range")
        coder.number(&from)
        if flags & 2 != 0 { coder.number(&last) }
        isInBits = flags & 1 != 0
        through = flags & 2 != 0 ? last : nil
    }
}
