import DecreeRows
import DequeModule

/// The collections of a transfer that are too large for one step: how far each has been copied, and which copied elements have changed
/// since.
struct CopiedCollections {
    private struct Progress {
        let key: [UInt8]
        /// The subkey from which elements have not been copied yet. Nil once all have been.
        var nextSubkey: [UInt8]?
        /// An upper bound for the collection's elements when its copy began.
        let originalCount: Int
        /// How many entries of `changedElements` belong to this collection.
        var changedCount: Int = 0
        /// An upper bound for the elements that the collection had when its copy began, and that are not copied yet.
        var originalRemainingCount: Int
        /// An estimate of all elements left to copy: `originalRemainingCount`, plus those that have changed where the copy has not been
        /// yet.
        var remainingCount: Int
        /// The sum of the checksums of the elements from `nextSubkey` on, to detect lost elements. Nil once the collection has changed.
        var unreadHash: UInt64?

        func hasCopied(_ subkey: [UInt8]) -> Bool { nextSubkey.map(subkey.precedes) ?? true }
    }

    typealias UncopiedRange = (id: UInt64, key: [UInt8], next: [UInt8], limit: Int)

    /// What a changed element means for the copy.
    enum ChangeEffect { case none, aheadOfCopy, copiedAgain }

    private var progress: [UInt64: Progress] = [:]
    private var idsByKey: [[UInt8]: UInt64] = [:]
    /// The IDs of the collections whose original elements are being copied. Some may be finished or forgotten already.
    private var unfinishedIDs: Deque<UInt64> = []
    /// The IDs of the collections whose original elements have been copied. The elements that writers have added since are still to come.
    private var growingIDs: Deque<UInt64> = []
    private var changedElements = UniqueQueue<ElementChange>()

    var changedCount: Int { changedElements.count }

    /// An estimate of the elements that have yet to be copied, or copied again.
    var backlogCount: Int {
        growingIDs.reduce(changedElements.count) { sum, id in
            sum + (progress[id].map { $0.nextSubkey == nil ? 0 : max($0.remainingCount, 0) } ?? 0)
        }
    }

    /// An upper bound for the element rows of a collection. A list has one for each element that a client sees. The other kinds also have
    /// index rows.
    static func elementCountMax(of collection: Collection) -> Int {
        Int(min(collection.count, 1 << 48)) * (collection.kind == .list ? 1 : 4)
    }

    /// Starts to track a collection whose elements below the subkey `next` have been read for the receiver.
    mutating func add(_ collection: Collection, key: [UInt8], next: [UInt8], unreadHash: UInt64?) {
        let id = collection.id
        let count = Self.elementCountMax(of: collection)
        // A collection that is tracked already has been renamed, so forget its former key.
        if let former = progress[id] { idsByKey[former.key] = nil }
        progress[id] = Progress(
            key: key, nextSubkey: next, originalCount: count, originalRemainingCount: count, remainingCount: count, unreadHash: unreadHash)
        idsByKey[key] = id
        unfinishedIDs.append(id)
    }

    /// Compares a key that has just been read again with the collection that is tracked for it. `id` is the key's collection now, or nil if
    /// it has none. Returns true if they are the same. Otherwise it forgets the tracked one, whose remaining elements must not be copied
    /// into the key: they stay in the table for a while, or belong to another key by now.
    mutating func reconcile(_ key: [UInt8], has id: UInt64?) -> Bool {
        guard let known = idsByKey[key] else { return false }
        if known != id {
            idsByKey[key] = nil
            progress[known] = nil
        }
        return known == id
    }

    /// Returns whether a collection still has original elements to copy. On the way, it drops finished collections from the front of
    /// `unfinishedIDs`, and moves those with only added elements to `growingIDs`.
    mutating func findUnfinished() -> Bool {
        while let id = unfinishedIDs.first {
            if let copied = progress[id], copied.nextSubkey != nil {
                guard copied.originalRemainingCount <= 0 else { return true }
                growingIDs.append(id)
            }
            unfinishedIDs.removeFirst()
        }
        return false
    }

    /// The next unfinished collections, with `elementCount` elements in all. Small ones share a step, since each step costs a round trip.
    func nextUnfinished(elementCount: Int) -> [UncopiedRange] {
        var found = [UncopiedRange]()
        var ids = Set<UInt64>()
        var remaining = elementCount
        for id in unfinishedIDs {
            guard remaining > 0 else { break }
            guard let copied = progress[id], let next = copied.nextSubkey, copied.originalRemainingCount > 0, ids.insert(id).inserted else {
                continue
            }
            let limit = min(remaining, copied.originalRemainingCount)
            found.append((id, copied.key, next, limit))
            remaining -= limit
        }
        return found
    }

    mutating func nextGrowing(elementCount: Int) -> UncopiedRange? {
        while let id = growingIDs.first {
            if let copied = progress[id], let next = copied.nextSubkey { return (id, copied.key, next, elementCount) }
            growingIDs.removeFirst()
        }
        return nil
    }

    /// Records elements that have been read. `next` is nil at the end of the collection.
    mutating func advance(_ id: UInt64, by elements: [Element], to next: [UInt8]?) {
        progress[id]?.nextSubkey = next
        progress[id]?.originalRemainingCount -= elements.count
        progress[id]?.remainingCount -= elements.count
        progress[id]?.unreadHash? &-= elements.checksumSum
    }

    /// Whether elements are missing: the collection is unchanged and fully read, but their checksums do not add up to the hash in its row.
    func lacksElements(_ id: UInt64) -> Bool { progress[id].map { $0.nextSubkey == nil && $0.unreadHash ?? 0 != 0 } ?? false }

    mutating func recordChange(_ change: ElementChange) -> ChangeEffect {
        guard let copied = progress[change.collection] else { return .none }
        progress[change.collection]?.unreadHash = nil
        guard copied.hasCopied(change.subkey) else {
            progress[change.collection]?.remainingCount += 1
            return .aheadOfCopy
        }
        guard changedElements.append(change) else { return .none }
        progress[change.collection]?.changedCount += 1
        return .copiedAgain
    }

    /// Forgets a collection that has many more changes than elements, as a busy queue soon has. Returns its key, which has to be copied
    /// again from the start, or nil if the collection stays.
    mutating func dropIfOutdated(_ id: UInt64, slack: Int) -> [UInt8]? {
        guard let copied = progress[id], copied.changedCount > 2 * copied.originalCount + slack else { return nil }
        idsByKey[copied.key] = nil
        progress[id] = nil
        changedElements.removeAll { $0.collection == id }
        return copied.key
    }

    /// Removes and returns changed elements, with the keys of their collections, ascending by collection and subkey.
    mutating func takeChanges(atMost limit: Int) -> [(key: [UInt8], change: ElementChange)] {
        let taken = changedElements.removeFirst(atMost: limit).sorted {
            $0.collection == $1.collection ? $0.subkey.precedes($1.subkey) : $0.collection < $1.collection
        }
        for change in taken { progress[change.collection]?.changedCount -= 1 }
        return taken.compactMap { change in
            progress[change.collection].flatMap { $0.hasCopied(change.subkey) ? ($0.key, change) : nil }
        }
    }
}
