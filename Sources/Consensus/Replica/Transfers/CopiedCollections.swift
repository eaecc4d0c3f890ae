import DecreeRows
import DequeModule

/// The collections of a transfer that are too large for one step: how far each has been copied, and which copied elements have changed since.
struct CopiedCollections {
    private struct Progress {
        let key: [UInt8]
        /// Elements from here on have not been copied yet. Nil once all have been.
        var next: [UInt8]?
        /// How many elements it had at most when its copy began.
        let size: Int
        /// Its part of `changed`.
        var changedCount: Int = 0
        /// An upper bound for its original elements that are not copied yet.
        var firstLeft: Int
        /// `firstLeft`, plus the elements that have changed ahead of the copy.
        var left: Int
        /// The sum of the checksums of the elements from `next` on. Nil once the collection has changed.
        var unreadHash: UInt64?

        func hasCopied(_ place: [UInt8]) -> Bool { next.map(place.precedes) ?? true }
    }

    typealias Unfinished = (id: UInt64, key: [UInt8], next: [UInt8], limit: Int)

    /// What a changed element means for the copy.
    enum Effect { case none, aheadOfCopy, copiedAgain }

    private var progress: [UInt64: Progress] = [:]
    private var ids: [[UInt8]: UInt64] = [:]
    /// May still name collections that are finished or forgotten.
    private var unfinished: Deque<UInt64> = []
    /// The collections whose original elements have been copied. The copy chases what writers add to them.
    private var growing: Deque<UInt64> = []
    private var changed = UniqueQueue<ElementChange>()

    var changedCount: Int { changed.count }

    /// An estimate of the elements that have yet to be copied, or copied again.
    var backlog: Int { growing.reduce(changed.count) { sum, id in sum + (progress[id].map { $0.next == nil ? 0 : max($0.left, 0) } ?? 0) } }

    /// How many elements a collection has at most. Only a list has one for each that a client sees: the other kinds also have indexes.
    static func size(of collection: Collection) -> Int { Int(min(collection.count, 1 << 48)) * (collection.kind == .list ? 1 : 4) }

    /// The receiver has the elements of the key's collection below `next`.
    mutating func add(_ collection: Collection, key: [UInt8], next: [UInt8], unreadHash: UInt64?) {
        let id = collection.id
        let count = Self.size(of: collection)
        // The collection has been renamed.
        if let former = progress[id] { ids[former.key] = nil }
        progress[id] = Progress(key: key, next: next, size: count, firstLeft: count, left: count, unreadHash: unreadHash)
        ids[key] = id
        unfinished.append(id)
    }

    /// Call it after reading `key` again. `id` is the key's collection, or nil if it has none. Returns whether the receiver has the same
    /// collection. The remains of a different collection must not be copied into the key: its elements stay in the table for a while, or
    /// belong to another key by now.
    mutating func confirm(_ key: [UInt8], has id: UInt64?) -> Bool {
        guard let known = ids[key] else { return false }
        if known != id {
            ids[key] = nil
            progress[known] = nil
        }
        return known == id
    }

    /// Whether a collection still has some of its first elements to copy.
    mutating func hasUnfinished() -> Bool {
        while let id = unfinished.first {
            if let copied = progress[id], copied.next != nil {
                guard copied.firstLeft <= 0 else { return true }
                growing.append(id)
            }
            unfinished.removeFirst()
        }
        return false
    }

    /// The next unfinished collections, with `elementCount` elements in all. Small ones share a step, since each step costs a round trip.
    func nextUnfinished(elementCount: Int) -> [Unfinished] {
        var found = [Unfinished]()
        var ids = Set<UInt64>()
        var remaining = elementCount
        for id in unfinished {
            guard remaining > 0 else { break }
            guard let copied = progress[id], let next = copied.next, copied.firstLeft > 0, ids.insert(id).inserted else { continue }
            let limit = min(remaining, copied.firstLeft)
            found.append((id, copied.key, next, limit))
            remaining -= limit
        }
        return found
    }

    mutating func nextGrowing(elementCount: Int) -> Unfinished? {
        while let id = growing.first {
            if let copied = progress[id], let next = copied.next { return (id, copied.key, next, elementCount) }
            growing.removeFirst()
        }
        return nil
    }

    /// Records elements that have been read. `next` is nil at the end of the collection.
    mutating func advance(_ id: UInt64, by elements: [Element], to next: [UInt8]?) {
        progress[id]?.next = next
        progress[id]?.firstLeft -= elements.count
        progress[id]?.left -= elements.count
        progress[id]?.unreadHash? &-= elements.checksumSum
    }

    /// Whether an unchanged collection has ended without the elements that its row sums up.
    func lacksElements(_ id: UInt64) -> Bool { progress[id].map { $0.next == nil && $0.unreadHash ?? 0 != 0 } ?? false }

    mutating func note(_ change: ElementChange) -> Effect {
        guard let copied = progress[change.collection] else { return .none }
        progress[change.collection]?.unreadHash = nil
        guard copied.hasCopied(change.subkey) else {
            progress[change.collection]?.left += 1
            return .aheadOfCopy
        }
        guard changed.append(change) else { return .none }
        progress[change.collection]?.changedCount += 1
        return .copiedAgain
    }

    /// Forgets a collection that has many more changes than elements, as a queue soon has. Returns its key, which has to be copied again from the start.
    mutating func dropIfOutdated(_ id: UInt64, slack: Int) -> [UInt8]? {
        guard let copied = progress[id], copied.changedCount > 2 * copied.size + slack else { return nil }
        ids[copied.key] = nil
        progress[id] = nil
        changed.removeAll { $0.collection == id }
        return copied.key
    }

    /// Changed elements with the keys of their collections, ascending by collection and place.
    mutating func takeChanges(atMost limit: Int) -> [(key: [UInt8], change: ElementChange)] {
        let taken = changed.removeFirst(atMost: limit).sorted {
            $0.collection == $1.collection ? $0.subkey.precedes($1.subkey) : $0.collection < $1.collection
        }
        for change in taken { progress[change.collection]?.changedCount -= 1 }
        return taken.compactMap { change in
            progress[change.collection].flatMap { $0.hasCopied(change.subkey) ? ($0.key, change) : nil }
        }
    }
}
