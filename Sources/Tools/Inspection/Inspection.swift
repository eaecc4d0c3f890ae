import DecreeBackup
import DecreeClient
package import DecreeClusterFile
import DecreeNodeDirectory
import DecreePaxos
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStorage

/// Describes the contents of a replica's files as text. This is safe while the node runs.
package enum Inspection {
    private static let shownEntriesMax = 10

    /// What could be read of one replica, and why the rest could not.
    package struct Report {
        package fileprivate(set) var text: String?
        package fileprivate(set) var failures: [ExitFailure] = []
    }

    /// `directory` belongs to a replica, or to a node with several of them.
    package static func reports(of directory: String) throws(ExitFailure) -> [Report] {
        let paths: [String]
        switch FileLookup.mayExist(directory) ? try DataPath(directory) : .node(directory) {
        case .node(let node): paths = try DataPath.replicas(ofNode: node)
        case .replica(let replica): paths = [replica]
        default: throw .inputOutput("\(directory) holds no replica: decree verify and decree sql read backups and single tables")
        }
        return paths.map { path in
            var failures: [ExitFailure] = []
            do throws(StorageError) {
                let text = try text(of: StoredReplica(directory: path), &failures)
                return Report(text: text, failures: failures)
            } catch {
                return Report(failures: [ExitFailure(error)])
            }
        }
    }

    private static func text(of replica: StoredReplica, _ failures: inout [ExitFailure]) throws(StorageError) -> String {
        let owner = replica.owner
        let nodeNames = try replica.nodeNames()
        var lines = TextTable()
        func row(_ name: String, _ value: String) { lines.append([["  " + name], [value]]) }
        row("owner", "cluster \(owner.cluster), node \(owner.nodeName), shard \(owner.shardName)")
        row("incarnation", "\(replica.identity.incarnation), started \(counted(replica.identity.boot.count, "time"))")
        if replica.identity.incarnation.isWitness { row("role", "witness: keeps the log, and has no keys") }
        row("stage", text(replica.membershipStage))
        row("promise", replica.promise == .zero ? "none" : text(replica.promise, nodeNames))
        row("chosen up to", "\(replica.chosenUpTo)")
        let log = replica.lastLogSlot == replica.compactedUpTo ? "empty" : "slots \(replica.compactedUpTo.next) to \(replica.lastLogSlot)"
        row("log", log + (replica.compactedUpTo == .none ? "" : ", compacted up to \(replica.compactedUpTo)"))
        let newest = replica.configurations.max { $0.configuration.number < $1.configuration.number }
        let members = newest?.configuration.members ?? replica.recordedBootstrapMembers
        let names = members.map {
            "\(nodeNames[$0.node] ?? "\($0.node)")\($0.isWitness ? " (witness)" : "")" + ($0.isVoter ? "" : " (learner)")
        }.joined(
            separator: ", ")
        row("members", names.isEmpty ? "not known yet" : "configuration \(newest?.configuration.number ?? 0): \(names)")
        if let table = try StoredTable.readIfPresent(replica.tablePath) {
            row("table", table.path)
            row("applied up to", "\(table.appliedUpTo)")
            row("keys", "\(table.keyCount)")
            row("sessions", "\(try table.sessions().count)")
        } else if replica.chosenUpTo == .none {
            row("table", "nothing has been applied")
        } else {
            row("table", "MISSING")
            failures.append(.inputOutput("\(replica.tablePath) is missing or empty: see decree verify"))
        }
        return "\(replica.directory)\n" + lines.text() + (try lastEntries(of: replica, nodeNames, &failures))
    }

    private static func lastEntries(of replica: StoredReplica, _ names: [NodeID: String], _ failures: inout [ExitFailure])
        throws(StorageError) -> String
    {
        var rows: [Slot: [[String]]] = [:]
        let damage = try replica.log.scanEntriesAndDamage(
            after: Slot(replica.lastLogSlot.rawValue - min(replica.lastLogSlot.rawValue, UInt64(shownEntriesMax)))
        ) {
            page in
            for row in page { rows[row.slot] = tableCells(row.entry, names) }
        }
        for slots in damage.damagedChosenSlots + damage.damagedUndecidedSlots {
            rows[slots.lowerBound] = [["DAMAGED: is missing, or does not match its checksum"]]
        }
        if !(damage.damagedChosenSlots + damage.damagedUndecidedSlots).isEmpty {
            failures.append(.inputOutput("\(replica.ledgerPath) has damaged rows: see decree verify"))
        }
        var entries = TextTable()
        for (slot, tableCells) in rows.sorted(by: { $0.key < $1.key }).suffix(shownEntriesMax) {
            entries.append([["    \(slot)"]] + tableCells)
        }
        return rows.isEmpty ? "" : "  the last entries of the log\n" + entries.text()
    }

    private static func text(_ ballot: Ballot, _ names: [NodeID: String]) -> String {
        names[ballot.node].map { "ballot \(ballot.round).\($0)" } ?? "ballot \(ballot)"
    }

    private static func text(_ stage: Stage) -> String {
        switch stage {
        case .bootstrapping: "bootstrapping"
        case .ready: "ready"
        case .bootstrapped: "bootstrapped"
        case .notMember: "not a member: does not vote"
        }
    }

    private static func tableCells(_ entry: Entry, _ names: [NodeID: String]) -> [[String]] {
        let content =
            switch entry.content {
            case .noOperation: "no operation"
            case .command(let bytes): text(ofCommand: bytes)
            case .configuration(let configuration): "configuration \(configuration.number)"
            case .settings(let settings): "feature level \(settings.level)"
            }
        return [[text(entry.ballot, names)], [content]]
    }

    private static func text(ofCommand bytes: [UInt8]) -> String {
        guard let command = try? SessionCommand(bytes: bytes) else { return "command of \(bytes.count) bytes" }
        return MutationText.of(command.mutation)
    }
}
