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

/// An ordering constraint within a split or a merge: the log entry `own` depends on the entry `needs` in the other shard's log.
package struct MoveDependency: Hashable, Sendable {
    let own: PreparedSlot
    let needs: PreparedSlot
}

/// The last slot of each shard that a backup includes. These are the latest slots at which no shard has a commit whose prepare is missing
/// from another shard (docs/internals/backups.md).
package struct BackupCut: Hashable, Sendable {
    /// Calls its argument with every commit in the snapshots and the logs. They may not fit in memory, so each pass reads them again.
    package typealias CommitEnumerator = ((LoggedCommit) -> Void) throws -> Void

    package private(set) var slots: [String: UInt64]
    /// Whether the cut splits no transaction. False if a log ends too early, so that a commit in a snapshot lacks one of its prepares.
    package private(set) var hasWholeTransactions: Bool = true

    /// Finds the latest consistent cut within `ranges`. Each shard's range runs from its snapshot's slot to the end of its log.
    package init(within ranges: [String: ClosedRange<UInt64>], moves: [MoveDependency] = [], _ forEachCommit: CommitEnumerator) rethrows {
        slots = ranges.mapValues(\.upperBound)
        var former: [String: UInt64] = [:]
        // Repeat until stable: moving the cut back may drop the prepare of a commit that this pass already accepted.
        while slots != former {
            former = slots
            try forEachCommit { commit in
                guard let range = ranges[commit.shard], commit.slot <= slots[commit.shard] ?? 0, !containsAll(commit.prepares) else {
                    return
                }
                if commit.slot > range.lowerBound { slots[commit.shard] = commit.slot - 1 } else { hasWholeTransactions = false }
            }
            for step in moves where step.own.slot <= slots[step.own.shard] ?? 0 && !containsAll([step.needs]) {
                if step.own.slot > ranges[step.own.shard]?.lowerBound ?? 0 {
                    slots[step.own.shard] = step.own.slot - 1
                } else {
                    hasWholeTransactions = false
                }
            }
        }
    }

    /// Returns the earliest cut that includes each shard's entries up to its slot in `slotsBeforeCommand`, and all transactions that it had
    /// prepared by that slot.
    static func earliestCut(by slotsBeforeCommand: [String: UInt64], moves: [MoveDependency], _ forEachCommit: CommitEnumerator) rethrows
        -> [String:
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

    /// Returns the prepared cross-shard transactions that the backup must commit. `parts` has each shard's open transactions at this cut.
    package func commits(
        among parts: [String: [OpenTransaction]], _ forEachCommit: CommitEnumerator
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
        // Search the commits too: a shard may have committed and forgotten the transaction, leaving it only in its snapshot or log.
        try forEachCommit { commit in
            if prepared[commit.id] != nil, containsAll(commit.prepares) { commits[commit.id] = commit.prepares }
        }
        return commits
    }

    /// Whether all of `prepares` lie within the cut. Shards that the backup lacks are ignored: if a shard is added during a backup, a later
    /// check of the key ranges fails the backup anyway.
    private func containsAll(_ prepares: [PreparedSlot]) -> Bool { prepares.allSatisfy { $0.slot <= slots[$0.shard] ?? .max } }
}
