import DecreeRows
import DequeModule

/// Tracks the collections that are too large for a split or merge to copy in one batch: how far each has been copied, and which copied
/// elements have changed since.
struct LargeCollectionCopies {
    private struct CopyProgress {
        let key: [UInt8]
        /// The subkey from which elements have not been copied yet. Nil once all have been.
        var nextSubkeyToCopy: [UInt8]?
        /// An upper bound for the number of elements that the collection had when its copy began.
        let elementCountAtStart: Int
        /// How many of this collection's elements have changed after they were copied, and wait in `elementsToRecopy`.
        var elementsToRecopyCount: Int = 0
        /// An upper bound on how many of the elements that the collection had when its copy began are still to be copied.
        var uncopiedOriginalElementCount: Int
        /// An estimate of all elements left to copy: `uncopiedOriginalElementCount`, plus those written since in the part not yet copied.
        var uncopiedElementCount: Int
        /// The expected sum of the checksums of the elements that are not read yet. If it is not zero at the end, elements were lost. Nil
        /// once the collection has changed.
        var unreadElementsChecksum: UInt64?

        func hasCopied(_ subkey: [UInt8]) -> Bool { nextSubkeyToCopy.map(subkey.precedes) ?? true }
    }

    typealias ElementRangeToCopy = (id: UInt64, key: [UInt8], next: [UInt8], limit: Int)

    /// How a write to an element affects the copy: not at all, by adding to the part that is not copied yet, or by needing a second copy.
    enum ElementChangeEffect { case none, notCopiedYet, needsRecopy }

    private var progressByCollectionID: [UInt64: CopyProgress] = [:]
    private var collectionIDsByKey: [[UInt8]: UInt64] = [:]
    /// The IDs of the collections whose original elements, those from before the copy began, are not all copied yet. IDs are removed
    /// lazily, so some may be finished or no longer tracked.
    private var idsCopyingOriginalElements: Deque<UInt64> = []
    /// The IDs of the collections whose original elements are copied, so that only elements that clients have added since are left.
    private var idsCopyingAddedElements: Deque<UInt64> = []
    private var elementsToRecopy = UniqueQueue<ElementChange>()

    var elementsToRecopyCount: Int { elementsToRecopy.count }

    /// An estimate of the elements that have yet to be copied, or copied again.
    var changedOrAddedElementCount: Int {
        idsCopyingAddedElements.reduce(elementsToRecopy.count) { sum, id in
            sum + (progressByCollectionID[id].map { $0.nextSubkeyToCopy == nil ? 0 : max($0.uncopiedElementCount, 0) } ?? 0)
        }
    }

    /// An upper bound for the number of rows that store a collection's elements. A list has one row for each element. The other kinds also
    /// have index rows, and take up to four.
    static func elementRowCountUpperBound(of collection: Collection) -> Int {
        Int(min(collection.count, 1 << 48)) * (collection.kind == .list ? 1 : 4)
    }

    /// Starts to track a collection whose elements below the subkey `next` have been read for the receiver.
    mutating func startTracking(_ collection: Collection, key: [UInt8], next: [UInt8], unreadHash: UInt64?) {
        let id = collection.id
        let count = Self.elementRowCountUpperBound(of: collection)
        // If the collection is tracked already, its key has been renamed, so forget the former key.
        if let former = progressByCollectionID[id] { collectionIDsByKey[former.key] = nil }
        progressByCollectionID[id] = CopyProgress(
            key: key, nextSubkeyToCopy: next, elementCountAtStart: count, uncopiedOriginalElementCount: count, uncopiedElementCount: count,
            unreadElementsChecksum: unreadHash)
        collectionIDsByKey[key] = id
        idsCopyingOriginalElements.append(id)
    }

    /// Checks that a key which has just been read again still holds the collection that is being copied for it, and returns true if so.
    /// `id` is the ID of the key's collection now, or nil if it has none.
    ///
    /// Otherwise it stops tracking the former collection. Its remaining elements must not be copied into the key: they are waiting to be
    /// deleted, or belong to another key after a rename.
    mutating func confirmCollectionOrStopTracking(_ key: [UInt8], collectionID id: UInt64?) -> Bool {
        guard let known = collectionIDsByKey[key] else { return false }
        if known != id {
            collectionIDsByKey[key] = nil
            progressByCollectionID[known] = nil
        }
        return known == id
    }

    /// Returns whether any collection still has original elements to copy, those from before its copy began. As a side effect, it drops
    /// finished collections from the front of `idsCopyingOriginalElements`, and moves those with only newer elements left to
    /// `idsCopyingAddedElements`.
    mutating func seekUncopiedOriginalElements() -> Bool {
        while let id = idsCopyingOriginalElements.first {
            if let copied = progressByCollectionID[id], copied.nextSubkeyToCopy != nil {
                guard copied.uncopiedOriginalElementCount <= 0 else { return true }
                idsCopyingAddedElements.append(id)
            }
            idsCopyingOriginalElements.removeFirst()
        }
        return false
    }

    /// Returns the next ranges of elements to copy for the first time, with up to `elementCount` elements in all. Several small collections
    /// share a batch, since each batch costs a round trip.
    func nextRangesOfOriginalElements(elementCount: Int) -> [ElementRangeToCopy] {
        var found = [ElementRangeToCopy]()
        var ids = Set<UInt64>()
        var remaining = elementCount
        for id in idsCopyingOriginalElements {
            guard remaining > 0 else { break }
            guard let copied = progressByCollectionID[id], let next = copied.nextSubkeyToCopy, copied.uncopiedOriginalElementCount > 0,
                ids.insert(id).inserted
            else {
                continue
            }
            let limit = min(remaining, copied.uncopiedOriginalElementCount)
            found.append((id, copied.key, next, limit))
            remaining -= limit
        }
        return found
    }

    mutating func nextRangeOfAddedElements(elementCount: Int) -> ElementRangeToCopy? {
        while let id = idsCopyingAddedElements.first {
            if let copied = progressByCollectionID[id], let next = copied.nextSubkeyToCopy { return (id, copied.key, next, elementCount) }
            idsCopyingAddedElements.removeFirst()
        }
        return nil
    }

    /// Records that `elements` of the collection `id` have been read for the receiver. `next` is the subkey at which to continue, or nil at
    /// the end of the collection.
    mutating func recordCopied(_ id: UInt64, elements: [Element], nextSubkey next: [UInt8]?) {
        progressByCollectionID[id]?.nextSubkeyToCopy = next
        progressByCollectionID[id]?.uncopiedOriginalElementCount -= elements.count
        progressByCollectionID[id]?.uncopiedElementCount -= elements.count
        progressByCollectionID[id]?.unreadElementsChecksum? &-= elements.sumOfChecksums
    }

    /// Whether elements are missing: the collection is unchanged and fully read, but their checksums do not add up to the hash in its row.
    func hasChecksumMismatch(_ id: UInt64) -> Bool {
        progressByCollectionID[id].map { $0.nextSubkeyToCopy == nil && $0.unreadElementsChecksum ?? 0 != 0 } ?? false
    }

    mutating func recordChange(_ change: ElementChange) -> ElementChangeEffect {
        guard let copied = progressByCollectionID[change.collection] else { return .none }
        progressByCollectionID[change.collection]?.unreadElementsChecksum = nil
        guard copied.hasCopied(change.subkey) else {
            progressByCollectionID[change.collection]?.uncopiedElementCount += 1
            return .notCopiedYet
        }
        guard elementsToRecopy.append(change) else { return .none }
        progressByCollectionID[change.collection]?.elementsToRecopyCount += 1
        return .needsRecopy
    }

    /// Stops tracking a collection whose changed elements far outnumber its elements, as in a list that serves as a busy queue. Copying it
    /// anew is then cheaper. Returns its key in that case, and nil otherwise.
    mutating func takeKeyIfFullRecopyIsCheaper(_ id: UInt64, slack: Int) -> [UInt8]? {
        guard let copied = progressByCollectionID[id], copied.elementsToRecopyCount > 2 * copied.elementCountAtStart + slack else {
            return nil
        }
        collectionIDsByKey[copied.key] = nil
        progressByCollectionID[id] = nil
        elementsToRecopy.removeAll { $0.collection == id }
        return copied.key
    }

    /// Removes and returns changed elements, with the keys of their collections, ascending by collection and subkey.
    mutating func takeElementsToRecopy(atMost limit: Int) -> [(key: [UInt8], change: ElementChange)] {
        let taken = elementsToRecopy.removeFirst(atMost: limit).sorted {
            $0.collection == $1.collection ? $0.subkey.precedes($1.subkey) : $0.collection < $1.collection
        }
        for change in taken { progressByCollectionID[change.collection]?.elementsToRecopyCount -= 1 }
        return taken.compactMap { change in
            progressByCollectionID[change.collection].flatMap { $0.hasCopied(change.subkey) ? ($0.key, change) : nil }
        }
    }
}
