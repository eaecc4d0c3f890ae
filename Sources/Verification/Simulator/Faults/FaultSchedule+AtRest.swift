import DecreeCheckers
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeVirtualWorld

/// The damage to a machine's files.
struct Damage {
    /// Shards whose ledger was lost. Their replicas are not members, and cast no votes until the group has replaced them.
    var lost: Set<Int> = []
    /// The shards among `lost` whose directory is an older copy.
    var olderCopies: Set<Int> = []
    /// The node has reported that its files are damaged, and stays down.
    var isKnown = false
    /// Whether a bit was flipped in a ledger. Not every row of a ledger has a checksum, so a node that keeps running may have lost its
    /// group's membership.
    var hasFlippedLedger = false
    /// For each shard, how many slots were chosen when a row of its table was corrupted. Removed once the table is right again.
    var wrongRows: [Int: Int] = [:]
    /// For each shard whose table had a wrong row, the slot at which it was found correct again. A power loss may bring an older file back.
    var repairedAt: [Int: Slot] = [:]
    /// The ledger is damaged, so rows of its log may be missing. A damaged table alone can be rebuilt.
    var isOfLedger = false
    /// The files of a table or a snapshot may have pages that are not as written.
    var hasBadPages = false
}

extension FaultSchedule {
    /// Damages files of a node, mostly while it is down. A run damages at most a minority of the nodes.
    func strikeAtRest(_ kind: FaultKind, _ node: SimulatedNode, shard ordinal: Int) {
        // A shard whose members change may not be able to afford the loss of one.
        guard mayBeStruck(node), isBootstrapped(ordinal), !simulation.options.changesMembers else { return }
        // Two tables with the same wrong row could be all that is left while the others lack a snapshot. No check could detect that.
        if kind == .wrongRow, simulation.nodes.contains(where: { $0 !== node && $0.hasHadWrongRow(shard: ordinal) }) { return }
        if kind == .rolledBack { return takeCopy(of: node, shard: ordinal) }
        simulation.count(kind.rawValue)
        node.damage = node.damage ?? Damage()
        if FaultKind.ofPages.contains(kind) { node.damage?.hasBadPages = true }
        if kind == .lostWrite || kind == .misdirectedWrite {
            return node.diskFaults.spoilTableWrite(kind == .lostWrite ? .lostWrite : .misdirectedWrite, within: 12)
        }
        let directory = simulation.directory(ofShard: ordinal)
        stop(node, for: 1...1_500) {
            switch kind {
            case .lostLedger: simulation.loseDirectory(of: node, shard: ordinal)
            case .flippedLedger:
                node.damage?.hasFlippedLedger = true
                node.damage?.isOfLedger = true
                // The first pages hold the rows that exist only once: the promise, the identity, the members, and where the log's rows are.
                let firstPages = simulation.faultRandom.isTrue(perMille: 400) ? 12 * 4096 : Int.max
                flip("ledger.sqlite", of: directory, node, below: firstPages)
            case .flippedLedgerLog:
                node.damage?.isOfLedger = true
                flip("ledger.sqlite-wal", of: directory, node)
            case .lostTable: node.disk.removeFiles(in: directory, beginningWith: "table-")
            case .wrongRow: spoilRow(of: node, shard: ordinal)
            case .flippedTable: flip(tables(of: directory, node, endingWith: ".sqlite"), of: directory, node)
            case .flippedSnapshot: flip(node.disk.names(in: directory + "/snapshots").last, of: directory + "/snapshots", node)
            default: flip(tables(of: directory, node, endingWith: ".sqlite-wal"), of: directory, node)
            }
        }
    }

    func mayBeStruck(_ node: SimulatedNode) -> Bool {
        node.damage != nil || simulation.nodes.count { $0.damage != nil } < (simulation.nodes.count - 1) / 2
    }

    /// Corrupts a row as bad memory would: the row's checksum and the table's hash match the corrupted row. Only the slot at which the row
    /// was created changes, by one, which no client sees.
    private func spoilRow(of node: SimulatedNode, shard ordinal: Int) {
        let directory = simulation.directory(ofShard: ordinal)
        guard let name = tables(of: directory, node, endingWith: ".sqlite") else { return }
        let isSpoilt = try? node.withOfflineAccess("spoilt") { vfs in
            try TableContents.spoilRow(simulation.faultRandom.below(1 << 20), path: directory + "/" + name, vfs: vfs.name)
        }
        guard isSpoilt == true else { return }
        simulation.note("a row in \(directory)/\(name) of \(node.id) is wrong")
        node.damage?.wrongRows[ordinal] = simulation.chosen[ordinal].entries.count
        simulation.trustOthers(than: node, shard: ordinal)
    }

    private func tables(of directory: String, _ node: SimulatedNode, endingWith suffix: String) -> String? {
        node.disk.names(in: directory).last { $0.hasPrefix("table-") && $0.hasSuffix(suffix) }
    }

    private func flip(_ name: String?, of directory: String, _ node: SimulatedNode, below bound: Int = .max) {
        guard let name else { return }
        let path = directory + "/" + name
        guard let length = node.disk.contents(of: path)?.count, length > 0 else { return }
        let offset = simulation.faultRandom.below(min(length, bound))
        simulation.note("a bit of byte \(offset) of \(length) in \(path) of \(node.id) is flipped")
        _ = node.disk.flip(bit: simulation.faultRandom.below(8), ofByte: offset, in: path)
    }

    /// Whether some replica is bootstrapped. If so, every replica has stored the others' identities. One that loses its directory now
    /// becomes a non-member, and does not keep any other from being bootstrapped.
    private func isBootstrapped(_ ordinal: Int) -> Bool {
        simulation.nodes.compactMap { $0.process?.shards[ordinal].openServer?.report.role }.contains { $0 == .leader || $0 == .follower }
    }
}

extension SimulatedNode {
    fileprivate func hasHadWrongRow(shard ordinal: Int) -> Bool {
        damage.map { $0.wrongRows[ordinal] != nil || $0.repairedAt[ordinal] != nil } ?? false
    }
}
