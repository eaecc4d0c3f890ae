import DecreeCheckers
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// Checks a backup against the whole history of the logs, which `decree backup` does not have. It is independent of `BackupCut`.
struct BackupCheck {
    struct Copy {
        let name: String
        /// The file has the shard's log up to `cut`, followed by the entries in `added`.
        let cut: Slot
        let added: [SlottedEntry]

        var slot: Slot { added.last?.slot ?? cut }
    }

    /// The result of replaying one file's entries from slot 1.
    private struct History {
        var table = ReferenceTable()
        var prepared: [TransactionID: OpenTransaction] = [:]
        var committed: Set<TransactionID> = []
    }

    private let simulation: Simulation
    private let copies: [Copy]
    /// By group ordinal: the last slot that any replica had applied when the backup began.
    private let chosenBefore: [Slot]

    init(_ simulation: Simulation, _ copies: [Copy], chosenBefore: [Slot]) {
        self.simulation = simulation
        self.copies = copies
        self.chosenBefore = chosenBefore
    }

    /// Whether every log is known up to its cut. A backup may get an entry before any table has applied it.
    var hasLogs: Bool { copies.allSatisfy { simulation.chosen[ordinal($0.name)].lastSlot >= $0.cut } }

    func problem(_ environment: StorageEnvironment, path: (_ shard: String) -> String) throws -> String? {
        var histories: [String: History] = [:]
        for copy in copies {
            let name = copy.name
            let history = try history(of: copy.name, through: copy.cut, copy.added)
            let contents = try TableContents(path: path(name), vfs: environment.vfs ?? "")
            guard contents.appliedUpTo == copy.slot else { return "backups: \(name) is at slot \(contents.appliedUpTo), not \(copy.slot)" }
            if let problem = contents.problems(history.table).first { return "backups: \(name): \(problem)" }
            // The only shard of a cluster is copied as it is.
            guard copies.count > 1 else { return nil }
            let parts = try BackupTable(path: path(name), environment: environment).openTransactions()
            guard parts.isEmpty, history.table.machine.deferred.isIdle else { return "backups: \(name) has locks or unfinished commands" }
            guard copy.cut >= chosenBefore[ordinal(name)] else {
                return "backups: \(name) ends at slot \(copy.cut), and \(chosenBefore[ordinal(name)]) were applied before the backup"
            }
            histories[name] = history
        }
        // A participant may have been merged and removed since. Its keys moved away only after all of its decisions.
        let participants = Set<String>(histories.values.flatMap { $0.prepared.values.flatMap { $0.participants.map(\.shard) } })
        for name in participants.subtracting(histories.keys) {
            histories[name] = try history(of: name, through: simulation.chosen[ordinal(name)].lastSlot, [])
        }
        if copies.contains(where: { !$0.added.isEmpty }) { simulation.count("backup with decisions") }
        return copies.lazy.compactMap { problem(in: $0.name, histories) }.first
    }

    /// Checks that each key comes from exactly one file, and that this file lacks no write that an earlier owner of the key has.
    func problem(ofKeys ranges: [String: [KeyBounds]], of cluster: ClusterDescription) throws -> String? {
        var transfers: [String: KeyTransfers] = [:]
        for copy in copies { transfers[copy.name] = try history(of: copy.name, through: copy.cut, []).table.machine.transfers }
        for stretch in cluster.history.stretches {
            let key = stretch.keys.lower
            let way: [(name: String, transfers: KeyTransfers)] = stretch.holders.compactMap { cluster.history[$0]?.name }.compactMap {
                name in
                transfers[name].flatMap { $0.initialTransfer == nil ? nil : (name, $0) }
            }
            // No keys move below the feature level that has key ranges.
            guard way.first?.transfers.hasReceived(KeyBounds(stretch.keys)) == true else { continue }
            let holders = way.map(\.name).filter { ranges[$0]?.contains { $0.contains(key) } ?? false }
            let last = way.last { $0.transfers.hasReceived(KeyBounds(stretch.keys)) }?.name
            guard holders != [last] else { continue }
            return "backups: the keys '\(stretch.keys.text)' come from \(holders), and have got as far as \(last ?? "")"
        }
        return nil
    }

    private func problem(in shard: String, _ histories: [String: History]) -> String? {
        for (id, part) in histories[shard]?.prepared.sorted(by: { $0.key < $1.key }) ?? [] {
            let all = part.participants.map(\.shard)
            let committed = all.filter { histories[$0]?.committed.contains(id) ?? false }
            guard committed.count < all.count else { continue }
            if !committed.isEmpty { return "backups: transaction \(id) of \(all) is only in \(committed)" }
            // If all participants had prepared it before the backup, its client may already have been answered.
            let wasPrepared: Bool = all.allSatisfy { name in
                histories[name]?.prepared[id].map { Slot($0.slot) <= chosenBefore[ordinal(name)] } ?? false
            }
            if wasPrepared { return "backups: transaction \(id) is missing, and \(all) had prepared it before the backup" }
        }
        return nil
    }

    private func history(of shard: String, through cut: Slot, _ added: [SlottedEntry]) throws -> History {
        let log = simulation.chosen[ordinal(shard)]
        var table = ReferenceTable()
        var history = History()
        for (index, entry) in (log.entries.prefix(Int(cut.rawValue)) + added.map(\.entry)).enumerated() {
            if let entry, case .command(let bytes) = entry.content {
                try table.apply(try SessionCommand(bytes: bytes), slot: UInt64(index + 1), stamp: entry.stamp.rawValue) { turn, _ in
                    guard case .part(let id, let part?) = turn else { return }
                    if part.isUndecided { history.prepared[id] = part }
                    if part.state == .committed { history.committed.insert(id) }
                }
            }
            if index + 1 == log.origin.rawValue { table.forgetSessions() }
        }
        history.table = table
        return history
    }

    private func ordinal(_ shard: String) -> Int { simulation.ordinal(of: ShardID(name: shard)) }
}
