import DecreeRows

/// Rows of strings alone, for tests that need no collections.
protocol StringRows: Rows {}

extension StringRows {
    var otherDatabaseCounts: OtherDatabaseKeyCounts { OtherDatabaseKeyCounts() }
    mutating func clearTime() {}
    mutating func hideFlushedRows(_ flushed: FlushedRows) {}
    mutating func reserveCollectionID() -> UInt64 { nextCollectionID }
    func collection(of key: [UInt8]) -> Collection? { nil }
    func element(at place: [UInt8], of collection: UInt64) -> [UInt8]? { nil }
    func elements(in range: ElementRange, of collection: UInt64, limit: Int) -> [Element] { [] }
    var nextCollectionID: UInt64 { largestID + 1 }
    mutating func put(_ key: [UInt8], _ collection: Collection, expiry: Expiry, slot: UInt64) {}
    mutating func putElement(_ value: [UInt8], at place: [UInt8], of collection: UInt64) {}
    mutating func removeElement(at place: [UInt8], of collection: UInt64) {}
    mutating func removeKeepingElements(_ key: [UInt8]) {}
    mutating func removeElements(of collection: Collection) {}
}
