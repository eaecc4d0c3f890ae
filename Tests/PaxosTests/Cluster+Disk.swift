import DecreeHashing
import DecreePaxos
import DecreeVirtualWorld

/// Models ledger writes, the table and crashes.
extension Cluster {
    /// At most one write is in progress. Later ones are merged until it is done.
    func writeNext(_ index: Int) {
        guard nodes[index].writing == nil, let write = nodes[index].gathered else { return }
        nodes[index].writing = write
        nodes[index].gathered = nil
        var done = time + random.number(faults.syncDelay)
        if random.isTrue(perMille: faults.stalledPerMille) { nodes[index].stalledUntil = done + 3000 * Faults.millisecond }
        done = max(done, nodes[index].stalledUntil)
        schedule(at: done, of: index) { try $0.commit($0.members[index]) }
    }

    func commit(_ node: NodeID) throws {
        let index = index(node)
        guard let write = nodes[index].writing else { return }
        try makeDurable(write, index)
        nodes[index].writing = nil
        writeNext(index)
        try feed(.ledgerSynced(SyncReceipt(committed: write)), to: node)
    }

    private func makeDurable(_ write: LedgerWrite, _ index: Int) throws {
        try nodes[index].ledger.commit(write)
        if let membership = write.membership, membership.stage == .bootstrapped { try checks.bootstrapped(membership.genesis) }
        for row in write.entries { try checks.voted(row, by: nodes[index].life) }
        // A later entry of the same write may replace a row. But at or below the chosen index, every row holds the chosen value.
        if let slot = write.chosenUpTo {
            for back in 0..<min(50, slot.rawValue) {
                let place = Slot(slot.rawValue - back)
                guard let row = nodes[index].ledger[place] else { continue }
                try checks.applied(SlottedEntry(slot: place, entry: row), by: nodes[index].node)
            }
        }
    }

    func applyNext(_ index: Int) {
        guard !nodes[index].isApplying, !nodes[index].applying.isEmpty else { return }
        nodes[index].isApplying = true
        schedule(after: faults.applyDelay, of: index) { try $0.apply($0.members[index]) }
    }

    func apply(_ node: NodeID) throws {
        let index = index(node)
        guard nodes[index].pausedUntil <= time else {
            return schedule(at: nodes[index].pausedUntil, of: index) { try $0.apply(node) }
        }
        // A snapshot has replaced the table before these entries were applied.
        guard !nodes[index].applying.isEmpty else {
            nodes[index].isApplying = false
            return
        }
        let count = Int(random.number(1...Int64(nodes[index].applying.count)))
        let rows = Array(nodes[index].applying.prefix(count))
        nodes[index].applying.removeFirst(count)
        nodes[index].isApplying = false
        for row in rows {
            try check(row.slot == nodes[index].appliedUpTo.next, "\(node) applies \(row.slot) after \(nodes[index].appliedUpTo)")
            nodes[index].appliedUpTo = row.slot
        }
        if random.isTrue(perMille: 100) { nodes[index].tableDurable = nodes[index].appliedUpTo }
        applyNext(index)
        try feed(.applied(upTo: nodes[index].appliedUpTo), to: node)
        for row in rows { acknowledge(row, by: node) }
    }

    /// The node that proposed a command answers its client after it has applied the command, even if it no longer leads.
    private func acknowledge(_ row: SlottedEntry, by node: NodeID) {
        guard case .command(let command) = row.entry.content else { return }
        if proposed.contains(where: { $0.slot == row.slot && $0.node == node && $0.command == command }) {
            checks.acknowledge(row.slot, at: time)
        }
        proposed.removeAll { $0.node == node && $0.slot <= row.slot }
    }

    func crash(_ index: Int) throws {
        guard nodes[index].group != nil else { return }
        record("\(nodes[index].node) crashes")
        // The write in progress may or may not have reached the disk.
        if let write = nodes[index].writing, random.isTrue(perMille: 500) { try makeDurable(write, index) }
        nodes[index].group = nil
        nodes[index].lifeCount += 1
        nodes[index].writing = nil
        nodes[index].gathered = nil
        nodes[index].applying = []
        nodes[index].isApplying = false
        nodes[index].waiting = []
        nodes[index].pausedUntil = 0
        nodes[index].stalledUntil = 0
        nodes[index].wakesAt = .max
        let node = nodes[index].node
        proposed.removeAll { $0.node == node }
    }

    /// For half of the seeds, nodes use no random boot numbers, as in release 0.1.0.
    private func startNumber(_ index: Int) -> UInt32 {
        seed.isMultiple(of: 2) ? 1 + UInt32(Checksum.combine(seed, UInt64(nodes[index].lifeCount)) >> 33) : 0
    }

    /// Starts a node from what its disk holds. Rows up to the ledger's chosen index are applied before the core starts.
    func start(_ node: NodeID) throws {
        let index = index(node)
        guard nodes[index].group == nil else { return }
        nodes[index].ledger.start(number: startNumber(index))
        nodes[index].clockBase = nodes[index].local(time).nanoseconds
        // In half of the cases the whole machine has restarted, so its clock starts from another value.
        if random.isTrue(perMille: 500) { nodes[index].clockBase = random.number(0...2000 * Faults.millisecond) }
        nodes[index].clockSince = time
        nodes[index].clockDrift = random.number(faults.drift)
        let isWhole = nodes[index].tableDurable >= nodes[index].ledger.compactedUpTo
        let table = isWhole ? max(nodes[index].tableDurable, nodes[index].ledger.chosenUpTo) : nodes[index].tableDurable
        var slot = nodes[index].tableDurable.next
        while slot <= table {
            guard let row = nodes[index].ledger[slot] else { throw Violation(description: "\(node) lacks the chosen row \(slot)") }
            try checks.applied(SlottedEntry(slot: slot, entry: row), by: node)
            slot = slot.next
        }
        nodes[index].appliedUpTo = table
        nodes[index].tableDurable = table
        nodes[index].chosenChecked = table
        nodes[index].group = Group(
            state: nodes[index].ledger.state(node: node, appliedUpTo: table), appliedUpTo: table, firstMembers: members,
            preferredLeader: preferred, settings: settings, at: nodes[index].local(time))
        try check(
            nodes[index].ledger.promise >= nodes[index].saidBallot,
            "\(node) forgot that it promised \(nodes[index].saidBallot): its ledger says \(nodes[index].ledger.promise)")
        record("\(node) starts, boot \(nodes[index].ledger.boot.rawValue), chosen \(table), promised \(nodes[index].ledger.promise)")
        if distance != nil { try feed(.streamsChanged(with: members.filter { $0 != node }), to: node) }
        try feed(.ticked(random: random.next()), to: node)
    }
}
