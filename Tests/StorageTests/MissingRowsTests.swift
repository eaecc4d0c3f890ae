import DecreeReplica
import DecreeSQLite
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

@Suite("Rows that a split does not find") struct MissingRowsTests {
    private static let key = MissingRows.scannedKeysNotFound([Array("balance".utf8)], after: 0, count: 10)
    private static let elements = MissingRows.collectionElements(of: Array("list".utf8))
    private let table: DrivenTable

    private var failure: String { get throws { try #require(table.recorder.seen.failures.first).description } }

    init() throws {
        table = try DrivenTable()
        table.write("SET balance 1000 PX 10")
        table.write("RPUSH list " + (1...100).map(String.init).joined(separator: " "))
    }

    @Test(arguments: [key, elements]) func expiryAndLaterWritesAreNotMistakenForDamage(missing: MissingRows) throws {
        try table.restart()
        table.time += 1000
        table.write("LPOP list")
        table.replica.table.checkForDamage(missing)
        #expect(table.recorder.seen.failures == [])
    }

    @Test func keyMissingFromIndexIsReportedAsDamage() throws {
        try table.restart { path in
            var bytes = try Data(contentsOf: URL(fileURLWithPath: path))
            // The first byte of a leaf of an index is 10.
            for place in bytes.ranges(of: Data("balance".utf8)) where bytes[place.lowerBound / 4096 * 4096] == 10 {
                bytes[place.lowerBound] ^= 1
            }
            try bytes.write(to: URL(fileURLWithPath: path))
            try blessPages(of: path)
        }
        table.replica.table.checkForDamage(Self.key)
        #expect(try failure.contains("is damaged: the index of keys lacks"))
    }

    @Test func missingCollectionElementIsReportedAsDamage() throws {
        try table.restart { path in
            _ = try shell(path, "DELETE FROM element_rows WHERE place = (SELECT max(place) FROM elements)")
            try blessPages(of: path)
        }
        table.replica.table.checkForDamage(Self.elements)
        #expect(try failure.contains("is damaged: the elements of collection"))
    }
}
