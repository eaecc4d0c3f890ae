import DecreeSQLite

/// What a salvage could not save of one table.
package struct TableLosses: Equatable, Sendable {
    /// A count of keys, with the names of up to `exampleNamesMax` of them for the report.
    package struct KeyTally: Equatable, Sendable {
        package static let exampleNamesMax = 100

        package internal(set) var count = 0
        /// The keys' names in their stored form, which includes the number of the database.
        package private(set) var exampleNames: [[UInt8]] = []

        mutating func add(_ key: [UInt8]) {
            count += 1
            if exampleNames.count < Self.exampleNamesMax { exampleNames.append(key) }
        }

        mutating func add(selectedBy query: String, _ connection: borrowing Connection) throws(StorageError) {
            let rows = try connection.prepare(query)
            while try rows.step() { add(rows.bytes(0)) }
        }
    }

    package internal(set) var lostKeys = KeyTally()
    /// False if more keys may be lost than `lostKeys` counts.
    package internal(set) var isLostKeyCountExact = true
    /// Keys that were salvaged from malformed or possibly free pages. They are kept, but may have been deleted or changed since.
    package internal(set) var possiblyStaleKeys = KeyTally()
    /// These keys have intact rows, but are left out because the index of keys shows that they were deleted.
    package internal(set) var keysSkippedAsDeleted = KeyTally()
    /// Whether any of the salvaged keys may have an old value instead of its latest one.
    package internal(set) var mayHaveOutdatedValues = false
    /// One message for each loss of something other than keys, such as sessions or function libraries.
    package internal(set) var warnings: [String] = []

    package init() {}

    package var isEmpty: Bool { self == TableLosses() }
}
