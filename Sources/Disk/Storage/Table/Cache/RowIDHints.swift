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
    private static let hintsPrefetchedAhead: Int = 8

    private var layout: RowIDHintLayout = .none
    /// The slots, which are allocated at the first hint. A slot has the id in its low bits and the fingerprint above them, or is 0.
    private var packedSlots: [UInt8] = []
    /// How many look-ups had no valid hint, and had to search the key index. Nil once a scan has begun.
    private var lookUpsWithoutHint: UInt64? = 0
    /// Incremented whenever the layout changes, so that a `RowIDHintScan` for an earlier layout is abandoned.
    package private(set) var layoutVersion: Int = 0

    package init() {}

    package var byteCount: Int { packedSlots.count }

    /// Switches to a new layout, and drops all hints, if the current one no longer suits the table's size or the memory limit.
    package mutating func replaceLayoutIfNeeded(to demand: RowIDHintLayout.Requirements) {
        guard let next = layout.replacement(for: demand) else { return }
        (layout, packedSlots, lookUpsWithoutHint) = (next, [], 0)
        layoutVersion += 1
    }

    package func probableRowID(of hash: UInt32) -> UInt64? { probeSlots(for: hash).matching.map { self[$0] & layout.idMask } }

    package mutating func remember(_ id: UInt64, of hash: UInt32) {
        guard layout.slotCount > 0, id <= layout.idMask else { return }
        if packedSlots.isEmpty {
            packedSlots = Array(repeating: 0, count: (layout.slotCount + Self.slotsPerProbe) * layout.bytesPerSlot + 8)
        }
        let (matching, free) = probeSlots(for: hash)
        let slot = matching ?? free ?? layout.firstProbedSlot(of: hash) + Int(id % UInt64(Self.slotsPerProbe))
        self[slot] = layout.fingerprint(of: hash) << layout.rowIDBitCount | id
    }

    mutating func remember(_ hints: [RowIDHintScan.Hint]) {
        for (index, hint) in hints.enumerated() {
            if index + Self.hintsPrefetchedAhead < hints.count { prefetchSlots(of: hints[index + Self.hintsPrefetchedAhead].keyHash) }
            remember(hint.rowID, of: hint.keyHash)
        }
    }

    /// Removes the hint of a deleted row. Otherwise short-lived keys would crowd out the hints of long-lived ones.
    package mutating func forget(_ id: UInt64, of hash: UInt32) {
        if let slot = probeSlots(for: hash).matching, self[slot] & layout.idMask == id { self[slot] = 0 }
    }

    package mutating func countLookUpWithoutHint() { lookUpsWithoutHint? += 1 }

    /// Returns whether the caller has to start a `RowIDHintScan` now. Each layout gets at most one scan, and only if all keys fit into it.
    package mutating func claimScanIfDue(keyCount: UInt64) -> Bool {
        guard layout.holdsAllKeys, let lookUps = lookUpsWithoutHint,
            lookUps >= max(keyCount / Self.keysPerIndexPage, Self.lookUpsBeforeScanMin)
        else { return false }
        lookUpsWithoutHint = nil
        return true
    }

    /// Probes the slots for `hash`. Returns the first one with a matching fingerprint, or else the first free one, if any.
    private func probeSlots(for hash: UInt32) -> (matching: Int?, free: Int?) {
        guard !packedSlots.isEmpty else { return (nil, nil) }
        let (first, bytesPerSlot, slotMask) = (layout.firstProbedSlot(of: hash), layout.bytesPerSlot, layout.slotMask)
        let (wanted, fingerprintMask) = (layout.fingerprint(of: hash) << layout.rowIDBitCount, slotMask & ~layout.idMask)
        return packedSlots.withUnsafeBytes { bytes in
            var free: Int = .max
            for slot in first..<first + Self.slotsPerProbe {
                let hint = Self.word(at: slot &* bytesPerSlot, in: bytes) & slotMask
                if hint & fingerprintMask == wanted, hint != 0 { return (slot, nil) }
                free = min(free, hint == 0 ? slot : .max)
            }
            return (nil, free < .max ? free : nil)
        }
    }

    private func prefetchSlots(of hash: UInt32) {
        let offset = layout.firstProbedSlot(of: hash) * layout.bytesPerSlot
        packedSlots.withUnsafeBytes {
            CPUPrefetch.bytes(at: $0.baseAddress.map { $0 + offset }, count: Self.slotsPerProbe * layout.bytesPerSlot)
        }
    }

    private subscript(slot: Int) -> UInt64 {
        get { packedSlots.withUnsafeBytes { Self.word(at: slot * layout.bytesPerSlot, in: $0) & layout.slotMask } }
        set {
            let (offset, mask) = (slot * layout.bytesPerSlot, layout.slotMask)
            packedSlots.withUnsafeMutableBytes { bytes in
                let word = Self.word(at: offset, in: UnsafeRawBufferPointer(bytes)) & ~mask | newValue
                bytes.storeBytes(of: word.littleEndian, toByteOffset: offset, as: UInt64.self)
            }
        }
    }

    @inline(__always) private static func word(at offset: Int, in bytes: UnsafeRawBufferPointer) -> UInt64 {
        UInt64(littleEndian: bytes.loadUnaligned(fromByteOffset: offset, as: UInt64.self))
    }
}
