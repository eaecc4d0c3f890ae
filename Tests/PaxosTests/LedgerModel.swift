import DecreePaxos

/// A table, reduced to what the core knows of it.
struct TableModel {
    let slot: Slot
    let stamp: Stamp
    let configurations: [ChosenConfiguration]
    var settings: [ChosenSettings] = []
}

/// The contents of a ledger on disk. Only whole commits change them, and they survive crashes.
struct LedgerModel {
    var incarnation: Incarnation
    private(set) var boot = Boot(rawValue: 0)
    private var starts: [Boot] = []
    private(set) var peers: [StoredPeerRecord] = []
    private(set) var promise = Ballot.zero
    private(set) var mayHaveGranted = true
    private(set) var chosenUpTo = Slot.none
    private(set) var membership = Membership(stage: .bootstrapping, genesis: [])
    private(set) var configurations: [ChosenConfiguration] = []
    var settings: [ChosenSettings] = []
    private(set) var compactedUpTo = Slot.none
    private(set) var stampAtCompacted = Stamp.zero
    /// Indexed by slot − 1.
    private var rows: [Entry?] = []

    let origin: BootstrapOrigin

    /// - Parameter origin: The backup that the replica was restored from, if any. The log begins after its slot.
    init(incarnation: Incarnation, origin: BootstrapOrigin = .empty) {
        self.incarnation = incarnation
        self.origin = origin
        chosenUpTo = origin.slot
        compactedUpTo = origin.slot
        while last < origin.slot { rows.append(nil) }
    }

    subscript(slot: Slot) -> Entry? {
        let index = Int(slot.rawValue) - 1
        return index >= 0 && index < rows.count ? rows[index] : nil
    }

    var last: Slot { Slot(UInt64(rows.count)) }

    /// - Parameter number: A random number for this start; 0 for a program that draws none.
    mutating func start(number: UInt32 = 0) {
        // The first boot with a random number also records the previous boot, which had none.
        if number != 0, !boot.hasRandomPart, boot != .unknown { starts = [boot] }
        boot = Boot(count: boot.count + 1, number: number)
        if number != 0 { starts.append(boot) }
    }

    mutating func commit(_ write: LedgerWrite) throws(Violation) {
        if let ballot = write.promise {
            try check(ballot >= promise, "a durable promise moved back from \(promise) to \(ballot)")
            promise = ballot
        }
        // The core requested these rows before a snapshot was installed. Nobody reads rows that the snapshot covers.
        for row in write.entries where row.slot > compactedUpTo {
            let index = Int(row.slot.rawValue) - 1
            while rows.count <= index { rows.append(nil) }
            rows[index] = row.entry
        }
        if let slot = write.chosenUpTo {
            // The core requested this before a snapshot was installed, which has since overtaken it.
            try check(slot >= chosenUpTo || slot <= compactedUpTo, "a durable chosen index moved back from \(chosenUpTo) to \(slot)")
            var next = chosenUpTo.next
            while next <= slot {
                try check(self[next] != nil, "slot \(next) is durably chosen and has no row")
                next = next.next
            }
            chosenUpTo = max(chosenUpTo, slot)
        }
        if let change = write.membership { membership = change }
        mayHaveGranted = write.mayHaveGranted ?? mayHaveGranted
        for memory in write.peers {
            peers.removeAll { $0.replica.node == memory.replica.node }
            peers.append(memory)
        }
        learn(write.configurations, write.settings)
    }

    private mutating func learn(_ known: [ChosenConfiguration], _ newer: [ChosenSettings]) {
        settings = (settings.filter { own in !newer.contains { $0.slot == own.slot } } + newer).sorted { $0.slot < $1.slot }
        configurations = (configurations.filter { own in !known.contains { $0.slot == own.slot } } + known).sorted { $0.slot < $1.slot }
    }

    /// Deletes rows that the table holds durably.
    mutating func compact(upTo slot: Slot) {
        guard slot > compactedUpTo, slot <= chosenUpTo else { return }
        stampAtCompacted = self[slot]?.stamp ?? stampAtCompacted
        for index in 0..<min(rows.count, Int(slot.rawValue)) { rows[index] = nil }
        compactedUpTo = slot
    }

    /// Installs a snapshot in one transaction. Afterwards the table consists of the snapshot and the later rows that are available here.
    mutating func install(_ snapshot: TableModel, as life: MemberID, replayThrough: Slot) -> InstalledSnapshot {
        learn(snapshot.configurations, snapshot.settings)
        if chosenUpTo < snapshot.slot {
            chosenUpTo = snapshot.slot
            compact(upTo: snapshot.slot)
            stampAtCompacted = snapshot.stamp
        }
        let isLearner = configurations.last?.configuration.members.contains { $0.memberID == life && !$0.isVoter } ?? false
        if isLearner { membership = Membership(stage: .bootstrapped, genesis: membership.genesis) }
        return InstalledSnapshot(
            slot: snapshot.slot, appliedUpTo: max(snapshot.slot, replayThrough),
            stamp: replayThrough > snapshot.slot ? stamp(replayThrough) : snapshot.stamp, configurations: snapshot.configurations,
            settings: snapshot.settings, membership: membership)
    }

    private func stamp(_ slot: Slot) -> Stamp { self[slot]?.stamp ?? (slot == compactedUpTo ? stampAtCompacted : .zero) }

    /// The table that results from everything that is chosen here.
    var table: TableModel { table(at: chosenUpTo) }

    func table(at slot: Slot) -> TableModel {
        TableModel(
            slot: slot, stamp: stamp(slot), configurations: configurations.filter { $0.slot <= slot },
            settings: settings.filter { $0.slot <= slot })
    }

    /// - Parameter appliedUpTo: The slot of the table beside this ledger.
    func state(node: NodeID, appliedUpTo: Slot) -> LedgerState {
        var rows: [SlottedEntry] = []
        var slot = chosenUpTo.next
        while slot <= last {
            if let entry = self[slot] { rows.append(SlottedEntry(slot: slot, entry: entry)) }
            slot = slot.next
        }
        return LedgerState(
            identity: ReplicaIdentity(node: node, incarnation: incarnation, boot: boot), promise: promise, recordedChosenUpTo: chosenUpTo,
            appliedUpTo: appliedUpTo, membership: membership, configurations: configurations, settings: settings, rows: rows,
            compactedUpTo: compactedUpTo, stamp: stamp(chosenUpTo), origin: origin, starts: starts, peers: peers,
            mayHaveGranted: mayHaveGranted)
    }

    /// Rows for a peer that needs older entries than those in memory.
    func rows(from: Slot, through: Slot) -> [SlottedEntry] {
        var found: [SlottedEntry] = []
        var slot = from
        while slot <= through, let entry = self[slot], found.count < 50 {
            found.append(SlottedEntry(slot: slot, entry: entry))
            slot = slot.next
        }
        return found
    }
}
