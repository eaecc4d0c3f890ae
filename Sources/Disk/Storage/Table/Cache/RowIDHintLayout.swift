/// The size of the hash table in `RowIDHints`, and how each slot's bits are split between a row id and a fingerprint of the key's hash.
package struct RowIDHintLayout: Hashable {
    /// The inputs from which a layout is chosen: the table's key count and largest row id, and the memory limits for its hints.
    package struct Requirements {
        let keyCount: UInt64
        let largestID: UInt64
        let bytesMax: Int
        /// A higher memory limit, used only if it lets every key have a hint. Only then can the kernel cache rows instead of the key index.
        let bytesMaxForAllKeys: Int

        package init(keyCount: UInt64, largestID: UInt64, bytesMax: Int, bytesMaxForAllKeys: Int) {
            (self.keyCount, self.largestID) = (keyCount, largestID)
            (self.bytesMax, self.bytesMaxForAllKeys) = (bytesMax, bytesMaxForAllKeys)
        }
    }

    static let none = RowIDHintLayout(slotCount: 0, bytesPerSlot: 8, rowIDBitCount: 0, holdsAllKeys: false)

    /// The preferred and the minimum fingerprint width. At the minimum, about one look-up of an absent key in twenty reads a wrong row.
    private static let fingerprintBits: (preferred: Int, minimum: Int) = (16, 9)
    /// A cap on the key count and the row id, so that a damaged value from the file can't overflow the arithmetic here.
    private static let keyCountAndRowIDMax: UInt64 = 1 << 46

    let slotCount: Int
    let bytesPerSlot: Int
    let rowIDBitCount: Int
    let holdsAllKeys: Bool

    var idMask: UInt64 { 1 << rowIDBitCount - 1 }
    var slotMask: UInt64 { .max >> (64 - 8 * bytesPerSlot) }
    private var byteCount: Int { slotCount * bytesPerSlot }

    func firstProbedSlot(of hash: UInt32) -> Int { Int((UInt64(hash) * UInt64(slotCount)) >> 32) }

    func fingerprint(of hash: UInt32) -> UInt64 { UInt64(hash) & slotMask >> rowIDBitCount }

    /// Returns a better layout, or nil if this one is good enough. A change loses all hints, so it has to be rare.
    func replacement(for demand: Requirements) -> RowIDHintLayout? {
        let bestLayout = Self.bestLayout(for: demand)
        let isOutgrown: Bool =
            holdsAllKeys
            ? demand.keyCount > slotCount - slotCount / 12 : bestLayout.holdsAllKeys || bestLayout.slotCount > 2 * slotCount
        let isTooLarge: Bool =
            byteCount > (holdsAllKeys ? demand.bytesMaxForAllKeys : demand.bytesMax) || byteCount / 8 > bestLayout.byteCount
        return bestLayout != self && (isOutgrown || isTooLarge || demand.largestID > idMask) ? bestLayout : nil
    }

    private static func bestLayout(for demand: Requirements) -> RowIDHintLayout {
        let (keyCount, largestID) = (Int(min(demand.keyCount, keyCountAndRowIDMax)), min(demand.largestID, keyCountAndRowIDMax))
        let rowIDBitCount = max(UInt64.bitWidth - (largestID + largestID / 4).leadingZeroBitCount, 16)
        let (wide, narrow) = ((rowIDBitCount + fingerprintBits.preferred + 7) / 8, (rowIDBitCount + fingerprintBits.minimum + 7) / 8)
        func layout(slots: Int, of bytesPerSlot: Int, isForAll: Bool) -> RowIDHintLayout {
            RowIDHintLayout(
                slotCount: min(slots, Int(UInt32.max)), bytesPerSlot: bytesPerSlot, rowIDBitCount: rowIDBitCount, holdsAllKeys: isForAll)
        }
        // Use slightly less than the memory limits, so that a slowly falling limit does not force a new layout again and again.
        let (bytes, bytesForAll) = (demand.bytesMax / 32 * 31, demand.bytesMaxForAllKeys / 32 * 31)
        if (2 * keyCount + 1024) * wide <= bytes { return layout(slots: 2 * keyCount + 1024, of: wide, isForAll: true) }
        let slots = min(max(keyCount + keyCount / 4, bytes / narrow), bytesForAll / narrow)
        if slots > keyCount + keyCount / 8 { return layout(slots: slots, of: narrow, isForAll: true) }
        return layout(slots: bytes / wide, of: wide, isForAll: false)
    }
}
