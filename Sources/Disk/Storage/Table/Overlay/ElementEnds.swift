import DecreeHashing
package import DecreeRows

/// Where the elements of a collection begin and end. Popped elements stay in the file and in memory for a while, and without these bounds a queue
/// would skip over all of them for each pop.
///
/// Finding the ends costs two reads, so it happens once in many removals.
package struct ElementEnds: Sendable {
    /// The elements of a collection whose places begin with the same byte.
    package struct Part: CheaplyHashed, Sendable {
        let collection: UInt64
        let tag: UInt8

        init?(_ place: [UInt8], of collection: UInt64) {
            guard let tag = place.first, tag < .max else { return nil }
            self.collection = collection
            self.tag = tag
        }

        package var hashedBits: UInt64 { collection << 8 | UInt64(tag) }
        var all: ElementRange { ElementRange(from: [tag], to: [tag + 1]) }
    }

    private var removalCounts: [Part: Int] = [:]
    private var ranges: [Part: ElementRange] = [:]
    private var due: [Part] = []

    package static let removalsBetweenLooks = 32

    package init() {}

    /// The part of `range` that can hold elements.
    package func narrowed(_ range: ElementRange, of collection: UInt64) -> ElementRange {
        guard !ranges.isEmpty, let part = Part(range.lower, of: collection), let own = ranges[part] else { return range }
        var narrowed = range
        if range.lower.precedes(own.lower) { narrowed.lower = own.lower }
        // A range may extend beyond this part.
        if own.upper.precedes(range.upper), !part.all.upper.precedes(range.upper) { narrowed.upper = own.upper }
        return narrowed
    }

    /// Call it before inserting the element.
    package mutating func willPut(_ place: [UInt8], of collection: UInt64) {
        guard !ranges.isEmpty, let part = Part(place, of: collection), let own = ranges[part] else { return }
        if place.precedes(own.lower) { ranges[part]?.lower = place }
        if !place.precedes(own.upper) { ranges[part]?.upper = place.appending(0) }
    }

    /// Call it after removing the element. Returns the part whose ends should be read again.
    package mutating func removed(_ place: [UInt8], of collection: UInt64) -> Part? {
        guard let part = Part(place, of: collection) else { return nil }
        let count = removalCounts[part, default: 0] + 1
        removalCounts[part] = count < Self.removalsBetweenLooks ? count : 0
        return count < Self.removalsBetweenLooks ? nil : part
    }

    /// Its ends are read once the command is done.
    mutating func postpone(_ part: Part) { if !due.contains(part) { due.append(part) } }

    mutating func takeDue() -> [Part] { exchange(&due, with: []) }

    /// Nil if the part has no elements.
    package mutating func found(_ ends: (first: [UInt8], last: [UInt8])?, in part: Part) {
        ranges[part] = ends.map { ElementRange(from: $0.first, to: $0.last + [0]) }
    }

    /// Forgets all other collections.
    package mutating func keep(where isKept: (UInt64) -> Bool) {
        due = []
        removalCounts = removalCounts.filter { isKept($0.key.collection) }
        ranges = ranges.filter { isKept($0.key.collection) }
    }
}
