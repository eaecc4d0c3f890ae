import DecreeRows

/// The hashes of the keys that a table has created most recently. They can prove that a key was absent for the whole time between two
/// reads. A look-up can't, since the key may have been created and removed in between. The hashes are not replicated, so a table that lacks
/// them answers that the key may have existed.
struct RecentlyCreatedKeys: Sendable {
    private static let countMax: Int = 4096

    /// The largest row id at the time when the table was opened. The keys of rows with ids up to it are not recorded here.
    private let firstID: UInt64
    /// A ring buffer of key hashes, indexed by row id. If an id was used without creating a key, its element keeps an older hash, which can
    /// only cause a false positive.
    private var hashes: [UInt32] = []

    init(after firstID: UInt64) { self.firstID = firstID }

    private func index(of id: UInt64) -> Int { Int((id &- firstID &- 1) % UInt64(Self.countMax)) }

    mutating func add(_ key: HashedKey, id: UInt64) {
        let index: Int = index(of: id)
        while hashes.count <= index { hashes.append(0) }
        hashes[index] = key.hash
    }

    func mayContain(_ keys: [HashedKey], after id: UInt64, through largestID: UInt64) -> Bool {
        guard id < largestID else { return false }
        guard id >= firstID, largestID - id <= Self.countMax else { return true }
        let wanted = Set<UInt32>(keys.map(\.hash))
        return (id + 1...largestID).lazy.map(index).contains { $0 < hashes.count && wanted.contains(hashes[$0]) }
    }
}
