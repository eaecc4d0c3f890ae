package import DecreeShardState

/// A shard's record that a cross-shard transaction committed.
package struct LoggedCommit: Hashable, Sendable {
    package let id: TransactionID
    package let shard: String
    /// The slot of the `commit` entry, or of the snapshot that remembers the commit.
    package let slot: UInt64
    package let prepares: [PreparedSlot]

    package init(_ id: TransactionID, in shard: String, at slot: UInt64, prepares: [PreparedSlot]) {
        self.id = id
        self.shard = shard
        self.slot = slot
        self.prepares = prepares
    }
}

/// A step of a split or a merge, and the step in the other shard that had to come first.
package struct MoveDependency: Hashable, Sendable {
    let own: PreparedSlot
    let needs: PreparedSlot
}

/// The last slot of each shard that a backup includes. These are the latest slots at which no shard has a commit whose prepare is missing
/// from another shard (docs/internals/backups.md).
package struct BackupCut: Hashable, Sendable {
    /// Calls its argument with every commit in the snapshots and the logs. They may not fit in memory, so each pass reads them again.
    package typealias Commits = ((LoggedCommit) -> Void) throws -> Void

    package private(set) var slots: [String: UInt64]
    /// False if a snapshot has a commit whose prepare is beyond the cut, which means that some log ends too early.
    package private(set) var hasWholeTransactions: Bool = true

    /// Each range goes from a shard's snapshot to the end of its log.
    package init(within ranges: [String: ClosedRange<UInt64>], moves: [MoveDependency] = [], _ forEachCommit: Commits) rethrows {
        slots = ranges.mapValues(\.upperBound)
        var former: [String: UInt64] = [:]
        // Repeat until stable: moving the cut back may drop the prepare of a commit that this pass already accepted.
        while slots != former {
            former = slots
            try forEachCommit { commit in
                guard let range = ranges[commit.shard], commit.slot <= slots[commit.shard] ?? 0, !includes(commit.prepares) else { return }
                if commit.slot > range.lowerBound { slots[commit.shard] = commit.slot - 1 } else { hasWholeTransactions = false }
            }
            for step in moves where step.own.slot <= slots[step.own.shard] ?? 0 && !includes([step.needs]) {
                if step.own.slot > ranges[step.own.shard]?.lowerBound ?? 0 {
                    slots[step.own.shard] = step.own.slot - 1
                } else {
                    hasWholeTransactions = false
                }
            }
        }
    }

    /// The lowest cut that keeps all entries up to `slotsBeforeCommand`, and every transaction that a shard had prepared by its slot in `slotsBeforeCommand`.
    static func slotsNeeded(by slotsBeforeCommand: [String: UInt64], moves: [MoveDependency], _ forEachCommit: Commits) rethrows -> [String:
        UInt64]
    {
        var slots = slotsBeforeCommand
        var former: [String: UInt64] = [:]
        func need(_ other: PreparedSlot) { slots[other.shard] = max(slots[other.shard] ?? 0, other.slot) }
        while slots != former {
            former = slots
            try forEachCommit { commit in
                guard
                    commit.slot <= slots[commit.shard] ?? 0
                        || commit.prepares.contains(where: { $0.slot <= slotsBeforeCommand[$0.shard] ?? 0 })
                else { return }
                commit.prepares.forEach(need)
            }
            for step in moves where step.own.slot <= slots[step.own.shard] ?? 0 && step.needs.slot < .max { need(step.needs) }
        }
        return slots
    }

    /// The prepared transactions that the backup commits. `parts` are the open transactions in each shard's table at this cut.
    package func commits(
        among parts: [String: [OpenTransaction]], _ forEachCommit: Commits
    ) rethrows -> [TransactionID: [PreparedSlot]] {
        var prepared: [TransactionID: (participants: [String], slots: [String: UInt64])] = [:]
        for (shard, all) in parts {
            for part in all where part.isUndecided {
                prepared[part.id, default: (part.participants.map(\.shard), [:])].slots[shard] = part.slot
            }
        }
        guard !prepared.isEmpty else { return [:] }
        var commits: [TransactionID: [PreparedSlot]] = [:]
        for (id, votes) in prepared {
            let slots: [PreparedSlot] = votes.participants.compactMap { name in
                votes.slots[name].map { PreparedSlot(shard: name, slot: $0) }
            }
            if slots.count == votes.participants.count { commits[id] = slots }
        }
        // Another participant may have committed and forgotten the transaction. The only record may then be in a snapshot, or past the cut.
        try forEachCommit { commit in
            if prepared[commit.id] != nil, includes(commit.prepares) { commits[commit.id] = commit.prepares }
        }
        return commits
    }

    /// Whether all of `prepares` are within the cut. A shard that the backup lacks imposes no limit: if a shard is added during a backup,
    /// the check of the key ranges refuses the backup.
    private func includes(_ prepares: [PreparedSlot]) -> Bool { prepares.allSatisfy { $0.slot <= slots[$0.shard] ?? .max } }
}
