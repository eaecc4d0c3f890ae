import DecreeRows
import DequeModule

/// Tracks the collections that are too large for a split or merge to copy in one batch: how far each has been copied, and which copied
/// elements have changed since.
struct CopiedCollections {
    private struct Progress {
        let key: [UInt8]
        /// The subkey from which elements have not been copied yet. Nil once all have been.
        var nextSubkey: [UInt8]?
        /// An upper bound for the number of elements that the collection had when its copy began.
        let originalCount: Int
        /// How many entries of `elementsToRecopy` belong to this collection.
        var changedCount: Int = 0
        /// An upper bound for how many of the collection's initial elements, those from when its copy began, are not copied yet.
        var originalRemainingCount: Int
        /// An estimate of all elements left to copy: `initialElementsLeftToCopy`, plus those written since in the part not yet copied.
        var remainingCount: Int
        /// What the checksums of the unread elements have to add up to. A remainder at the end reveals lost elements. Nil once the
        /// collection has changed.
        var unreadHash: UInt64?

        func hasCopied(_ subkey: [UInt8]) -> Bool { nextSubkey.map(subkey.precedes) ?? true }
    }

    typealias UncopiedRange = (id: UInt64, key: [UInt8], next: [UInt8], limit: Int)

    /// What a write to an element means for the copy: nothing, more to copy in the part not yet reached, or copying the element again.
    enum ChangeEffect { case none, aheadOfCopy, copiedAgain }

    private var progress: [UInt64: Progress] = [:]
    private var idsByKey: [[UInt8]: UInt64] = [:]
    /// The IDs of the collections that still have elements to copy from when their copy began. Entries are removed lazily, so some may be
    /// finished or no longer tracked.
    private var unfinishedIDs: Deque<UInt64> = []
    /// The IDs of the collections of which only the elements are left to copy that clients have added since the copy began.
    private var growingIDs: Deque<UInt64> = []
    private var changedElements = UniqueQueue<ElementChange>()

    var changedCount: Int { changedElements.count }

    /// An estimate of the elements that have yet to be copied, or copied again.
    var backlogCount: Int {
        growingIDs.reduce(changedElements.count) { sum, id in
            sum + (progress[id].map { $0.nextSubkey == nil ? 0 : max($0.remainingCount, 0) } ?? 0)
        }
    }

    /// An upper bound for the number of rows that store a collection's elements. A list has one row for each element. The other kinds also
    /// have index rows, and take up to four.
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

    /// Checks that a key which has just been read again still holds the collection that is being copied for it, and returns true if so.
    /// `id` is the ID of the key's collection now, or nil if it has none.
    ///
    /// Otherwise it stops tracking the former collection. Its remaining elements must not be copied into the key: they are waiting to be
    /// deleted, or belong to another key after a rename.
    mutating func reconcile(_ key: [UInt8], has id: UInt64?) -> Bool {
        guard let known = idsByKey[key] else { return false }
        if known != id {
            idsByKey[key] = nil
            progress[known] = nil
        }
        return known == id
    }

    /// Returns whether any collection still has elements to copy from when its copy began. On the way, it drops finished collections from
    /// the front of `idsWithInitialElementsLeft`, and moves those with only newer elements left to `idsWithOnlyAddedElementsLeft`.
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

    /// Returns the next ranges of elements to copy for the first time, with up to `elementCount` elements in all. Several small collections
    /// share a batch, since each batch costs a round trip.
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

    /// Records that `elements` of the collection `id` have been read for the receiver. `next` is the subkey at which to continue, or nil at
    /// the end of the collection.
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

    /// Stops tracking a collection whose changed elements far outnumber its elements, as in a list that serves as a busy queue. Copying it
    /// anew is then cheaper. Returns its key in that case, and nil otherwise.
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
