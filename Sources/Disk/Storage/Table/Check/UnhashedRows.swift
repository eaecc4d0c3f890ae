import DecreeRows

/// The rows whose checksums are put off. A checksum reads the whole value, and a long string may change in each slot
/// (docs/internals/table.md, "Long strings").
struct UnhashedRows: Sendable {
    struct Row: Sendable {
        let key: Key
        /// `RowChecksum.seed`.
        let seed: UInt64
        let string: PagedString

        var checksum: UInt64 { string.checksum(seed: seed) }
    }

    /// Without a row, that id has its checksum now, or is gone.
    typealias Change = (id: UInt64, row: Row?)

    private var byID: [UInt64: Row] = [:]
    /// Since the last `takeChanges`.
    private var changedIDs: Set<UInt64> = []

    var hasChanges: Bool { !changedIDs.isEmpty }

    mutating func put(_ row: Row, id: UInt64) {
        byID[id] = row
        changedIDs.insert(id)
    }

    mutating func remove(id: UInt64) { if !byID.isEmpty, byID.removeValue(forKey: id) != nil { changedIDs.insert(id) } }

    /// Returns the rows, ascending by id.
    @discardableResult mutating func removeAll() -> [Row] {
        changedIDs.formUnion(byID.keys)
        return exchange(&byID, with: [:]).sorted { $0.key < $1.key }.map(\.value)
    }

    /// Ascending by id.
    mutating func takeChanges() -> [Change] { exchange(&changedIDs, with: []).sorted().map { ($0, byID[$0]) } }
}
