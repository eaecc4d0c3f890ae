import DecreePaxos

/// What a replica's disk holds.
struct DurableLedger: Hashable {
    private(set) var promise = Ballot.zero
    private(set) var chosenUpTo = Slot.none
    /// The entry of each slot, at index slot - 1.
    private var places: [Entry?] = []
    /// The configurations chosen after the initial one.
    private var configurations: [ChosenConfiguration] = []
    /// Nil until the replica has written it.
    private var mayHaveGranted: Bool?

    var last: Slot { Slot(UInt64(places.count)) }

    subscript(slot: Slot) -> Entry? {
        slot > .none && slot <= last ? places[Int(slot.rawValue) - 1] : nil
    }

    mutating func commit(_ write: LedgerWrite) throws(Violation) {
        let promiseBefore = promise
        if let ballot = write.promise {
            guard ballot >= promise else { throw Violation(property: "a durable promise moved back from \(promise) to \(ballot)") }
            promise = ballot
        }
        configurations += write.configurations
        mayHaveGranted = write.mayHaveGranted ?? mayHaveGranted
        let chosen = max(chosenUpTo, write.chosenUpTo ?? chosenUpTo)
        for row in write.entries {
            while last < row.slot { places.append(nil) }
            places[Int(row.slot.rawValue) - 1] = row.entry
            guard row.entry.ballot >= promiseBefore || row.slot <= chosen else {
                throw Violation(
                    property: "slot \(row.slot) is accepted at \(row.entry.ballot), below the durable promise of \(promiseBefore)")
            }
        }
        if let slot = write.chosenUpTo {
            guard slot >= chosenUpTo else { throw Violation(property: "a durable chosen index moved back from \(chosenUpTo) to \(slot)") }
            var next = chosenUpTo.next
            while next <= slot {
                guard self[next] != nil else { throw Violation(property: "slot \(next) is durably chosen and has no row") }
                next = next.next
            }
            chosenUpTo = slot
        }
    }

    /// Every row. Gaps are left out.
    var rows: [SlottedEntry] {
        places.enumerated().compactMap { index, entry in entry.map { SlottedEntry(slot: Slot(UInt64(index + 1)), entry: $0) } }
    }

    func rows(from: Slot, through: Slot) -> [SlottedEntry] {
        var found: [SlottedEntry] = []
        var slot = from
        while slot <= through, let entry = self[slot] {
            found.append(SlottedEntry(slot: slot, entry: entry))
            slot = slot.next
        }
        return found
    }

    /// The state that a replica recovers from this ledger at its start. `appliedUpTo` is the applied index of its table.
    func state(of identity: ReplicaIdentity, in scenario: Scenario, appliedUpTo: Slot) -> LedgerState {
        LedgerState(
            identity: identity, promise: promise, recordedChosenUpTo: chosenUpTo, appliedUpTo: appliedUpTo,
            membership: Membership(stage: .bootstrapped, genesis: scenario.genesis.members),
            configurations: [ChosenConfiguration(slot: .none, configuration: scenario.genesis)] + configurations,
            settings: [ChosenSettings(slot: Slot(1), settings: scenario.replicatedSettings)], rows: rows.filter { $0.slot > chosenUpTo },
            compactedUpTo: .none, stamp: self[chosenUpTo]?.stamp ?? .zero,
            mayHaveGranted: mayHaveGranted ?? (scenario.level < .v8 || scenario.settings.reads != .quorum))
    }
}
