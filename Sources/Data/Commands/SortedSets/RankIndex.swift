import DecreeHashing
import DecreeRows

/// Orders the members of a sorted set by score, and finds their ranks.
///
/// A member's *entry* is its score and name, encoded to sort as Redis sorts members. About every 64th member, chosen by its hash, is also a
/// *boundary* of level 1, every 64th of those is one of level 2, and so on. A boundary's element counts the members from it to the next
/// boundary of its level; another element counts those before the first. So a rank is the sum of a few counts, and a change updates one
/// count per level. This is a skip list (Pugh, 1990) whose tower heights come from hashes, so every replica builds the same one.
enum RankIndex {
    private static let entryTag: UInt8 = 2
    private static let boundaryTag: UInt8 = 3
    private static let bitsPerLevel = 6
    private static let levelMax = 8
    static let workPerChange: Int = 3 * Work.lookUp + 4 * Work.write

    static func entry(_ score: Score, _ member: Bytes) -> Bytes { Bytes(ordered: score.sortKey, member) }
    private static func subkey(_ score: Score, _ member: Bytes) -> Bytes { Bytes(tag: entryTag, ordered: score.sortKey, member) }
    static func member(_ entry: Bytes) -> Bytes { Bytes(entry.dropFirst(8)) }
    static func member(at subkey: Bytes) -> Bytes { subkey.withUnsafeBytes { Bytes(member(inPlace: $0)) } }
    static func member(inPlace subkey: UnsafeRawBufferPointer) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: subkey.dropFirst(9))
    }
    static func score(at subkey: Bytes) -> Score { subkey.withUnsafeBytes(score(inPlace:)) }
    static func score(inPlace subkey: UnsafeRawBufferPointer) -> Score {
        Score(sortKey: subkey.count < 9 ? 0 : UInt64(bigEndian: subkey.loadUnaligned(fromByteOffset: 1, as: UInt64.self)))
    }
    static func score(_ entry: Bytes) -> Score { Score(sortKey: entry.bigEndianNumber()) }

    /// Returns the subkey range of the entries from `lower` to `upper`.
    static func subkeys(from lower: Bytes, to upper: Bytes?, isReversed: Bool = false) -> ElementRange {
        ElementRange(from: [entryTag] + lower, to: upper.map { [entryTag] + $0 } ?? [entryTag + 1], isReversed: isReversed)
    }

    static func entry(at subkey: Bytes) -> Bytes { Bytes(subkey.dropFirst()) }

    private static func level(of member: Bytes) -> Int { min(Checksum.of(member).trailingZeroBitCount / bitsPerLevel, levelMax) }

    private static func height(_ collection: Collection) -> Int { collection.details.first.map { Int(clamping: $0) } ?? 0 }

    private static func boundarySubkey(_ level: Int, _ entry: Bytes) -> Bytes { Bytes(tag: boundaryTag, UInt8(level), entry) }

    private static func boundaryRange(_ level: Int, from lower: Bytes, to upper: Bytes?, isReversed: Bool = false) -> ElementRange {
        let end = upper.map { boundarySubkey(level, $0) } ?? [boundaryTag, UInt8(level) + 1]
        return ElementRange(from: boundarySubkey(level, lower), to: end, isReversed: isReversed)
    }

    // MARK: Changes

    struct Change {
        let score: Score
        let member: Bytes
        let isInsertion: Bool

        /// What the change adds to a member count: 1, or -1 modulo 2^64.
        fileprivate var countDelta: UInt64 { isInsertion ? 1 : .max }
        fileprivate var entry: Bytes { RankIndex.entry(score, member) }

        fileprivate func follows(boundary subkey: Bytes) -> Bool {
            let order = subkey.bigEndianNumber(at: 2)
            return order == score.sortKey ? RankIndex.entry(atBoundary: subkey).precedes(entry) : order < score.sortKey
        }
    }

    /// Inserts or removes an entry; the caller then updates the header's count. Unless `rows` counts work, the boundaries are updated
    /// later, by `applyDeferredChanges`.
    static func change(_ change: Change, in open: inout OpenCollection, _ rows: inout some Rows) throws {
        guard !rows.isWorkCounted else { return try applyImmediately(change, to: &open, &rows) }
        if level(of: change.member) == 0 {
            try changeEntry(change, in: &open, &rows)
            // Without boundaries there is no count to correct.
            if height(open.header) == 0 { return }
        }
        open.deferredRankChanges.append(change)
    }

    /// Applies the deferred changes in one batch. The result is the same as applying them one by one, since the index depends only on the
    /// members, and on the highest level that the set ever had.
    static func applyDeferredChanges(_ open: inout OpenCollection, _ rows: inout some Rows) throws {
        let changes = exchange(&open.deferredRankChanges, with: [])
        // Sorting pairs of numbers is much faster than sorting the changes with their names.
        var order: [(score: UInt64, index: Int)] = changes.indices.map { (changes[$0].score.sortKey, $0) }
        // Apply the changes in ascending order. A new boundary counts the entries since the previous boundary, so each entry is then
        // counted only once. Changes to the same entry keep their order.
        order.sort { one, other in
            if one.score != other.score { return one.score < other.score }
            let member = changes[one.index].member
            return member == changes[other.index].member ? one.index < other.index : member.precedes(changes[other.index].member)
        }
        var plain: [Change] = []
        var ofBoundaries: [Change] = []
        for (_, index) in order {
            if level(of: changes[index].member) == 0 { plain.append(changes[index]) } else { ofBoundaries.append(changes[index]) }
        }
        try updateBoundaryCounts(plain, in: &open, &rows)
        for change in ofBoundaries { open.header.count &-= change.countDelta }
        for change in ofBoundaries {
            try applyImmediately(change, to: &open, &rows)
            open.header.count &+= change.countDelta
        }
    }

    /// Updates the boundaries' counts, reading and writing each boundary once. `changes` must be ascending, and none may be a boundary.
    private static func updateBoundaryCounts(_ changes: [Change], in open: inout OpenCollection, _ rows: inout some Rows) throws {
        guard !changes.isEmpty else { return }
        let first = try firstEntry(of: open.header, rows)
        for level in stride(from: 1, through: height(open.header), by: 1) {
            var end = changes.count
            while end > 0, let before = try boundaryBefore(changes[end - 1].entry, level, first, open.header, rows) {
                var countDelta: UInt64 = 0
                repeat {
                    end -= 1
                    countDelta &+= changes[end].countDelta
                } while end > 0 && changes[end - 1].follows(boundary: before.subkey)
                guard countDelta != 0 else { continue }
                let count = before.value.bigEndianNumber() &+ countDelta
                try open.put(Bytes(ordered: count), at: before.subkey, insteadOf: before.value, in: &rows)
            }
        }
    }

    private static func changeEntry(_ change: Change, in open: inout OpenCollection, _ rows: inout some Rows) throws {
        if change.isInsertion { return try addEntry(change.score, change.member, to: &open, &rows) }
        try open.remove(Element(subkey: subkey(change.score, change.member), value: change.score.text), from: &rows)
    }

    /// Applies one change immediately. A `WorkLimit` counts the reads and writes here, so they must stay the same in every release.
    private static func applyImmediately(_ change: Change, to open: inout OpenCollection, _ rows: inout some Rows) throws {
        if change.isInsertion {
            try insert(change.score, change.member, into: &open, &rows)
        } else {
            try remove(change.score, change.member, from: &open, &rows)
        }
        try changeEntry(change, in: &open, &rows)
    }

    private static func insert(_ score: Score, _ member: Bytes, into open: inout OpenCollection, _ rows: inout some Rows) throws {
        let entry = entry(score, member)
        let level = level(of: member)
        let height = height(open.header)
        let first = try firstEntry(of: open.header, from: open.entryLowerBound, rows)
        open.entryLowerBound = entry.precedes(first) ? entry : first
        // The member's rank is needed only if the member adds a level to the index.
        let isRanked = level > (rows.isWorkCounted ? 0 : height)
        let rank = isRanked ? try countEntries(from: [], to: entry, below: height + 1, first, in: open.header, rows) : 0
        for boundaryLevel in stride(from: 1, through: max(level, height), by: 1) {
            if boundaryLevel > height {
                // This level is new, so it has no counts yet.
                try open.put(Bytes(ordered: rank), at: boundarySubkey(boundaryLevel, []), insteadOf: nil, in: &rows)
                let rest = open.header.count - rank + 1
                try open.put(Bytes(ordered: rest), at: boundarySubkey(boundaryLevel, entry), insteadOf: nil, in: &rows)
                continue
            }
            guard let before = try boundaryBefore(entry, boundaryLevel, first, open.header, rows) else { continue }
            let count = before.value.bigEndianNumber()
            if boundaryLevel <= level {
                let start = Bytes(before.subkey.dropFirst(2))
                let own = try self.countEntries(from: start, to: entry, below: boundaryLevel, first, in: open.header, rows)
                try open.put(Bytes(ordered: own), at: before.subkey, insteadOf: before.value, in: &rows)
                try open.put(Bytes(ordered: count &- own &+ 1), at: boundarySubkey(boundaryLevel, entry), insteadOf: nil, in: &rows)
            } else {
                try open.put(Bytes(ordered: count &+ 1), at: before.subkey, insteadOf: before.value, in: &rows)
            }
        }
        if level > height { open.header.details = [UInt64(level)] }
    }

    /// Adds a member's entry without updating any boundary.
    static func addEntry(_ score: Score, _ member: Bytes, to open: inout OpenCollection, _ rows: inout some Rows) throws {
        try open.put(score.text, at: subkey(score, member), insteadOf: nil, in: &rows)
    }

    /// Builds the boundaries by visiting the entries in order. Returns false if more steps are needed. For each level, `progress.strings`
    /// holds the latest boundary, and `progress.numbers` the number of members from it on.
    static func addBoundaries(to open: inout OpenCollection, _ progress: inout WriteProgress, _ rows: inout some Rows) throws -> Bool {
        let (page, isLast) = try progress.page(of: subkeys(from: [], to: nil), open.header, in: rows, work: 1)
        var starts = progress.strings.isEmpty ? Array(repeating: [], count: levelMax) : progress.strings
        var counts = progress.numbers.isEmpty ? Array(repeating: 0, count: levelMax) : progress.numbers
        func close(_ index: Int) throws {
            try open.put(Bytes(ordered: counts[index]), at: boundarySubkey(index + 1, starts[index]), insteadOf: nil, in: &rows)
        }
        for entry in page.lazy.map({ entry(at: $0.subkey) }) {
            for index in 0..<level(of: member(entry)) {
                try close(index)
                starts[index] = entry
                counts[index] = 0
            }
            for index in counts.indices { counts[index] += 1 }
        }
        progress.strings = starts
        progress.numbers = counts
        guard isLast else { return false }
        let height = starts.count { !$0.isEmpty }
        for index in 0..<height { try close(index) }
        if height > 0 { open.header.details = [UInt64(height)] }
        return true
    }

    private static func remove(_ score: Score, _ member: Bytes, from open: inout OpenCollection, _ rows: inout some Rows) throws {
        let entry = entry(score, member)
        let level = level(of: member)
        let first = try firstEntry(of: open.header, from: open.entryLowerBound, rows)
        open.entryLowerBound = first
        for boundaryLevel in stride(from: 1, through: height(open.header), by: 1) {
            guard let before = try boundaryBefore(entry, boundaryLevel, first, open.header, rows) else { continue }
            var count = before.value.bigEndianNumber() &- 1
            if boundaryLevel <= level, let own = try rows.element(boundarySubkey(boundaryLevel, entry), of: open.header) {
                count = count &+ own.bigEndianNumber()
                try open.remove(Element(subkey: boundarySubkey(boundaryLevel, entry), value: own), from: &rows)
            }
            try open.put(Bytes(ordered: count), at: before.subkey, insteadOf: before.value, in: &rows)
        }
    }

    /// Removes adjacent members in one batch, with the same result as removing them one by one. `entries` must be ascending.
    static func remove(_ entries: [ElementRemoval], from open: inout OpenCollection, _ rows: inout some Rows) throws {
        guard let lowest = entries.first.map({ entry(at: $0.subkey) }), let highest = entries.last.map({ entry(at: $0.subkey) }) else {
            return
        }
        let first = try firstEntry(of: open.header, rows)
        for level in stride(from: 1, through: height(open.header), by: 1) {
            guard let before = try boundaryBefore(lowest, level, first, open.header, rows) else { continue }
            var count = before.value.bigEndianNumber() &- UInt64(entries.count)
            for boundary in try rows.allElements(in: boundaryRange(level, from: lowest, to: highest + [0]), of: open.header) {
                count &+= boundary.value.bigEndianNumber()
                try open.remove(boundary, from: &rows)
            }
            try open.put(Bytes(ordered: count), at: before.subkey, insteadOf: before.value, in: &rows)
        }
        for entry in entries { try open.remove(entry, from: &rows) }
    }

    /// Returns the lowest entry, or an empty array if the set has no boundaries. Boundary searches start at this entry, to skip the deleted
    /// rows that pile up before it when the set is used as a queue. The only boundary elements before it are the heads of the levels.
    private static func firstEntry(of collection: Collection, from lowest: Bytes = [], _ rows: some ReadableRows) throws -> Bytes {
        guard height(collection) > 0 else { return [] }
        return try rows.firstRankIndexElement(in: subkeys(from: lowest, to: nil), of: collection.id).map { entry(at: $0.subkey) } ?? []
    }

    private static func boundaryBefore(
        _ entry: Bytes, _ level: Int, _ first: Bytes, _ collection: Collection, _ rows: some ReadableRows
    ) throws -> Element? {
        let others = boundaryRange(level, from: first, to: entry, isReversed: true)
        return try rows.firstRankIndexElement(in: others, of: collection.id)
            ?? rows.elementWithSubkey(boundarySubkey(level, []), of: collection)
    }

    // MARK: Look-ups

    /// The number of members before this entry, which need not exist.
    static func rank(of entry: Bytes, in collection: Collection, _ rows: some ReadableRows) throws -> UInt64 {
        try countEntries(from: [], to: entry, below: height(collection) + 1, firstEntry(of: collection, rows), in: collection, rows)
    }

    /// Calls `body` for each boundary element of `level`, until it returns false. An element's value counts the members up to the next
    /// boundary. `start` is a boundary, or empty for the beginning.
    private static func forEachBoundary(
        _ level: Int, from start: Bytes, to end: Bytes?, _ first: Bytes, in collection: Collection, _ rows: some ReadableRows,
        _ body: (Element) throws -> Bool
    ) throws {
        if start.isEmpty {
            guard let beginning = try rows.elementWithSubkey(boundarySubkey(level, []), of: collection), try body(beginning) else { return }
        }
        try rows.forEachElement(in: boundaryRange(level, from: start.isEmpty ? first : start, to: end), of: collection, body)
    }

    /// Counts the entries from `start` up to `end`. `start` must be a boundary of every level below `level`, or empty for the beginning.
    private static func countEntries(
        from start: Bytes, to end: Bytes, below level: Int, _ first: Bytes, in collection: Collection, _ rows: some ReadableRows
    ) throws -> UInt64 {
        var start = start
        var count = UInt64(0)
        for level in stride(from: level - 1, to: 0, by: -1) {
            var last: Element?
            try forEachBoundary(level, from: start, to: end, first, in: collection, rows) { boundary in
                count += last?.value.bigEndianNumber() ?? 0
                last = boundary
                return true
            }
            if let last { start = entry(atBoundary: last.subkey) }
        }
        try rows.forEachElement(in: subkeys(from: start, to: end), of: collection) { _ in
            count += 1
            return true
        }
        return count
    }

    private static func entry(atBoundary subkey: Bytes) -> Bytes { Bytes(subkey.dropFirst(2)) }

    /// Returns the entry of the member with this rank, or nil if the rank is out of range.
    static func entry(at rank: UInt64, in collection: Collection, _ rows: some ReadableRows) throws -> Bytes? {
        guard rank < collection.count else { return nil }
        var start = Bytes()
        var rest = rank
        let first = try firstEntry(of: collection, rows)
        for level in stride(from: height(collection), to: 0, by: -1) {
            var last: Element?
            try forEachBoundary(level, from: start, to: nil, first, in: collection, rows) { boundary in
                last = boundary
                let count = boundary.value.bigEndianNumber()
                guard rest >= count else { return false }
                rest -= count
                return true
            }
            if let last { start = entry(atBoundary: last.subkey) }
        }
        let found = try rows.element(atIndex: rest, in: subkeys(from: start, to: nil), of: collection, expected: Int(clamping: rest) + 1)
        return found.map { entry(at: $0.subkey) }
    }
}
