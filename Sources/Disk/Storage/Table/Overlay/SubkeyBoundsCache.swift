import DecreeHashing
package import DecreeRows

/// Caches the first and last subkey (an element's key within its collection) of collections, to narrow range reads. Removed elements stay
/// in the file and as tombstones in memory for a while. Without these bounds, each pop from a queue would have to skip all of them.
///
/// Finding a collection's bounds costs two reads, so they are refreshed only once per `removalsPerBoundsRefresh` removals.
package struct SubkeyBoundsCache: Sendable {
    /// The elements of one collection whose subkeys begin with the same byte, such as a sorted set's members or its scores. The first and
    /// last subkey are cached for each section separately.
    package struct CollectionSection: CheaplyHashed, Sendable {
        let collectionID: UInt64
        let firstSubkeyByte: UInt8

        init?(_ place: [UInt8], of collection: UInt64) {
            guard let tag = place.first, tag < .max else { return nil }
            self.collectionID = collection
            self.firstSubkeyByte = tag
        }

        package var hashedBits: UInt64 { collectionID << 8 | UInt64(firstSubkeyByte) }
        var wholeSubkeyRange: ElementRange { ElementRange(from: [firstSubkeyByte], to: [firstSubkeyByte + 1]) }
    }

    private var removalsSinceRefresh: [CollectionSection: Int] = [:]
    private var boundsBySection: [CollectionSection: ElementRange] = [:]
    private var sectionsToRefreshLater: [CollectionSection] = []

    package static let removalsPerBoundsRefresh = 32

    package init() {}

    /// Returns `range` trimmed to the cached first and last subkey, outside of which the collection has no elements.
    package func narrowedToBounds(_ range: ElementRange, of collection: UInt64) -> ElementRange {
        guard !boundsBySection.isEmpty, let section = CollectionSection(range.lower, of: collection), let known = boundsBySection[section]
        else { return range }
        var narrowed = range
        if range.lower.precedes(known.lower) { narrowed.lower = known.lower }
        // Lower the upper bound only if the range ends within this section. Otherwise the read would miss the elements of later sections.
        if known.upper.precedes(range.upper), !section.wholeSubkeyRange.upper.precedes(range.upper) { narrowed.upper = known.upper }
        return narrowed
    }

    /// Widens the cached bounds to include an element that is about to be inserted, so that range reads don't miss it.
    package mutating func widenBoundsToInclude(_ place: [UInt8], of collection: UInt64) {
        guard !boundsBySection.isEmpty, let section = CollectionSection(place, of: collection), let known = boundsBySection[section] else {
            return
        }
        if place.precedes(known.lower) { boundsBySection[section]?.lower = place }
        if !place.precedes(known.upper) { boundsBySection[section]?.upper = place.appending(0) }
    }

    /// Counts the removal of an element. Returns the element's section if so many were removed from it that its first and last subkey
    /// should be read again.
    package mutating func countRemovalTowardRefresh(_ place: [UInt8], of collection: UInt64) -> CollectionSection? {
        guard let section = CollectionSection(place, of: collection) else { return nil }
        let count = removalsSinceRefresh[section, default: 0] + 1
        removalsSinceRefresh[section] = count < Self.removalsPerBoundsRefresh ? count : 0
        return count < Self.removalsPerBoundsRefresh ? nil : section
    }

    /// Remembers that the section's first and last subkey have to be read again once the current command is done.
    mutating func markForRefresh(_ section: CollectionSection) {
        if !sectionsToRefreshLater.contains(section) { sectionsToRefreshLater.append(section) }
    }

    mutating func takeSectionsToRefresh() -> [CollectionSection] { exchange(&sectionsToRefreshLater, with: []) }

    /// Stores the first and last subkey that were read for a section. `ends` is nil if it has no elements.
    package mutating func setSubkeyBounds(_ ends: (first: [UInt8], last: [UInt8])?, in section: CollectionSection) {
        boundsBySection[section] = ends.map { ElementRange(from: $0.first, to: $0.last + [0]) }
    }

    /// Drops the cached bounds and the removal counts of all collections for which `isKept` returns false.
    package mutating func keepOnlyCollections(where isKept: (UInt64) -> Bool) {
        sectionsToRefreshLater = []
        removalsSinceRefresh = removalsSinceRefresh.filter { isKept($0.key.collectionID) }
        boundsBySection = boundsBySection.filter { isKept($0.key.collectionID) }
    }
}
