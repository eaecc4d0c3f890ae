import DecreeRows

/// The hashes of the keys that a table has made last. They show that a key has been absent all the time between two reads, which its
/// missing row can't. It is no replicated state: a table that does not know says that the key may have been there.
struct RecentlyCreatedKeys: Sendable {
    private static let countMax: Int = 4096

    /// The table had assigned the row ids up to this one when it was opened.
    private let firstID: UInt64
    /// By row id after `firstID`, in a ring. An id that has got no key keeps the hash of an older one.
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
