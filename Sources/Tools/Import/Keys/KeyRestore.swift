package import DecreeClient
package import DecreeClusterFile
import DecreeRESP
import DecreeRows
import DecreeSharding
import Foundation

/// `decree restore --keys`: resets some keys of a running cluster to their values in a backup. It is stateless: each run compares again.
package struct KeyRestore {
    private let filter: KeyFilter
    private let restoresOnlyMissing: Bool
    private let target: ImportTarget

    package init(_ filter: KeyFilter, restoresOnlyMissing: Bool, into access: NodeAccess) throws(ExitFailure) {
        self.filter = filter
        self.restoresOnlyMissing = restoresOnlyMissing
        target = try ImportTarget(access, waitSeconds: KeyWriter.waitSeconds)
    }

    /// Computes the changes without making them. Throws if the cluster would refuse a key.
    package func plan(from saved: some SavedKeys) throws -> KeyPlan {
        printNow("compares a backup of cluster \(saved.clusterName) with cluster \(target.cluster.name) at \(target.access.endpoint)")
        if let mistaken = filter.keysMistakenForPatterns {
            try saved.forEachKey(in: mistaken) { key, _ in throw KeyFilter.failure(ofKeyMistakenForPattern: key) }
        }
        let now = try target.time()
        var comparison = KeyComparison(with: target, restoresOnlyMissing: restoresOnlyMissing)
        var expiredKeyCount = 0
        try saved.forEachKey(in: filter) { key, rows in
            if try !comparison.add(SavedValue(key, in: rows, now: now)) { expiredKeyCount += 1 }
        }
        var plan = KeyPlan(actions: try comparison.finish(), expiredKeyCount: expiredKeyCount)
        if !restoresOnlyMissing { try addKeysNewer(than: saved, &plan) }
        return plan
    }

    package func execute(_ plan: KeyPlan, from saved: some SavedKeys) throws {
        let now = try target.time()
        var writer = KeyWriter(target, replaces: !restoresOnlyMissing)
        var progress = ThrottledProgressLine()
        var count = 0
        try saved.forEachKey(in: filter) { key, rows in
            guard plan.actions[key] == .create || plan.actions[key] == .overwrite else { return }
            if let value = try SavedValue(key, in: rows, now: now) { try writer.write(value) } else { try writer.delete(key) }
            count += 1
            progress.print("has put back \(counted(count, "key"))")
        }
        let later = plan.keys(to: .delete)
        for key in later { try writer.delete(key) }
        try writer.flush()
        printNow("has put back \(counted(count, "key")), and deleted \(later.count)")
    }

    private func addKeysNewer(than saved: some SavedKeys, _ plan: inout KeyPlan) throws {
        func add(_ names: [Bytes], in database: Database) {
            for key in names.map(database.stored) where filter.matches(key) && plan.actions[key] == nil {
                plan.actions[key] = saved.covers(key) ? .delete : .keep
                if !saved.covers(key) { plan.keptUncoveredKeyCount += 1 }
            }
        }
        for database in filter.database.map({ [$0] }) ?? Database.all {
            // Look up literal names directly, since a scan needs all shards and reads all their keys.
            if let names = filter.literalNames {
                let replies = try target.ask(names.map { [Bytes(word: "EXISTS"), $0] }, in: database)
                add(zip(names, replies).filter { $1 == .integer(1) }.map(\.0), in: database)
            } else {
                try target.forEachPageOfKeys(in: database, pattern: filter.onlyPattern) {
                    add($0, in: database)
                }
            }
        }
    }
}
