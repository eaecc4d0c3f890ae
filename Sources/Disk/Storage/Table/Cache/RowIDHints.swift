/// Remembers the row ids of keys that were evicted from the row cache, by their hashes. With its id, reading a row takes one page of the
/// file, and skips the index of keys. A hint takes 8 bytes, whereas the index takes 25 or more for a key. A hint may be lost, stale or
/// another key's: that is harmless, since the reader compares the key.
struct RowIDHints {
    private struct Hint {
        var keyHash: UInt32 = 0
        /// The low 32 bits of the row id, or 0 if this hint is unused.
        var rowIDLowBits: UInt32 = 0
    }

    /// The number of hints in a bucket, chosen so that a bucket fills one line of the processor's cache.
    private static let hintsPerBucket = 8

    private var hints: [Hint] = []
    private var hintCount = 0
    private var hintsMax = 0

    var byteCount: Int { hints.count * MemoryLayout<Hint>.stride }

    /// Returns the probable row id for this hash, or nil without a hint. A hint has only the low 32 bits, so this picks the highest id up
    /// to `largestID` that ends in them.
    func probableRowID(of hash: UInt32, largestID: UInt64) -> UInt64? {
        guard !hints.isEmpty, case let hint = hints[hintIndex(for: hash)], hint.keyHash == hash, hint.rowIDLowBits != 0 else { return nil }
        return largestID &- UInt64(UInt32(truncatingIfNeeded: largestID) &- hint.rowIDLowBits)
    }

    mutating func remember(_ id: UInt64, of hash: UInt32) {
        if 3 * hintCount >= 2 * hints.count, 8 * hints.count < 7 * hintsMax { resize(to: min(max(2 * hints.count, 1024), hintsMax)) }
        put(Hint(keyHash: hash, rowIDLowBits: UInt32(truncatingIfNeeded: id)))
    }

    mutating func limitSize(bytesMax: Int) {
        hintsMax = bytesMax / MemoryLayout<Hint>.stride
        // Shrink a little more than needed, so that a slowly falling limit does not copy the hints at each call.
        if hints.count > hintsMax { resize(to: hintsMax / 16 * 15) }
    }

    private mutating func put(_ hint: Hint) {
        guard !hints.isEmpty else { return }
        if exchange(&hints[hintIndex(for: hint.keyHash)], with: hint).rowIDLowBits == 0 { hintCount += 1 }
    }

    /// Returns the index in `hints` for this hash. Within the hash's bucket it prefers the hint with the same hash, then an unused one, and
    /// otherwise picks one to overwrite.
    private func hintIndex(for hash: UInt32) -> Int {
        let first: Int = (Int(hash) * (hints.count / Self.hintsPerBucket)) >> 32 * Self.hintsPerBucket
        for slot in first..<first + Self.hintsPerBucket where hints[slot].keyHash == hash || hints[slot].rowIDLowBits == 0 { return slot }
        return first + Int(hash) % Self.hintsPerBucket
    }

    private mutating func resize(to slotCount: Int) {
        hintCount = 0
        let former: [Hint] = exchange(&hints, with: Array(repeating: Hint(), count: slotCount / Self.hintsPerBucket * Self.hintsPerBucket))
        for hint in former where hint.rowIDLowBits != 0 { put(hint) }
    }
}
