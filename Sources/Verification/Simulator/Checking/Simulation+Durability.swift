import DecreeCheckers
import DecreePaxos
import DecreeSharding

/// Checks, at the moment of each acknowledgement, that the write is durable.
extension Simulation {
    /// Checks that the write took effect in a slot that is now on the disks of a majority.
    func checkIsDurable(_ call: ClientCall) {
        guard !call.isLocal, let name = call.effectName, let ordinal = cluster.ordinal(owning: [UInt8](call.key.utf8)) else { return }
        acknowledged[name, default: 0] += 1
        let count = acknowledged[name] ?? 0
        let effects = servers(ofShard: ordinal).flatMap { shard in chosen[shard].effects(named: name).map { (shard: shard, slot: $0) } }
        let slots = effects.map(\.slot)
        guard slots.count >= count else {
            return fail("durability: #\(call.number) \(name) is acknowledged, \(count) in all, and has taken effect \(slots.count) times")
        }
        if let tag = call.input.tag, slots.count > attempts[tag] ?? 0 {
            fail("exactly once: #\(call.number) \(name) has taken effect in slots \(slots)")
        }
        let durable = effects.count { isDurable($0.slot, ofShard: $0.shard) }
        if durable < count { fail("durability: #\(call.number) \(name) is acknowledged, and a majority holds \(durable) of \(count)") }
    }

    private func isDurable(_ slot: Slot, ofShard ordinal: Int) -> Bool {
        guard let entry = chosen[ordinal].entries[Int(slot.rawValue) - 1] else { return false }
        let row = SlottedEntry(slot: slot, entry: entry)
        // The contents of a lost ledger are unknown, so it counts as having the entry.
        let holders = nodes.count { $0.acceptors[ordinal].holds(row) || $0.damage?.lost.contains(ordinal) ?? false }
        return votes[ordinal].isChosen(row) && votes[ordinal].isQuorum(holders, at: slot)
    }

    /// When the ledger reports a write as synced, every commit in its write-ahead log has to be on stable storage.
    func checkIsSynced(_ ordinal: Int, _ node: SimulatedNode) {
        guard node.process?.shards[ordinal].areCommitsSynced != true else { return }
        fail("durability: \(node.id)/\(cluster.shards[ordinal].name) says that a write is synced, and a loss of power would take it")
    }

    /// A replica applies an entry only once a majority holds it, itself included. Every answer to a client relies on this.
    func checkMayBeApplied(_ row: SlottedEntry, ofShard ordinal: Int, by node: SimulatedNode) -> String? {
        if !votes[ordinal].isChosen(row) { return "durability: slot \(row.slot) is applied, and no majority holds \(row.entry)" }
        if !node.acceptors[ordinal].holds(row) { return "durability: slot \(row.slot) is applied, and its own ledger may lose it" }
        return chosen[ordinal].note(row, appliedBy: node.id)
    }
}
