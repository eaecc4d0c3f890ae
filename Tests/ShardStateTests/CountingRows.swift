import DecreeRows

/// Counts the elements and keys that are read from it. A listing that finds no key counts as one.
final class CountingRows: ReadableRows {
    let base: MemoryRows
    var readCount = 0
    var listedKeyCount = 0
    var pageBytesMax = 0

    init(_ base: MemoryRows) { self.base = base }

    var time: UInt64 { base.time }
    var count: UInt64 { base.count }
    var otherDatabaseCounts: OtherDatabaseKeyCounts { base.otherDatabaseCounts }
    var largestID: UInt64 { base.largestID }
    var nextCollectionID: UInt64 { base.nextCollectionID }
    func value(of key: [UInt8]) throws -> [UInt8]? { try base.value(of: key) }
    func length(of key: [UInt8]) throws -> Int? { try base.length(of: key) }
    func state(of key: [UInt8]) -> KeyState? { base.state(of: key) }
    func collection(of key: [UInt8]) throws -> Collection? { try base.collection(of: key) }
    func element(at place: [UInt8], of collection: UInt64) -> [UInt8]? { base.element(at: place, of: collection) }

    func keys(after id: UInt64, limit: Int) -> [(id: UInt64, key: [UInt8])] {
        let found = base.keys(after: id, limit: limit)
        listedKeyCount += max(found.count, 1)
        return found
    }

    func elements(in range: ElementRange, of collection: UInt64, limit: Int) -> [Element] {
        let found = base.elements(in: range, of: collection, limit: limit)
        readCount += found.count
        pageBytesMax = max(pageBytesMax, found.reduce(0) { $0 + $1.value.count })
        return found
    }
}
