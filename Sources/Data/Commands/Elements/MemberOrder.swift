import DecreeRows

/// The insertion order of a small hash or set (docs/internals/collections.md, "Small collections").
///
/// `text` has an entry for each member, sorted by subkey. An entry is five base-32 digits, from `0` to `O`: three for the upper 15 bits of
/// the member's hash, and two for its position. A set of integers has no entries, since it is sorted when read.
struct MemberOrder {
    private(set) var text: Bytes

    private static let entryBytes: Int = 5
    private static let prefixShift: UInt64 = 49

    init(text: consuming Bytes) { self.text = text }

    var count: Int { text.count / Self.entryBytes }

    /// Returns the index of a member's entry, or where to insert it. It reads elements only if other entries have the same hash prefix.
    func index(of subkey: Bytes, isNew: Bool, in collection: Collection, _ rows: some ReadableRows) throws -> Int {
        let wanted = Self.hashPrefix(of: subkey)
        var first = 0
        var end = count
        while first < end {
            let middle = (first + end) / 2
            if hashPrefix(at: middle) < wanted { first = middle + 1 } else { end = middle }
        }
        while end < count, hashPrefix(at: end) == wanted { end += 1 }
        let otherCount = end - first - (isNew ? 0 : 1)
        guard otherCount > 0 else { return first }
        let before = ElementRange(from: MemberSubkey.from(UInt64(wanted) << Self.prefixShift), to: subkey)
        return try first + rows.elements(in: before, of: collection, limit: otherCount).count
    }

    mutating func insert(_ subkey: Bytes, at index: Int, position: Int) {
        let number = Self.hashPrefix(of: subkey) << 10 | position
        var entry: UInt64 = 0
        for place in 0..<Self.entryBytes { entry = entry << 8 | UInt64(Self.digit(number >> (5 * place))) }
        // Reserve the exact size: a doubled capacity would be too large for the allocator's fast path.
        text.reserveCapacity(text.count + Self.entryBytes)
        withUnsafeBytes(of: entry.littleEndian) {
            text.insert(contentsOf: UnsafeRawBufferPointer(rebasing: $0[..<Self.entryBytes]), at: index * Self.entryBytes)
        }
    }

    /// Removes an entry, and decrements the positions of the members that were added later.
    mutating func remove(at index: Int) {
        // Read the position's two digits as one 16-bit number, which sorts as the position does.
        let removed = Int(text[index * Self.entryBytes + 3]) << 8 | Int(text[index * Self.entryBytes + 4])
        text.removeSubrange(index * Self.entryBytes..<(index + 1) * Self.entryBytes)
        let count = count
        text.withUnsafeMutableBytes { text in
            for other in 0..<count {
                let offset = other &* Self.entryBytes &+ 3
                let digits = UInt16(bigEndian: text.loadUnaligned(fromByteOffset: offset, as: UInt16.self))
                // Decrement with a borrow: if the last digit is `0`, it becomes the highest digit, and the first digit goes down.
                let step: UInt16 = digits & 0xFF == UInt16(Self.digit(0)) ? 256 - 31 : 1
                let next = digits &- (digits > removed ? step : 0)
                text.storeBytes(of: next.bigEndian, toByteOffset: offset, as: UInt16.self)
            }
        }
    }

    /// Sets `indexes[position]` to each member's index. Returns false if `text`, which may come from another node, repeats a position.
    func fill(indexes: UnsafeMutableBufferPointer<Int16>) -> Bool {
        guard indexes.count == count else { return false }
        indexes.initialize(repeating: -1)
        for index in indexes.indices {
            let position = position(at: index)
            guard position < indexes.count, indexes[position] < 0 else { return false }
            indexes[position] = Int16(truncatingIfNeeded: index)
        }
        return true
    }

    private func hashPrefix(at index: Int) -> Int {
        let offset = index * Self.entryBytes
        return Self.twoDigitNumber(text[offset], text[offset + 1]) << 5 | Self.digitValue(text[offset + 2])
    }

    private func position(at index: Int) -> Int {
        Self.twoDigitNumber(text[index * Self.entryBytes + 3], text[index * Self.entryBytes + 4])
    }

    private static func hashPrefix(of subkey: Bytes) -> Int { Int(MemberSubkey.hash(at: subkey) >> prefixShift) }
    private static func digit(_ value: Int) -> UInt8 { UInt8(ascii: "0") &+ UInt8(value & 31) }
    private static func digitValue(_ digit: UInt8) -> Int { Int((digit &- UInt8(ascii: "0")) & 31) }
    private static func twoDigitNumber(_ high: UInt8, _ low: UInt8) -> Int { digitValue(high) << 5 | digitValue(low) }
}

extension OpenCollection {
    /// Counts a new field or member, and adds it to the insertion order. Call this before writing its element. A collection that grows too
    /// large loses its order permanently.
    mutating func registerNewMember(at subkey: Bytes, in rows: some ReadableRows, _ context: OperationContext) throws {
        defer { header.count += 1 }
        if header.count == 0, context.isAtLeastLevel4 { header.order = [] }
        guard let text = header.order.take() else { return }
        var order = MemberOrder(text: text)
        let hasOnlyIntegers = header.kind == .set && order.count == 0
        if hasOnlyIntegers, MemberSubkey.integer(subkey) != nil {
            if header.count < SmallCollection.intsetCountMax { header.order = [] }
            return
        }
        guard header.count < SmallCollection.countMax(of: header.kind) else { return }
        if hasOnlyIntegers, header.count > 0 { order = try orderOfIntegers(in: rows) }
        guard order.count == header.count else { return }
        let index = try order.index(of: subkey, isNew: true, in: header, rows)
        order.insert(subkey, at: index, position: order.count)
        header.order = order.text
    }

    /// Removes a member from the insertion order. If the order does not list the member, the whole order is discarded.
    mutating func removeFromOrder(_ subkey: Bytes, in rows: some ReadableRows) throws {
        guard header.order?.isEmpty == false, let text = header.order.take() else { return }
        var order = MemberOrder(text: text)
        let index = try order.index(of: subkey, isNew: false, in: header, rows)
        guard index < order.count else { return }
        order.remove(at: index)
        header.order = order.text
    }

    private func orderOfIntegers(in rows: some ReadableRows) throws -> MemberOrder {
        let members = try rows.elements(in: MemberSubkey.all, of: header, limit: Int(header.count))
        let ascending = SmallCollection.ascendingIndexes(of: members) { MemberSubkey.integer($0.subkey) } ?? []
        var order = MemberOrder(text: [])
        for (position, index) in ascending.enumerated().sorted(by: { $0.element < $1.element }) {
            order.insert(members[index].subkey, at: index, position: position)
        }
        return order
    }
}
