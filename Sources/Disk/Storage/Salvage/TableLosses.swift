import DecreeSQLite

/// What a salvage could not save of one table.
package struct TableLosses: Equatable, Sendable {
    /// A number of keys, and the first of those whose names are known.
    package struct Keys: Equatable, Sendable {
        package static let namesMax = 100

        package internal(set) var count = 0
        /// As they are stored, with their databases.
        package private(set) var names: [[UInt8]] = []

        mutating func add(_ key: [UInt8]) {
            count += 1
            if names.count < Self.namesMax { names.append(key) }
        }

        mutating func add(selectedBy query: String, _ connection: borrowing Connection) throws(StorageError) {
            let rows = try connection.prepare(query)
            while try rows.step() { add(rows.bytes(0)) }
        }
    }

    package internal(set) var lost = Keys()
    /// False if more keys may be lost than `lost` counts.
    package internal(set) var isCountExact = true
    /// These keys are kept, but their rows may have been overwritten or deleted.
    package internal(set) var doubtful = Keys()
    /// These keys have sound rows, and are left out since the index of keys shows that they were deleted.
    package internal(set) var deleted = Keys()
    /// Whether any key may have an earlier value.
    package internal(set) var mayBeOutdated = false
    /// One line for each loss that is not of keys.
    package internal(set) var warnings: [String] = []

    package init() {}

    package var isEmpty: Bool { self == TableLosses() }
}
