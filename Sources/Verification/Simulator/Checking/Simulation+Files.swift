import DecreeCheckers
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// Checks the replicas' files against the log as replicas applied it.
extension Simulation {
    private static var tableCheckInterval: TimeSpan { .milliseconds(700) }

    func directory(ofShard ordinal: Int) -> String { "/node/" + cluster.shards[ordinal].name }

    func ledgerPath(ofShard ordinal: Int) -> String { directory(ofShard: ordinal) + "/ledger.sqlite" }

    func tablePath(ofShard ordinal: Int, generation: UInt64) -> String {
        let number = String(generation)
        return directory(ofShard: ordinal) + "/table-" + String(repeating: "0", count: max(0, 6 - number.count)) + number + ".sqlite"
    }

    /// Checks what a new process finds: everything that its acceptor made durable, and the table that results from the log up to its slot.
    func checkRecovered(_ state: LedgerState, appliedUpTo: Slot, of shard: ShardProcess) -> [String] {
        let process = shard.process
        let ordinal = shard.ordinal
        let isDamaged = shard.node.damage?.isOfLedger ?? false
        do {
            let ledger = try LedgerContents(path: shard.ledgerPath, vfs: process.vfs.name)
            shard.tableGeneration = ledger.points.tableGeneration
            let lost = process.node.acceptors[ordinal].recovered(
                state, appliedUpTo: appliedUpTo, ledger, isDamaged: isDamaged, process: process.number, &votes[ordinal])
            if let lost { return [lost] }
            let problems = ledger.problems(&chosen[ordinal], of: process.node.id, mayHaveGaps: isDamaged)
            return try problems + (shard.node.damage?.hasBadPages == true ? [] : fileProblems(of: shard))
        } catch  where process.node.damage != nil {
            return []
        } catch {
            return ["tables: the files can't be read, or the log not be replayed: \(error)"]
        }
    }

    /// Checks every table at intervals, as of its last commit.
    func watchTables() {
        after(Self.tableCheckInterval) { [unowned self] in
            // This check reads without verifying page checksums, so it skips tables with bad pages. Those must be correct again at the end.
            for process in nodes.compactMap(\.process) where !process.node.disk.isHalted && process.node.damage?.hasBadPages != true {
                process.replicas.forEach(checkFiles)
            }
            watchTables()
        }
    }

    private func checkFiles(of shard: ShardProcess) {
        if shard.isInstalling { return }
        do {
            try peek(at: shard.node) { try fileProblems(of: shard) }.forEach(shard.check)
        } catch {
            // Any read of damaged files may fail, including the reads of this check.
            guard !shard.node.disk.isHalted, shard.node.damage == nil else { return }
            shard.check("tables: the table can't be read, or the log not be replayed: \(error)")
        }
    }

    private func fileProblems(of shard: ShardProcess) throws -> [String] {
        let node = shard.node
        let path = shard.tablePath
        let table = try TableContents(path: path, vfs: shard.process.vfs.name)
        // A witness may skip a slot that a quorum has accepted before any table has applied it.
        let hasSkipped = shard.isWitness && table.appliedUpTo <= votes[shard.ordinal].chosenUpTo
        guard let reference = try hasSkipped ? ReferenceTable() : chosen[shard.ordinal].reference(through: table.appliedUpTo) else {
            return ["tables: it stands at slot \(table.appliedUpTo), and not all up to there was applied"]
        }
        let content = table.content
        tablePeaks[shard.ordinal, default: content].raise(to: content)
        // `watchTables` skips a node with bad pages, so only the other replicas show how much its table has held.
        if node.damage?.hasBadPages == true, !shard.isWitness, let peak = tablePeaks[shard.ordinal] { node.fileCheck(path).hasHeld(peak) }
        let sizes = [
            node.fileCheck(path).problem(content), node.fileCheck(shard.ledgerPath).problem(node.acceptors[shard.ordinal].content),
        ]
        return problems(of: table, shard.isWitness ? ReferenceTable() : reference, shard) + sizes.compactMap { $0 }
    }

    /// A wrong row in a table has to be repaired at some point: either the table is rebuilt, or a later write replaces the row.
    private func problems(of table: TableContents, _ reference: ReferenceTable, _ shard: ShardProcess) -> [String] {
        let problems = table.problems(reference)
        if !problems.isEmpty, let slot = shard.node.damage?.repairedAt[shard.ordinal], table.appliedUpTo < slot {
            shard.node.damage?.wrongRows[shard.ordinal] = chosen[shard.ordinal].entries.count
            shard.node.damage?.repairedAt[shard.ordinal] = nil
        }
        guard shard.node.damage?.wrongRows[shard.ordinal] != nil else { return problems }
        if problems.isEmpty {
            shard.node.damage?.wrongRows[shard.ordinal] = nil
            shard.node.damage?.repairedAt[shard.ordinal] = table.appliedUpTo
            count("wrong table made right")
        }
        return []
    }

    /// Whether the ledgers have dropped the rows that their tables' last commits made unnecessary. That takes a few checks. An unreadable
    /// file counts as tidy here; the other checks report it.
    var areLogsTidy: Bool {
        nodes.filter { !$0.isOut }.flatMap { $0.process?.replicas ?? [] }.allSatisfy { shard in
            peek(at: shard.node) { try? LedgerContents(path: shard.ledgerPath, vfs: shard.process.vfs.name) }?.staleRowsProblem == nil
        }
    }

    func areTablesWritten(ofShard ordinal: Int) -> Bool {
        nodes.filter { !$0.isOut && isMember($0, shard: ordinal) }.compactMap { $0.process?.shards[ordinal] }.allSatisfy { shard in
            if shard.node.damage?.hasBadPages == true, peek(at: shard.node, { try? fileProblems(of: shard) }) != [] { return false }
            return peek(at: shard.node) { try? TableContents(path: shard.tablePath, vfs: shard.process.vfs.name) }?.appliedUpTo
                == chosen[ordinal].lastSlot
        }
    }

    /// At the end, without faults, every replica holds the whole log, and the table that results from it.
    func checkFilesAtEnd(ofShard ordinal: Int) {
        for node in nodes where !node.isOut && isMember(node, shard: ordinal) {
            peek(at: node) { checkFilesAtEnd(ofShard: ordinal, of: node) }
        }
    }

    private func checkFilesAtEnd(ofShard ordinal: Int, of node: SimulatedNode) {
        let end = chosen[ordinal].lastSlot
        guard let shard = node.process?.shards[ordinal], shard.openServer != nil else {
            return fail("liveness: \(node.id) is down, and nothing holds it down")
        }
        do {
            let ledger = try LedgerContents(path: ledgerPath(ofShard: ordinal), vfs: shard.process.vfs.name)
            let table = try TableContents(
                path: tablePath(ofShard: ordinal, generation: ledger.points.tableGeneration), vfs: shard.process.vfs.name)
            if table.appliedUpTo != end { shard.check("tables: it stands at slot \(table.appliedUpTo), and \(end) was applied somewhere") }
            ledger.problems(&chosen[ordinal], of: node.id, mayHaveGaps: node.damage?.isOfLedger ?? false).forEach(shard.check)
            shard.check(ledger.staleRowsProblem)
            checkFiles(of: shard)
            // Replicas compare their hashes every `TableHashCheck.every` slots. The leader sends the result at most once a second, or
            // immediately if a hash differs.
            if let since = node.damage?.wrongRows[ordinal], Int(end.rawValue) - since > 4 * Int(TableHashCheck.every) {
                shard.check("tables: one is wrong since slot \(since), and at slot \(end) no replica has noticed")
            }
        } catch {
            shard.check("tables: the files can't be read: \(error)")
        }
        // A leader keeps what it sent to a node that does not come back, so its queues need not be empty.
        if !nodes.contains(where: \.isOut) { shard.check(loadCheck.remainder(shard.server.queueLengths)) }
    }
}
