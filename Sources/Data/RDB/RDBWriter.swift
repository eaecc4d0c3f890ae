import DecreeRows

struct RDBWriter {
    private(set) var bytes: Bytes = []
    /// Whether to write the back lengths of listpack entries in the shorter form of newer servers. `hasAmbiguousBackLength` becomes true
    /// once an entry is written on which the two forms differ.
    var hasShortBackLengths: Bool = false
    var hasAmbiguousBackLength: Bool = false

    mutating func takeBytes() -> Bytes { exchange(&bytes, with: []) }

    mutating func write(raw: Bytes) { bytes += raw }

    /// Writes an integer in little-endian order.
    mutating func write(_ number: some FixedWidthInteger) { withUnsafeBytes(of: number.littleEndian) { bytes += $0 } }

    mutating func write(length: UInt64) {
        switch length {
        case ..<0x40: bytes.append(UInt8(length))
        case ..<0x4000: bytes += [0x40 | UInt8(length >> 8), UInt8(truncatingIfNeeded: length)]
        case ...UInt64(UInt32.max): withUnsafeBytes(of: UInt32(length).bigEndian) { bytes += [0x80] + $0 }
        default: withUnsafeBytes(of: length.bigEndian) { bytes += [0x81] + $0 }
        }
    }

    mutating func write(text: Bytes) {
        write(length: UInt64(text.count))
        bytes += text
    }

    mutating func write(id: StreamID) {
        write(length: id.milliseconds)
        write(length: id.sequence)
    }

    /// Writes a stream ID as sixteen big-endian bytes.
    mutating func write(rawID id: StreamID) {
        write(id.milliseconds.byteSwapped)
        write(id.sequence.byteSwapped)
    }

    /// Writes the value in the encoding that `RDBType.init` chooses for it.
    mutating func write(_ value: RDBValue) {
        switch value {
        case .string(let string): write(text: string)
        case .set(let items), .list(let items): write(list: items) { $0.write(text: $1) }
        case .stream(let stream): write(stream)
        case .sortedSet(let members): write(list: members) { $0.write($1) }
        case .hash(let fields):
            let earliestFieldExpiry = fields.earliestFieldExpiry
            if let earliestFieldExpiry { write(earliestFieldExpiry) }
            write(list: fields) { $0.write($1, after: earliestFieldExpiry) }
        }
    }

    mutating func write(_ member: RDBValue.Member) {
        write(text: member.name)
        write(member.score.operand)
    }

    /// Writes a hash field. `earliestFieldExpiry` is nil for a format without expiry times.
    mutating func write(_ field: RDBValue.Field, after earliestFieldExpiry: Int64?) {
        let time = field.expiresAt ?? 0
        if let earliestFieldExpiry { write(length: time > 0 ? UInt64(clamping: time - earliestFieldExpiry) + 1 : 0) }
        write(text: field.name)
        write(text: field.value)
    }

    mutating func write<Item>(list items: [Item], _ write: (inout RDBWriter, Item) -> Void) {
        self.write(length: UInt64(items.count))
        for item in items { write(&self, item) }
    }
}
