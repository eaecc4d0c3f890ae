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

    static let none = RowIDHintLayout(slotCount: 0, slotBytes: 8, idBits: 0, holdsAllKeys: false)

    /// The preferred and the minimum fingerprint width. At the minimum, about one look-up of an absent key in twenty reads a wrong row.
    private static let fingerprintBits: (ample: Int, fewest: Int) = (16, 9)
    /// A cap on the key count and the row id, so that a damaged value from the file can't overflow the arithmetic here.
    private static let countMax: UInt64 = 1 << 46

    let slotCount: Int
    let slotBytes: Int
    let idBits: Int
    let holdsAllKeys: Bool

    var idMask: UInt64 { 1 << idBits - 1 }
    var slotMask: UInt64 { .max >> (64 - 8 * slotBytes) }
    private var byteCount: Int { slotCount * slotBytes }

    func homeSlot(of hash: UInt32) -> Int { Int((UInt64(hash) * UInt64(slotCount)) >> 32) }

    func fingerprint(of hash: UInt32) -> UInt64 { UInt64(hash) & slotMask >> idBits }

    /// Returns a better layout, or nil if this one is good enough. A change loses all hints, so it has to be rare.
    func replacement(for demand: Requirements) -> RowIDHintLayout? {
        let best = Self.best(for: demand)
        let isOutgrown: Bool =
            holdsAllKeys
            ? demand.keyCount > slotCount - slotCount / 12 : best.holdsAllKeys || best.slotCount > 2 * slotCount
        let isTooLarge: Bool =
            byteCount > (holdsAllKeys ? demand.bytesMaxForAllKeys : demand.bytesMax) || byteCount / 8 > best.byteCount
        return best != self && (isOutgrown || isTooLarge || demand.largestID > idMask) ? best : nil
    }

    private static func best(for demand: Requirements) -> RowIDHintLayout {
        let (keyCount, largestID) = (Int(min(demand.keyCount, countMax)), min(demand.largestID, countMax))
        let idBits = max(UInt64.bitWidth - (largestID + largestID / 4).leadingZeroBitCount, 16)
        let (wide, narrow) = ((idBits + fingerprintBits.ample + 7) / 8, (idBits + fingerprintBits.fewest + 7) / 8)
        func layout(slots: Int, of slotBytes: Int, isForAll: Bool) -> RowIDHintLayout {
            RowIDHintLayout(slotCount: min(slots, Int(UInt32.max)), slotBytes: slotBytes, idBits: idBits, holdsAllKeys: isForAll)
        }
        // Use slightly less than the memory limits, so that a slowly falling limit does not force a new layout again and again.
        let (bytes, bytesForAll) = (demand.bytesMax / 32 * 31, demand.bytesMaxForAllKeys / 32 * 31)
        if (2 * keyCount + 1024) * wide <= bytes { return layout(slots: 2 * keyCount + 1024, of: wide, isForAll: true) }
        let slots = min(max(keyCount + keyCount / 4, bytes / narrow), bytesForAll / narrow)
        if slots > keyCount + keyCount / 8 { return layout(slots: slots, of: narrow, isForAll: true) }
        return layout(slots: bytes / wide, of: wide, isForAll: false)
    }
}
