import DecreeRows

/// The rows whose checksums are put off until the next batch or table hash. Computing a checksum reads the whole value, which is too slow
/// for a long string that changes in each slot (docs/internals/table.md, "Long strings").
struct UnhashedRows: Sendable {
    struct Row: Sendable {
        let key: Key
        /// The part of the checksum that covers the row's other columns (`RowChecksum.seed`).
        let seed: UInt64
        let string: PagedString

        var checksum: UInt64 { string.checksum(seed: seed) }
    }

    /// A change to this set of rows. `row` is the new version, or nil if the row has left the set because it got its checksum or was
    /// removed.
    typealias Change = (id: UInt64, row: Row?)

    private var byID: [UInt64: Row] = [:]
    /// The ids that were added, replaced or removed since the last `takeChanges`.
    private var changedIDs: Set<UInt64> = []

    var hasChanges: Bool { !changedIDs.isEmpty }

    mutating func put(_ row: Row, id: UInt64) {
        byID[id] = row
        changedIDs.insert(id)
    }

    mutating func remove(id: UInt64) { if !byID.isEmpty, byID.removeValue(forKey: id) != nil { changedIDs.insert(id) } }

    /// Removes and returns all rows, ascending by id.
    @discardableResult mutating func removeAll() -> [Row] {
        changedIDs.formUnion(byID.keys)
        return exchange(&byID, with: [:]).sorted { $0.key < $1.key }.map(\.value)
    }

    /// Returns the changes since the last call, ascending by id.
    mutating func takeChanges() -> [Change] { exchange(&changedIDs, with: []).sorted().map { ($0, byID[$0]) } }
}
