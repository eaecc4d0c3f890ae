import DecreePaxos
import DecreeVirtualWorld

/// Models lost directories, lost tables and compacted logs, and their repair: an operator replaces lost members, and peers send snapshots.
/// Losses come one at a time. The next one waits until nothing depends on the last.
extension Cluster {
    func startLosses() {
        schedule(at: 1000 * Faults.millisecond) { try $0.lose() }
        schedule(at: 500 * Faults.millisecond) { $0.compact() }
        schedule(at: 500 * Faults.millisecond) { try $0.operate() }
    }

    func lose() throws {
        schedule(at: time + losses.number(1...800 * Faults.millisecond)) { try $0.lose() }
        guard hasFaults, isWhole else { return }
        let index = Int(losses.next() % UInt64(nodes.count))
        guard losses.isTrue(perMille: 600) else { return try loseTable(index) }
        try crash(index)
        nodes[index].lose(to: Incarnation(rawValue: losses.next() | 1))
        lossCount += 1
        record("\(nodes[index].node) has lost its directory")
        schedule(at: time + losses.number(1...500 * Faults.millisecond)) { try $0.start($0.members[index]) }
    }

    private func loseTable(_ index: Int) throws {
        try crash(index)
        nodes[index].tableDurable = .none
        nodes[index].lacksTable = nodes[index].ledger.compactedUpTo > .none
        record("\(nodes[index].node) has lost its table, and its log up to \(nodes[index].ledger.compactedUpTo) is given up")
        schedule(at: time + losses.number(1...500 * Faults.millisecond)) { try $0.start($0.members[index]) }
    }

    /// Whether every member is a voter with a table, and no replica needs a quorum of an earlier configuration any more.
    var isWhole: Bool {
        guard let newest = checks.configurations.last, newest.configuration.members.allSatisfy(\.isVoter) else { return false }
        let settled = newest.slot == .none ? Slot.none : newest.slot.advanced(by: settings.alpha).previous
        return nodes.allSatisfy { !$0.lacksTable && $0.ledger.membership.stage == .bootstrapped && $0.ledger.chosenUpTo >= settled }
    }

    func compact() {
        schedule(at: time + losses.number(1...300 * Faults.millisecond)) { $0.compact() }
        let index = Int(losses.next() % UInt64(nodes.count))
        guard !nodes[index].lacksTable else { return }
        nodes[index].ledger.compact(upTo: min(nodes[index].tableDurable, nodes[index].ledger.chosenUpTo))
    }

    /// Models an operator who repeatedly asks every leader to replace the lost members.
    func operate() throws {
        schedule(at: time + 150 * Faults.millisecond) { try $0.operate() }
        for lost in nodes where lost.isNewcomer {
            guard checks.configurations.last.map({ !$0.configuration.names(lost.life) }) ?? false else { continue }
            for node in members where nodes[index(node)].group?.isReadable ?? false {
                try feed(.replacementWanted(lost.node), to: node)
            }
        }
    }

    /// Asks one peer after the other for a snapshot, over a slow link.
    func fetchSnapshot(_ node: NodeID) {
        let index = index(node)
        guard let need = nodes[index].group?.snapshotNeeded else { return }
        let peer = losses.isTrue(perMille: 500) ? need.peer : losses.pick(members)
        let at = time + losses.number(1...400 * Faults.millisecond)
        let server = nodes[self.index(peer)]
        guard peer != node, server.group != nil, !server.lacksTable, server.appliedUpTo >= need.atLeast else {
            return schedule(at: at, of: index) { $0.fetchSnapshot(node) }
        }
        schedule(at: at, of: index) { [table = table(at: server.appliedUpTo)] in try $0.install(table, at: node) }
    }

    /// The table of any replica at this slot.
    private func table(at slot: Slot) -> TableModel {
        TableModel(
            slot: slot, stamp: checks.value(slot)?.stamp ?? .zero, configurations: checks.configurations.filter { $0.slot <= slot },
            settings: checks.settings.filter { $0.slot <= slot })
    }

    func install(_ table: TableModel, at node: NodeID) throws {
        let index = index(node)
        guard let need = nodes[index].group?.snapshotNeeded else { return }
        guard nodes[index].pausedUntil <= time else {
            return schedule(at: nodes[index].pausedUntil, of: index) { try $0.install(table, at: node) }
        }
        guard table.slot >= need.atLeast else { return schedule(at: time, of: index) { $0.fetchSnapshot(node) } }
        let installed = nodes[index].ledger.install(table, as: nodes[index].life, replayThrough: need.replayThrough)
        snapshotCount += 1
        nodes[index].takeTable(at: installed.appliedUpTo)
        record("\(node) has installed a snapshot at \(table.slot), and rows up to \(installed.appliedUpTo)")
        // The process may end after the transaction, but before the core receives the result.
        guard !losses.isTrue(perMille: 100) || !hasFaults else {
            try crash(index)
            return schedule(at: time + losses.number(1...500 * Faults.millisecond)) { try $0.start(node) }
        }
        try feed(.snapshotInstalled(installed), to: node)
    }
}

extension VirtualNode {
    var life: MemberID { MemberID(node: node, incarnation: ledger.incarnation) }

    /// Replaces the directory with an empty one. It contains nothing of what this node has promised or sent.
    fileprivate mutating func lose(to incarnation: Incarnation) {
        ledger = LedgerModel(incarnation: incarnation)
        (tableDurable, appliedUpTo, chosenChecked) = (.none, .none, .none)
        lacksTable = true
        isNewcomer = true
        saidBallot = .zero
        (checkedBallot, checkedUpTo) = (.zero, .none)
        granted = (.zero, 0)
    }

    fileprivate mutating func takeTable(at slot: Slot) {
        appliedUpTo = slot
        tableDurable = slot
        applying = []
        if ledger.membership.stage == .bootstrapped { isNewcomer = false }
        // A replica that is still not a member needs another snapshot later.
        lacksTable = isNewcomer
    }
}
