import DecreeCommands
import DecreeInvariants

/// A shard's parts of transactions across shards, and their locks. They are replicated state beside its rows.
package struct TransactionParts: Sendable {
    /// What a table's file has of them.
    package struct Written: Sendable {
        fileprivate var states: [TransactionID: OpenTransaction.State]
        fileprivate var floor: UInt64

        package init(_ parts: TransactionParts) {
            states = parts.byID.mapValues(\.open.state)
            floor = parts.floor
        }
    }

    /// What a table's file lacks.
    package struct Changes: Sendable {
        /// Ascending. A part is nil if it is gone.
        package let parts: [(id: TransactionID, part: TransactionPart?)]
        /// Nil if it is as it was.
        package let floor: UInt64?
    }

    private var byID: [TransactionID: TransactionPart] = [:]
    /// A refusal that needs no record for each transaction: none with a number up to this one is locked or prepared any more.
    package private(set) var floor: UInt64
    private(set) var locks = LockCounts()
    private var stalled: Set<TransactionID> = []
    /// The parts that have changed during the present entry.
    private var touched: [TransactionID] = []

    package init(_ parts: [TransactionPart] = [], floor: UInt64 = 0) {
        self.floor = floor
        for part in parts where byID[part.open.id] == nil { self[part.open.id] = part }
        touched = []
    }

    /// Ascending by identity.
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
            if newValue?.open.state == .stalled { stalled.insert(id) } else { stalled.remove(id) }
            byID[id] = newValue
            touched.append(id)
        }
    }

    /// Whether a transaction whose decision is overdue is in the way.
    package func stall(_ readWriteSet: @autoclosure () -> ReadWriteSet) -> Bool {
        guard !stalled.isEmpty else { return false }
        let readWriteSet: ReadWriteSet = readWriteSet()
        return stalled.contains { byID[$0]?.open.locks.overlaps(readWriteSet) ?? false }
    }

    func stall(_ range: KeyBounds) -> Bool { stalled.contains { byID[$0]?.open.locks.uses(range) ?? false } }

    /// Ends the locks of a transaction that has not prepared, and returns them.
    mutating func unlock(_ id: TransactionID) -> ReadWriteSet? {
        guard let open = byID[id]?.open, open.state == .locked else { return nil }
        self[id] = nil
        return open.locks
    }

    /// The answer to `ask`.
    mutating func vote(on id: TransactionID) -> Vote {
        _ = unlock(id)
        if let part = byID[id] { return .prepared(slot: part.open.slot, outcomes: nil) }
        floor = max(floor, id.number)
        return .outdated(floor: floor)
    }

    mutating func takeTouched() -> [TransactionID] { exchange(&touched, with: []) }

    /// A part changes only together with its state.
    package func takeChanges(since written: inout Written) -> Changes {
        let former: Written = exchange(&written, with: Written(self))
        let ids = Set<TransactionID>(former.states.keys).union(byID.keys)
        let changed: [TransactionID] = ids.filter { former.states[$0] != written.states[$0] }.sorted()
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
