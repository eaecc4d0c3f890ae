import DecreeRows

/// The rows whose checksums are put off until the next batch or table hash. Computing a checksum reads the whole value, which is too slow
/// for a long string that changes in each slot (docs/internals/table.md, "Long strings").
struct PendingChecksumRows: Sendable {
    struct Row: Sendable {
        let key: Key
        /// The part of the checksum that covers the row's other columns (`RowChecksum.checksumWithoutValue`).
        let checksumSeed: UInt64
        let string: PagedString

        var checksum: UInt64 { string.checksum(seed: checksumSeed) }
    }

    /// A change to this set of rows. `row` is the new version, or nil if the row has left the set because it got its checksum or was
    /// removed.
    typealias Change = (id: UInt64, row: Row?)

    private var rowsByID: [UInt64: Row] = [:]
    /// The ids that were added, replaced or removed since the last `takeChanges`.
    private var changedRowIDs: Set<UInt64> = []

    var hasChanges: Bool { !changedRowIDs.isEmpty }

    mutating func put(_ row: Row, id: UInt64) {
        rowsByID[id] = row
        changedRowIDs.insert(id)
    }

    mutating func remove(id: UInt64) { if !rowsByID.isEmpty, rowsByID.removeValue(forKey: id) != nil { changedRowIDs.insert(id) } }

    /// Removes and returns all rows, ascending by id.
    @discardableResult mutating func removeAll() -> [Row] {
        changedRowIDs.formUnion(rowsByID.keys)
        return exchange(&rowsByID, with: [:]).sorted { $0.key < $1.key }.map(\.value)
    }

    /// Returns the changes since the last call, ascending by id.
    mutating func takeChanges() -> [Change] { exchange(&changedRowIDs, with: []).sorted().map { ($0, rowsByID[$0]) } }
}
