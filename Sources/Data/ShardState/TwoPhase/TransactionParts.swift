import DecreeCommands
import DecreeInvariants

/// One shard's records of cross-shard transactions, and their locks. This is replicated state, stored alongside the rows.
package struct TransactionParts: Sendable {
    /// The state that was last written to the table's file.
    package struct PersistedState: Sendable {
        fileprivate var states: [TransactionID: OpenTransaction.State]
        fileprivate var floor: UInt64

        package init(_ parts: TransactionParts) {
            states = parts.byID.mapValues(\.open.state)
            floor = parts.floor
        }
    }

    /// The changes that are not in the table's file yet.
    package struct Changes: Sendable {
        /// The changed transaction records, sorted by id. Nil means that the record was removed.
        package let parts: [(id: TransactionID, part: TransactionPart?)]
        /// The new floor, or nil if it is unchanged.
        package let floor: UInt64?
    }

    private var byID: [TransactionID: TransactionPart] = [:]
    /// The shard refuses to lock or prepare any transaction whose number is at most this. So it need not record each refused transaction.
    package private(set) var floor: UInt64
    private(set) var locks = LockCounts()
    private var stalledIDs: Set<TransactionID> = []
    /// The transactions whose records changed during the current log entry.
    private var changedIDs: [TransactionID] = []

    package init(_ parts: [TransactionPart] = [], floor: UInt64 = 0) {
        self.floor = floor
        for part in parts where byID[part.open.id] == nil { self[part.open.id] = part }
        changedIDs = []
    }

    /// All parts, sorted by id.
    package var all: [TransactionPart] { byID.values.sorted { $0.open.id < $1.open.id } }

    subscript(id: TransactionID) -> TransactionPart? {
        get { byID[id] }
        set {
            guard newValue != nil || byID[id] != nil else { return }
            if let old = byID[id]?.open, let new = newValue?.open, old.state != .locked {
                invariant(new.state.rawValue >= old.state.rawValue && new.slot == old.slot, "a part never takes its vote back")
                invariant(new.state == .committed || new.locks == old.locks, "a prepared part keeps its locks until the decision")
            }
            locks.remove(of: id)
            if let newValue { locks.add(newValue.open.locks, of: id) }
            if newValue?.open.state == .stalled { stalledIDs.insert(id) } else { stalledIDs.remove(id) }
            byID[id] = newValue
            changedIDs.append(id)
        }
    }

    /// Whether a transaction whose decision is overdue blocks these keys.
    package func hasStalledLock(_ readWriteSet: @autoclosure () -> ReadWriteSet) -> Bool {
        guard !stalledIDs.isEmpty else { return false }
        let readWriteSet = readWriteSet()
        return stalledIDs.contains { byID[$0]?.open.locks.overlaps(readWriteSet) ?? false }
    }

    func hasStalledLock(_ range: KeyBounds) -> Bool { stalledIDs.contains { byID[$0]?.open.locks.uses(range) ?? false } }

    /// Releases and returns the locks of a transaction that has not prepared.
    mutating func unlock(_ id: TransactionID) -> ReadWriteSet? {
        guard let open = byID[id]?.open, open.state == .locked else { return nil }
        self[id] = nil
        return open.locks
    }

    /// Answers `TwoPhaseCommand.ask`. An unprepared transaction loses its locks, and `floor` is raised so that it can never prepare.
    mutating func vote(on id: TransactionID) -> Vote {
        _ = unlock(id)
        if let part = byID[id] { return .prepared(slot: part.open.slot, outcomes: nil) }
        floor = max(floor, id.number)
        return .outdated(floor: floor)
    }

    mutating func takeChangedIDs() -> [TransactionID] { exchange(&changedIDs, with: []) }

    /// Returns the changes since `written`, and updates `written`. It compares only states, since a record changes only with its state.
    package func takeChanges(since written: inout PersistedState) -> Changes {
        let former = exchange(&written, with: PersistedState(self))
        let ids = Set<TransactionID>(former.states.keys).union(byID.keys)
        let changed = ids.filter { former.states[$0] != written.states[$0] }.sorted()
        return Changes(parts: changed.map { ($0, byID[$0]) }, floor: floor == former.floor ? nil : floor)
    }
}

extension TransactionParts: Hashable {
    package static func == (left: TransactionParts, right: TransactionParts) -> Bool {
        left.floor == right.floor && left.byID == right.byID
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(floor)
        hasher.combine(byID)
    }
}
