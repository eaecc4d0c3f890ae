import FaultVFS
import KeyValue
import Paxos
import Replica
import Sharding
import Storage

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
    func checkRecovered(_ state: LedgerState, appliedUpTo: Slot, of shard: ShardLife) -> [String] {
        let (life, ordinal) = (shard.life, shard.ordinal)
        do {
            let ledger = try LedgerContents(path: ledgerPath(ofShard: ordinal), vfs: life.vfs.name)
            shard.tableGeneration = ledger.tableGeneration
            let lost = life.node.acceptors[ordinal].recovered(
                state, appliedUpTo: appliedUpTo, ledger, isDamaged: life.node.damage?.isOfLedger ?? false, life: life.number,
                &votes[ordinal])
            if let lost { return [lost] }
            return try ledger.problems(&chosen[ordinal], of: life.node.id, mayHaveGaps: life.node.damage?.isOfLedger ?? false)
                + fileProblems(of: shard)
        } catch  where life.node.damage != nil {
            return []
        } catch {
            return ["tables: the files can't be read, or the log not be replayed: \(error)"]
        }
    }

    /// Checks every table at intervals, as of its last commit.
    func watchTables() {
        after(Self.tableCheckInterval) { [unowned self] in
            for life in nodes.compactMap(\.life) where !life.node.disk.isHalted { life.replicas.forEach(checkFiles) }
            watchTables()
        }
    }

    private func checkFiles(of shard: ShardLife) {
        if shard.isInstalling { return }
        do {
            for problem in try peek(at: shard.life.node, { try fileProblems(of: shard) }) { fail("\(problem) (\(shard.place))") }
        } catch {
            // Any read of damaged files may fail, including the reads of this check.
            guard !shard.life.node.disk.isHalted, shard.life.node.damage == nil else { return }
            fail("tables: the table can't be read, or the log not be replayed: \(error) (\(shard.place))")
        }
    }

    private func fileProblems(of shard: ShardLife) throws -> [String] {
        let node = shard.life.node
        let path = tablePath(ofShard: shard.ordinal, generation: shard.tableGeneration)
        let table = try TableContents(path: path, vfs: shard.life.vfs.name)
        // A witness may skip a slot that a quorum has accepted before any table has applied it.
        let hasSkipped = shard.isWitness && table.appliedUpTo <= votes[shard.ordinal].chosenUpTo
        guard let reference = try hasSkipped ? ReferenceTable() : chosen[shard.ordinal].reference(through: table.appliedUpTo) else {
            return ["tables: it stands at slot \(table.appliedUpTo), and not all up to there was applied"]
        }
        let sizes = [
            node.fileCheck(path).problem(table.content),
            node.fileCheck(ledgerPath(ofShard: shard.ordinal)).problem(node.acceptors[shard.ordinal].content),
        ]
        return problems(of: table, shard.isWitness ? ReferenceTable() : reference, shard) + sizes.compactMap { $0 }
    }

    /// A wrong row in a table has to be repaired at some point: either the table is rebuilt, or a later write replaces the row.
    private func problems(of table: TableContents, _ reference: ReferenceTable, _ shard: ShardLife) -> [String] {
        let problems = table.problems(reference)
        if !problems.isEmpty, let slot = shard.life.node.damage?.repairedAt[shard.ordinal], table.appliedUpTo < slot {
            shard.life.node.damage?.wrongRows[shard.ordinal] = chosen[shard.ordinal].entries.count
            shard.life.node.damage?.repairedAt[shard.ordinal] = nil
        }
        guard shard.life.node.damage?.wrongRows[shard.ordinal] != nil else { return problems }
        if problems.isEmpty {
            shard.life.node.damage?.wrongRows[shard.ordinal] = nil
            shard.life.node.damage?.repairedAt[shard.ordinal] = table.appliedUpTo
            count("wrong table made right")
        }
        return []
    }

    /// Rows that a table's last commit has made unnecessary are gone after a few checks. A file that can't be read counts as tidy here; the
    /// other checks report it.
    var areLogsTidy: Bool {
        nodes.allSatisfy { node in
            node.isOut
                || peek(at: node) {
                    node.life?.replicas.allSatisfy { shard in
                        let ledger = try? LedgerContents(path: ledgerPath(ofShard: shard.ordinal), vfs: shard.life.vfs.name)
                        return ledger?.lyingProblem == nil
                    } ?? true
                }
        }
    }

    /// At the end, without faults, every replica holds the whole log, and the table that results from it.
    func checkFilesAtEnd(ofShard ordinal: Int) {
        for node in nodes where !node.isOut && hasPlace(node, shard: ordinal) {
            peek(at: node) { checkFilesAtEnd(ofShard: ordinal, of: node) }
        }
    }

    private func checkFilesAtEnd(ofShard ordinal: Int, of node: SimulatedNode) {
        let end = Slot(UInt64(chosen[ordinal].entries.count))
        guard let shard = node.life?.shards[ordinal], shard.openServer != nil else {
            return fail("liveness: \(node.id) is down, and nothing holds it down")
        }
        do {
            let ledger = try LedgerContents(path: ledgerPath(ofShard: ordinal), vfs: shard.life.vfs.name)
            let table = try TableContents(path: tablePath(ofShard: ordinal, generation: ledger.tableGeneration), vfs: shard.life.vfs.name)
            if table.appliedUpTo != end {
                fail("tables: it stands at slot \(table.appliedUpTo), and \(end) was applied somewhere (\(shard.place))")
            }
            let problems = ledger.problems(&chosen[ordinal], of: node.id, mayHaveGaps: node.damage?.isOfLedger ?? false)
            for problem in problems + [ledger.lyingProblem].compactMap({ $0 }) { fail("\(problem) (\(shard.place))") }
            checkFiles(of: shard)
            // Replicas compare their hashes at each of these slots. The leader sends the result at most once a second, or at once if a hash
            // differs.
            if let since = node.damage?.wrongRows[ordinal], Int(end.rawValue) - since > 4 * Int(TableHashCheck.every) {
                fail("tables: one is wrong since slot \(since), and at slot \(end) nobody has noticed (\(shard.place))")
            }
        } catch {
            fail("tables: the files can't be read: \(error) (\(shard.place))")
        }
        // A leader keeps what it sent to a node that does not come back, so its queues need not be empty.
        if !nodes.contains(where: \.isOut), let problem = loadCheck.remainder(shard.server.load) { fail("\(problem) (\(shard.place))") }
    }
}
