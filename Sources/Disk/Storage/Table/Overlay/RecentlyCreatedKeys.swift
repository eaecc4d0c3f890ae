import DecreeRows

/// The hashes of the keys that a table has created most recently. They can prove that a key was absent for the whole time between two
/// reads, which look-ups can't, since the key may have been created and removed in between. The hashes are not replicated. A table that
/// does not have them answers that the key may have existed.
struct RecentlyCreatedKeys: Sendable {
    private static let rememberedKeysMax: Int = 4096

    /// The largest row id at the time when the table was opened. The keys of rows with ids up to it are not recorded here.
    private let largestRowIDAtOpening: UInt64
    /// A ring buffer of key hashes, indexed by row id. If an id was used without creating a key, its position keeps an older hash, which at
    /// worst causes a false positive.
    private var keyHashRing: [UInt32] = []

    init(after firstID: UInt64) { self.largestRowIDAtOpening = firstID }

    private func ringIndex(of id: UInt64) -> Int { Int((id &- largestRowIDAtOpening &- 1) % UInt64(Self.rememberedKeysMax)) }

    mutating func add(_ key: HashedKey, id: UInt64) {
        let index = ringIndex(of: id)
        while keyHashRing.count <= index { keyHashRing.append(0) }
        keyHashRing[index] = key.hash
    }

    func mayContain(_ keys: [HashedKey], after id: UInt64, through largestID: UInt64) -> Bool {
        guard id < largestID else { return false }
        guard id >= largestRowIDAtOpening, largestID - id <= Self.rememberedKeysMax else { return true }
        let wanted = Set<UInt32>(keys.map(\.hash))
        return (id + 1...largestID).lazy.map(ringIndex).contains { $0 < keyHashRing.count && wanted.contains(keyHashRing[$0]) }
    }
}
