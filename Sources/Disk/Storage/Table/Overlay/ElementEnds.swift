import DecreeHashing
package import DecreeRows

/// Caches the first and last subkey (an element's key within its collection) of collections, to narrow range reads. Removed elements stay
/// in the file and as tombstones in memory for a while. Without these bounds, each pop from a queue would have to skip all of them.
///
/// Finding a collection's bounds costs two reads, so they are refreshed only once per `removalsPerBoundsRefresh` removals.
package struct ElementEnds: Sendable {
    /// The elements of one collection whose subkeys begin with the same byte, such as a sorted set's members or its scores. The first and
    /// last subkey are cached for each section separately.
    package struct Section: CheaplyHashed, Sendable {
        let collection: UInt64
        let tag: UInt8

        init?(_ place: [UInt8], of collection: UInt64) {
            guard let tag = place.first, tag < .max else { return nil }
            self.collection = collection
            self.tag = tag
        }

        package var hashedBits: UInt64 { collection << 8 | UInt64(tag) }
        var wholeRange: ElementRange { ElementRange(from: [tag], to: [tag + 1]) }
    }

    private var removalCounts: [Section: Int] = [:]
    private var ranges: [Section: ElementRange] = [:]
    private var postponedSections: [Section] = []

    package static let removalsPerRefresh = 32

    package init() {}

    /// Returns `range` trimmed to the cached first and last subkey, outside of which the collection has no elements.
    package func narrowed(_ range: ElementRange, of collection: UInt64) -> ElementRange {
        guard !ranges.isEmpty, let section = Section(range.lower, of: collection), let known = ranges[section] else { return range }
        var narrowed = range
        if range.lower.precedes(known.lower) { narrowed.lower = known.lower }
        // Lower the upper bound only if the range ends within this section. Otherwise it would lose the elements of later sections.
        if known.upper.precedes(range.upper), !section.wholeRange.upper.precedes(range.upper) { narrowed.upper = known.upper }
        return narrowed
    }

    /// Widens the cached bounds to include an element that is about to be inserted, so that range reads don't miss it.
    package mutating func willPut(_ place: [UInt8], of collection: UInt64) {
        guard !ranges.isEmpty, let section = Section(place, of: collection), let known = ranges[section] else { return }
        if place.precedes(known.lower) { ranges[section]?.lower = place }
        if !place.precedes(known.upper) { ranges[section]?.upper = place.appending(0) }
    }

    /// Counts the removal of an element. Returns the element's section if so many were removed from it that its first and last subkey
    /// should be read again.
    package mutating func recordRemoval(_ place: [UInt8], of collection: UInt64) -> Section? {
        guard let section = Section(place, of: collection) else { return nil }
        let count = removalCounts[section, default: 0] + 1
        removalCounts[section] = count < Self.removalsPerRefresh ? count : 0
        return count < Self.removalsPerRefresh ? nil : section
    }

    /// Remembers that the section's first and last subkey have to be read again once the current command is done.
    mutating func postpone(_ section: Section) { if !postponedSections.contains(section) { postponedSections.append(section) } }

    mutating func takePostponed() -> [Section] { exchange(&postponedSections, with: []) }

    /// Stores the first and last subkey that were read for a section. `ends` is nil if it has no elements.
    package mutating func setEnds(_ ends: (first: [UInt8], last: [UInt8])?, in section: Section) {
        ranges[section] = ends.map { ElementRange(from: $0.first, to: $0.last + [0]) }
    }

    /// Drops the cached bounds and the removal counts of all collections for which `isKept` returns false.
    package mutating func keepCollections(where isKept: (UInt64) -> Bool) {
        postponedSections = []
        removalCounts = removalCounts.filter { isKept($0.key.collection) }
        ranges = ranges.filter { isKept($0.key.collection) }
    }
}
