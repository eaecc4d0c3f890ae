internal import DequeModule
import KeyValue

/// The collections of a transfer that are too large for one step: how far each has been copied, and which copied elements have changed since.
struct CopiedCollections {
    private struct Progress {
        let key: [UInt8]
        /// Elements from here on have not been copied yet. Nil once all have been.
        var next: [UInt8]?

        func hasCopied(_ place: [UInt8]) -> Bool { next.map(place.precedes) ?? true }
    }

    /// What a changed element means for the copy.
    enum Effect { case none, aheadOfCopy, copiedAgain }

    private var progress: [UInt64: Progress] = [:]
    private var ids: [[UInt8]: UInt64] = [:]
    /// May still name collections that are finished or forgotten.
    private var unfinished: Deque<UInt64> = []
    private var changed: UniqueQueue<ElementChange> = UniqueQueue()

    var changedCount: Int { changed.count }

    /// The receiver has the elements of the key's collection below `next`.
    mutating func add(_ id: UInt64, key: [UInt8], next: [UInt8]) {
        // The collection has been renamed.
        if let former = progress[id] { ids[former.key] = nil }
        progress[id] = Progress(key: key, next: next)
        ids[key] = id
        unfinished.append(id)
    }

    /// The key has been read again, and has this collection or none. Returns whether that is the one that the receiver has. What is left of another
    /// one must not be copied into the key: its elements stay in the table for a while, or belong to another key by now.
    mutating func confirm(_ key: [UInt8], has id: UInt64?) -> Bool {
        guard let known = ids[key] else { return false }
        if known != id { (ids[key], progress[known]) = (nil, nil) }
        return known == id
    }

    mutating func nextUnfinished() -> (id: UInt64, key: [UInt8], next: [UInt8])? {
        while let id = unfinished.first {
            if let copied = progress[id], let next = copied.next { return (id, copied.key, next) }
            unfinished.removeFirst()
        }
        return nil
    }

    /// `next` is nil at the end of the collection.
    mutating func advance(_ id: UInt64, to next: [UInt8]?) { progress[id]?.next = next }

    mutating func note(_ change: ElementChange) -> Effect {
        guard let copied = progress[change.collection] else { return .none }
        guard copied.hasCopied(change.place) else { return .aheadOfCopy }
        return changed.append(change) ? .copiedAgain : .none
    }

    /// Changed elements with the keys of their collections, ascending by collection and place.
    mutating func takeChanges(atMost limit: Int) -> [(key: [UInt8], change: ElementChange)] {
        let taken = changed.removeFirst(atMost: limit).sorted {
            $0.collection == $1.collection ? $0.place.precedes($1.place) : $0.collection < $1.collection
        }
        return taken.compactMap { change in
            progress[change.collection].flatMap { $0.hasCopied(change.place) ? ($0.key, change) : nil }
        }
    }
}
