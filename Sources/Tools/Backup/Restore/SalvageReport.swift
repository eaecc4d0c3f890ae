import DecreeRows
import DecreeSQLite
import DecreeSharding
import DecreeStorage

/// What a salvage lost in each shard, and the report for the operator.
struct SalvageReport {
    var losses: [String: TableLosses] = [:]

    /// The shards in which the salvage may have lost data.
    var incompleteShards: [String] { losses.filter { !$0.value.isEmpty }.keys.sorted() }

    /// The report's lines. `tables` are the paths of the finished tables, by shard name.
    func lines(for tables: [String: String]) throws(StorageError) -> [String] {
        var all: [String] = []
        for (name, own) in losses.sorted(by: { $0.key < $1.key }) {
            var lines = own.warnings
            lines += Self.lines(own.keysSkippedAsDeleted, "had been deleted, by the index of keys: its row is left out")
            lines += Self.lines(own.possiblyStaleKeys, "comes from a damaged page, and MAY BE OUTDATED or deleted")
            lines += Self.lines(own.lostKeys, "IS LOST")
            if own.mayHaveOutdatedValues {
                lines.append("VALUES MAY BE OUTDATED, and deleted keys may be back: no hash confirms that these rows are the latest")
            }
            var keptCount: UInt64 = 0
            if let path = tables[name] {
                keptCount = try BackupTable(path: path, environment: .onRealFileSystem()).appliedPosition().keyCount
            }
            let isExact = own.isLostKeyCountExact && tables[name] != nil
            lines.append("kept \(keptCount) \(keptCount == 1 ? "key" : "keys"), lost \(own.lostKeys.count)\(isExact ? "" : " or more")")
            all += lines.map { "\(name): \($0)" }
        }
        return all
    }

    private static func lines(_ keys: TableLosses.KeyTally, _ fate: String) -> [String] {
        let named = keys.exampleNames.map { key in
            let number = Database(of: key).number
            return "the key \(KeyText.quoted(Database.name(of: key)))\(number == 0 ? "" : " of database \(number)") \(fate)"
        }
        return named + (keys.count > named.count ? ["each of \(keys.count - named.count) keys that are not named here \(fate)"] : [])
    }
}
