package import DecreeClient
package import DecreeClusterFile
import DecreeRDB
import DecreeRESP
import DecreeRows
import DecreeSharding
import Foundation

/// `decree restore --keys`: makes some keys of a running cluster as they are in a backup. It keeps no state, since each run compares anew.
package struct KeyRestore {
    private typealias Summary = (key: Key, digest: ValueDigest, expiresAt: Int64?)

    private static let waitSeconds = 60
    /// Bounds the values that are fetched together.
    private static let comparedPerBatch = (keys: 250, bytes: 4 << 20)

    private let filter: KeyFilter
    private let isOnlyMissing: Bool
    private let target: ImportTarget

    package init(_ filter: KeyFilter, isOnlyMissing: Bool, into access: NodeAccess) throws(ExitFailure) {
        self.filter = filter
        self.isOnlyMissing = isOnlyMissing
        target = try ImportTarget(access, waitSeconds: Self.waitSeconds)
    }

    /// Changes nothing. Throws if the cluster would refuse a key.
    package func plan(from saved: some SavedKeys) throws -> KeyPlan {
        printNow("compares a backup of cluster \(saved.clusterName) with cluster \(target.cluster.name) at \(target.access.endpoint)")
        let now = try target.time()
        let limits = ImportLimits(target, isMerging: true)
        var plan = KeyPlan()
        var progress = PeriodicLine()
        var batch: [Summary] = []
        var byteCount = 0
        try saved.forEachKey(in: filter) { key, rows in
            guard let value = try SavedValue(key, in: rows, now: now), case let digest = try Self.check(value, limits), !digest.isEmpty
            else { return plan.expiredCount += 1 }
            batch.append((key, digest, value.expiresAt))
            byteCount += digest.byteCount
            guard batch.count >= Self.comparedPerBatch.keys || byteCount >= Self.comparedPerBatch.bytes else { return }
            try compare(exchange(&batch, with: []), &plan)
            byteCount = 0
            progress.print("has compared \(counted(plan.actions.count, "key"))")
        }
        try compare(batch, &plan)
        if !isOnlyMissing { try addLaterKeys(than: saved, &plan) }
        return plan
    }

    package func carryOut(_ plan: KeyPlan, from saved: some SavedKeys) throws {
        let now = try target.time()
        var writer = KeyWriter(target, replaces: !isOnlyMissing)
        var progress = PeriodicLine()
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

    private static func check(_ value: SavedValue, _ limits: ImportLimits) throws -> ValueDigest {
        var digest = ValueDigest()
        do {
            try limits.check(stored: value.key)
            try value.forEachChunk {
                try limits.check($0)
                digest.add($0)
            }
        } catch let refusal as RequestError {
            throw ExitFailure.configuration("the cluster can't take \(KeyPlan.text(of: value.key)): \(refusal.text). Nothing has changed")
        }
        return digest
    }

    private func compare(_ batch: [Summary], _ plan: inout KeyPlan) throws {
        for (database, summaries) in Dictionary(grouping: batch, by: { Database(of: $0.key) }) {
            func ask(_ command: String, of all: [Summary]) throws -> [(Summary, Reply)] {
                Array(zip(all, try target.ask(all.map { [Bytes(word: command), Database.name(of: $0.key)] }, in: database)))
            }
            var withSameTTL: [Summary] = []
            for (summary, reply) in try ask("PEXPIRETIME", of: summaries) {
                guard case .integer(let time) = reply else { throw ExitFailure.unavailable("PEXPIRETIME is answered with \(reply)") }
                plan.actions[summary.key] = time == -2 ? .create : isOnlyMissing ? .keep : .overwrite
                if time == summary.expiresAt ?? -1, !isOnlyMissing { withSameTTL.append(summary) }
            }
            // A value that is too large for a dump counts as different.
            for case (let summary, .bulk(let payload)) in try ask("DUMP", of: withSameTTL) {
                var digest = ValueDigest()
                _ = try DumpPayload.read(payload, bytesMax: payload.count) { digest.add($0) }
                if digest == summary.digest { plan.actions[summary.key] = .keep }
            }
        }
    }

    private func addLaterKeys(than saved: some SavedKeys, _ plan: inout KeyPlan) throws {
        func add(_ names: [Bytes], in database: Database) {
            for key in names.map(database.stored) where filter.matches(key) && plan.actions[key] == nil {
                plan.actions[key] = saved.covers(key) ? .delete : .keep
                if !saved.covers(key) { plan.uncoveredCount += 1 }
            }
        }
        for database in filter.database.map({ [$0] }) ?? Database.all {
            // A scan needs all shards, and reads all their keys.
            if filter.isLiteral {
                let replies = try target.ask(filter.patterns.map { [Bytes(word: "EXISTS"), $0] }, in: database)
                add(zip(filter.patterns, replies).filter { $1 == .integer(1) }.map(\.0), in: database)
            } else {
                try target.forEachPageOfKeys(in: database, pattern: filter.patterns.count == 1 ? filter.patterns[0] : nil) {
                    add($0, in: database)
                }
            }
        }
    }
}
