/// A cache from a key's hash to its probable row id, called a hint. With the id, reading a row takes one page and skips the key index. A
/// hint takes 4 to 6 bytes, whereas the index takes 25 or more per key. A missing, stale or wrong hint is harmless, since the reader
/// compares the row's key.
///
/// Hints come from rows that leave the row cache, and from a `RowIDHintScan`. A hint stores only a few bits of the hash, so all hints are
/// lost when the `RowIDHintLayout` changes.
package struct RowIDHints {
    /// The length of a linear probe: a hint is stored in one of this many slots, starting at the one that its hash selects.
    private static let slotsPerProbe: Int = 32
    /// The estimated number of keys per page of the key index. A scan is due once look-ups have read as many index pages as it would read.
    private static let keysPerIndexPage: UInt64 = 128
    private static let lookUpsBeforeScanMin: UInt64 = 1024
    private static let prefetchDistance: Int = 8

    private var layout: RowIDHintLayout = .none
    /// The slots, which are allocated at the first hint. A slot has the id in its low bits and the fingerprint above them, or is 0.
    private var storage: [UInt8] = []
    /// How many look-ups had no valid hint, and had to search the key index. Nil once a scan has begun.
    private var lookUpsWithoutHint: UInt64? = 0
    /// Incremented whenever the layout changes, so that a `RowIDHintScan` for an earlier layout is abandoned.
    package private(set) var layoutNumber: Int = 0

    package init() {}

    package var byteCount: Int { storage.count }

    /// Switches to a new layout, and drops all hints, if the current one no longer suits the table's size or the memory limit.
    package mutating func adapt(to demand: RowIDHintLayout.Requirements) {
        guard let next = layout.replacement(for: demand) else { return }
        (layout, storage, lookUpsWithoutHint) = (next, [], 0)
        layoutNumber += 1
    }

    package func probableRowID(of hash: UInt32) -> UInt64? { search(for: hash).matching.map { self[$0] & layout.idMask } }

    package mutating func remember(_ id: UInt64, of hash: UInt32) {
        guard layout.slotCount > 0, id <= layout.idMask else { return }
        if storage.isEmpty { storage = Array(repeating: 0, count: (layout.slotCount + Self.slotsPerProbe) * layout.slotBytes + 8) }
        let (matching, free) = search(for: hash)
        let slot = matching ?? free ?? layout.homeSlot(of: hash) + Int(id % UInt64(Self.slotsPerProbe))
        self[slot] = layout.fingerprint(of: hash) << layout.idBits | id
    }

    mutating func remember(_ hints: [RowIDHintScan.Hint]) {
        for (index, hint) in hints.enumerated() {
            if index + Self.prefetchDistance < hints.count { prefetchSlots(of: hints[index + Self.prefetchDistance].keyHash) }
            remember(hint.rowID, of: hint.keyHash)
        }
    }

    /// Removes the hint of a deleted row. Otherwise short-lived keys would crowd out the hints of long-lived ones.
    package mutating func forget(_ id: UInt64, of hash: UInt32) {
        if let slot = search(for: hash).matching, self[slot] & layout.idMask == id { self[slot] = 0 }
    }

    package mutating func countLookUpWithoutHint() { lookUpsWithoutHint? += 1 }

    /// Returns whether the caller has to start a `RowIDHintScan` now. Each layout gets at most one scan, and only if all keys fit into it.
    package mutating func claimScan(keyCount: UInt64) -> Bool {
        guard layout.holdsAllKeys, let lookUps = lookUpsWithoutHint,
            lookUps >= max(keyCount / Self.keysPerIndexPage, Self.lookUpsBeforeScanMin)
        else { return false }
        lookUpsWithoutHint = nil
        return true
    }

    /// Probes the slots for `hash`. Returns the first one with a matching fingerprint, or else the first free one, if any.
    private func search(for hash: UInt32) -> (matching: Int?, free: Int?) {
        guard !storage.isEmpty else { return (nil, nil) }
        let (first, slotBytes, slotMask) = (layout.homeSlot(of: hash), layout.slotBytes, layout.slotMask)
        let (wanted, fingerprintMask) = (layout.fingerprint(of: hash) << layout.idBits, slotMask & ~layout.idMask)
        return storage.withUnsafeBytes { bytes in
            var free: Int = .max
            for slot in first..<first + Self.slotsPerProbe {
                let hint = Self.word(at: slot &* slotBytes, in: bytes) & slotMask
                if hint & fingerprintMask == wanted, hint != 0 { return (slot, nil) }
                free = min(free, hint == 0 ? slot : .max)
            }
            return (nil, free < .max ? free : nil)
        }
    }

    private func prefetchSlots(of hash: UInt32) {
        let offset = layout.homeSlot(of: hash) * layout.slotBytes
        storage.withUnsafeBytes { CPUPrefetch.bytes(at: $0.baseAddress.map { $0 + offset }, count: Self.slotsPerProbe * layout.slotBytes) }
    }

    private subscript(slot: Int) -> UInt64 {
        get { storage.withUnsafeBytes { Self.word(at: slot * layout.slotBytes, in: $0) & layout.slotMask } }
        set {
            let (offset, mask) = (slot * layout.slotBytes, layout.slotMask)
            storage.withUnsafeMutableBytes { bytes in
                let word = Self.word(at: offset, in: UnsafeRawBufferPointer(bytes)) & ~mask | newValue
                bytes.storeBytes(of: word.littleEndian, toByteOffset: offset, as: UInt64.self)
            }
        }
    }

    @inline(__always) private static func word(at offset: Int, in bytes: UnsafeRawBufferPointer) -> UInt64 {
        UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }
}
