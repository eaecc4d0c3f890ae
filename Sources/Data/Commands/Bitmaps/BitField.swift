import DecreeRESP
import DecreeRows

/// An integer field at any bit offset in a value, most significant bit first.
struct BitField: Hashable, Sendable {
    /// The position of its first bit in the value.
    var offset: UInt32 = 0
    var width: UInt8 = 1
    var isSigned: Bool = false

    /// The most bytes that a field touches.
    static let byteCountMax: Int = 9

    /// As in Redis, a field has up to 64 bits if signed, and 63 if unsigned.
    private var hasValidWidth: Bool { 1...(isSigned ? 64 : 63) ~= width }

    /// The encoding: the offset as u32, then the width as u8, with the top bit set for a signed field.
    mutating func operands(_ coder: inout OperandCoder) {
        var type = width | (isSigned ? 0x80 : 0)
        coder.number(&offset)
        coder.number(&type)
        width = type & 0x7F
        isSigned = type & 0x80 != 0
        coder.require(hasValidWidth, "the width of a bit field")
    }

    /// The shortest value that holds the whole field, in bytes.
    var byteCountNeeded: Int { (endBit + 7) / 8 }

    private var endBit: Int { Int(offset) + Int(width) }

    /// Reads the field. Bits past the end of the value are 0.
    func number(in value: StringValue) -> Int64 {
        var bits: UInt64 = 0
        for index in Int(offset) / 8..<byteCountNeeded {
            let part = bitsInByte(at: index)
            let byte = index < value.count ? value[index] : 0
            bits = bits << part.width | UInt64(byte >> part.shift & part.mask)
        }
        return number(bits)
    }

    /// Writes the field. The value must already be long enough.
    func store(_ number: Int64, in value: inout StringValue) {
        let start = Int(offset) / 8
        var bytes = value.bytes(in: start..<byteCountNeeded)
        var bits = UInt64(bitPattern: number)
        for index in bytes.indices.reversed() {
            let part = bitsInByte(at: start + index)
            bytes[index] &= ~(part.mask << part.shift)
            bytes[index] |= (UInt8(truncatingIfNeeded: bits) & part.mask) << part.shift
            bits >>= part.width
        }
        value.write(bytes, at: start)
    }

    /// The bits of the field that are in one byte of the value.
    private func bitsInByte(at index: Int) -> (width: Int, shift: Int, mask: UInt8) {
        let first = max(Int(offset), index * 8)
        let last = min(endBit, index * 8 + 8)
        return (last - first, index * 8 + 8 - last, 0xFF >> (8 - (last - first)))
    }

    /// Converts the lowest `width` bits of `bits` to a number, sign-extending it for a signed field.
    private func number(_ bits: UInt64) -> Int64 {
        let unused = 64 - UInt64(width)
        return isSigned ? Int64(bitPattern: bits << unused) >> unused : Int64((bits << unused) >> unused)
    }
}

/// One subcommand of `BITFIELD`.
struct BitFieldOperation: Hashable, Sendable {
    enum Action: UInt8, Sendable {
        case get = 0
        /// Sets the field, and returns its previous number.
        case set = 1
        /// Adds to the field, and returns its new number.
        case add = 2
    }

    enum Overflow: UInt8, Hashable, Sendable {
        /// Only the number's lowest bits are stored.
        case wrap = 0
        /// The field's minimum or maximum is stored instead.
        case saturate = 1
        /// The field stays as it is, and the result is nil.
        case fail = 2
    }

    var field = BitField()
    var action: Action = .get
    var number: Int64 = 0
    var overflow: Overflow = .wrap

    /// The value length in bytes that this operation needs for its write; 0 for `get`.
    var byteCountNeeded: Int { action == .get ? 0 : field.byteCountNeeded }

    /// The encoding: the action plus 16 times the overflow as u8, the field, and the number if the operation writes.
    mutating func operands(_ coder: inout OperandCoder) {
        var head = action == .get ? 0 : action.rawValue | overflow.rawValue << 4
        coder.number(&head)
        action = Action(rawValue: head & 0xF) ?? .get
        overflow = Overflow(rawValue: head >> 4) ?? .wrap
        coder.require(head == 0 || action != .get && overflow.rawValue == head >> 4, "the operation on a bit field")
        field.operands(&coder)
        if action != .get { coder.number(&number) }
    }

    /// Applies the operation, and returns its result. `value` must have at least `byteCountNeeded` bytes.
    func apply(to value: inout StringValue) -> Int64? {
        let previous = field.number(in: value)
        guard action != .get else { return previous }
        guard let stored = action == .set ? field.numberToStore(number, overflow) : field.numberToStore(previous, plus: number, overflow)
        else {
            return nil
        }
        field.store(stored, in: &value)
        return action == .set ? previous : stored
    }

    /// The operation as arguments of `BITFIELD`, with a leading space.
    var text: String {
        let target = "\(field.isSigned ? "i" : "u")\(field.width) \(field.offset)"
        let mode = overflow == .wrap ? "WRAP" : overflow == .saturate ? "SAT" : "FAIL"
        return action == .get ? " GET \(target)" : " OVERFLOW \(mode) \(action == .set ? "SET" : "INCRBY") \(target) \(number)"
    }

    var isSetBit: Bool { self == BitFieldOperation(field: BitField(offset: field.offset), action: .set, number: number & 1) }

    /// The operation as arguments of `BITFIELD`. Each write states its overflow mode, or it would inherit that of an earlier write.
    var commandWords: CommandText {
        let type = "\(field.isSigned ? "i" : "u")\(field.width)"
        let target: CommandText = "\(Bytes(type.utf8)) \(field.offset)"
        let rule: CommandText = overflow == .wrap ? "WRAP" : overflow == .saturate ? "SAT" : "FAIL"
        return action == .get ? "GET \(target)" : "OVERFLOW \(rule) \(action == .set ? "SET" : "INCRBY") \(target) \(number)"
    }
}

extension BitField {
    private var minimumValue: Int64 { isSigned ? -1 << (Int64(width) - 1) : 0 }
    private var maximumValue: Int64 { isSigned ? ~minimumValue : Int64(UInt64.max >> (64 - UInt64(width))) }

    /// Returns the number to store for `number`. Returns nil if it does not fit and `overflow` is `fail`.
    fileprivate func numberToStore(_ number: Int64, _ overflow: BitFieldOperation.Overflow) -> Int64? {
        // For an unsigned field, Redis treats a negative number as a large one.
        let isAbove = number > maximumValue || (!isSigned && number < 0)
        return numberToStore(number, isAbove: isAbove, isBelow: number < minimumValue, overflow)
    }

    fileprivate func numberToStore(_ number: Int64, plus amount: Int64, _ overflow: BitFieldOperation.Overflow) -> Int64? {
        let (sum, wraps) = number.addingReportingOverflow(amount)
        return numberToStore(
            sum, isAbove: wraps ? amount > 0 : sum > maximumValue, isBelow: wraps ? amount < 0 : sum < minimumValue, overflow)
    }

    private func numberToStore(_ number: Int64, isAbove: Bool, isBelow: Bool, _ overflow: BitFieldOperation.Overflow) -> Int64? {
        guard isAbove || isBelow else { return number }
        return switch overflow {
        case .wrap: self.number(UInt64(bitPattern: number))
        case .saturate: isAbove ? maximumValue : minimumValue
        case .fail: nil
        }
    }
}

extension BitField {
    /// The single bit at an offset.
    init(_ request: CommandRequest, bitAt index: Int) throws(RequestError) {
        self.init(offset: try Self.offset(request.arguments[index], unit: 1))
    }

    /// Parses a type such as `i16` or `u8`, and an offset. An offset that begins with `#` is multiplied by the field's width.
    init(_ options: inout CommandOptions) throws(RequestError) {
        let arguments = options.request.arguments
        let type = arguments[try options.next()]
        let position = arguments[try options.next()]
        let width = Int64(digits: UnsafeRawBufferPointer(rebasing: type.dropFirst())) ?? 0
        self.init(width: UInt8(clamping: width), isSigned: type.first == UInt8(ascii: "i"))
        guard isSigned || type.first == UInt8(ascii: "u"), hasValidWidth else {
            throw RequestError("ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not supported but i64 is.")
        }
        let countsFields = position.first == UInt8(ascii: "#")
        offset = try Self.offset(UnsafeRawBufferPointer(rebasing: position.dropFirst(countsFields ? 1 : 0)), unit: countsFields ? width : 1)
    }

    private static func offset(_ digits: UnsafeRawBufferPointer, unit: Int64) throws(RequestError) -> UInt32 {
        guard let (bits, overflows) = Int64(digits: digits)?.multipliedReportingOverflow(by: unit), !overflows,
            let offset = UInt32(exactly: bits)
        else { throw RequestError("ERR bit offset is not an integer or out of range") }
        return offset
    }
}
