import DecreeInvariants

/// A change to a replica's durable state. The ledger commits it in one transaction with one sync.
package struct LedgerWrite: Hashable, Sendable {
    /// The sequence number of the last change that was merged into this write. `Group` numbers its changes consecutively.
    package private(set) var number: UInt64
    package private(set) var promise: Ballot?
    /// The log entries to write, in order. A later entry for a slot replaces an earlier one.
    package private(set) var entries: [SlottedEntry]
    /// The chosen index to store. It is written along with other changes, or gets a sync of its own after a delay.
    package private(set) var chosenUpTo: Slot?
    package private(set) var membership: Membership?
    package private(set) var configurations: [ChosenConfiguration]
    package private(set) var settings: [ChosenSettings]
    /// Records of peers to store. A later record for a node replaces an earlier one.
    package private(set) var peers: [StoredPeerRecord]
    /// The new value of `LedgerState.mayHaveGranted`, if it changes.
    package private(set) var mayHaveGranted: Bool?

    package init(
        number: UInt64, promise: Ballot? = nil, entries: [SlottedEntry] = [], chosenUpTo: Slot? = nil, membership: Membership? = nil,
        configurations: [ChosenConfiguration] = [], settings: [ChosenSettings] = [], peers: [StoredPeerRecord] = [],
        mayHaveGranted: Bool? = nil
    ) {
        self.number = number
        self.promise = promise
        self.entries = entries
        self.chosenUpTo = chosenUpTo
        self.membership = membership
        self.configurations = configurations
        self.settings = settings
        self.peers = peers
        self.mayHaveGranted = mayHaveGranted
    }

    /// Merges a later write into this one, so that both are committed together.
    package mutating func merge(_ later: LedgerWrite) {
        invariant(later.number > number, "ledger writes are merged in their order")
        number = later.number
        promise = later.promise ?? promise
        entries.append(contentsOf: later.entries)
        chosenUpTo = later.chosenUpTo ?? chosenUpTo
        membership = later.membership ?? membership
        configurations.append(contentsOf: later.configurations)
        settings.append(contentsOf: later.settings)
        peers.append(contentsOf: later.peers)
        mayHaveGranted = later.mayHaveGranted ?? mayHaveGranted
    }
}

/// A replica's stage in the group's bootstrap, and the first members once they are known.
package struct Membership: Hashable, Sendable {
    package let stage: Stage
    /// The group's first members. Empty while bootstrapping.
    package let genesis: [Configuration.Member]
    /// The peer that detected that this directory was rolled back to an older copy, if any.
    package let reporter: NodeID?

    package init(stage: Stage, genesis: [Configuration.Member], reporter: NodeID? = nil) {
        self.stage = stage
        self.genesis = genesis
        self.reporter = reporter
    }
}

/// Proof that a write, and every write before it, has been synced. Only the ledger creates one, after its commit has returned.
package struct SyncReceipt: Hashable, Sendable {
    package let upTo: UInt64
    /// The chosen index that the write stored, if any.
    package let chosenUpTo: Slot?
    /// How long the commit took. For a large write, this is the time per 256 KiB. Nil if the write may have needed no sync.
    let syncTime: TimeSpan?

    package init(committed write: LedgerWrite, within time: TimeSpan = .zero) {
        let hasSynced = write.promise != nil || write.chosenUpTo != nil || !write.entries.isEmpty
        let byteCount = write.entries.reduce(0) { $0 + $1.entry.byteCount }
        syncTime = hasSynced ? time / Int64(1 + byteCount / (256 << 10)) : nil
        upTo = write.number
        chosenUpTo = write.chosenUpTo
    }
}

/// What a ledger holds when a replica starts.
package struct LedgerState: Hashable, Sendable {
    package var identity: ReplicaIdentity
    package var promise: Ballot
    package var chosenUpTo: Slot
    /// The chosen index that the ledger itself has recorded. It is lower than `chosenUpTo` if the table is ahead. Configurations
    /// and settings chosen above it are in the log only, and still have to be recorded.
    package var recordedChosenUpTo: Slot
    package var membership: Membership
    package var configurations: [ChosenConfiguration]
    package var settings: [ChosenSettings]
    /// Every row above `chosenUpTo`, ascending; there may be gaps.
    package var entries: [SlottedEntry]
    /// The last slot that compaction has deleted from the log. 0 if none.
    package var compactedUpTo: Slot
    /// The timestamp of the entry at `chosenUpTo`; zero if there is none.
    package var stampAtChosen: Stamp
    package var origin: BootstrapOrigin
    /// The process starts (boots) of this replica that peers may still remember, including the current one.
    package var starts: [Boot]
    package var peers: [StoredPeerRecord]
    /// Whether a leader may still count on a lease that an earlier process of this replica has granted.
    package var mayHaveGranted: Bool

    /// Combines a ledger's contents with the applied index of its table. The table may be ahead, because the ledger does not sync for its
    /// chosen index alone. Every applied slot is chosen.
    /// - Parameters:
    ///   - configurations: the chosen configurations that the ledger has recorded. The same holds for `settings`.
    ///   - rows: every row above `recordedChosenUpTo`, ascending, and without a gap up to `appliedUpTo`.
    ///   - stamp: the stamp of the row at `recordedChosenUpTo`. Zero if there is none.
    package init(
        identity: ReplicaIdentity, promise: Ballot, recordedChosenUpTo: Slot, appliedUpTo: Slot, membership: Membership,
        configurations: [ChosenConfiguration], settings: [ChosenSettings] = [],
        rows: [SlottedEntry], compactedUpTo: Slot, stamp: Stamp = .zero, origin: BootstrapOrigin = .empty,
        starts: [Boot] = [], peers: [StoredPeerRecord] = [], mayHaveGranted: Bool = true
    ) {
        let chosenUpTo = max(recordedChosenUpTo, appliedUpTo)
        self.identity = identity
        self.promise = promise
        self.chosenUpTo = chosenUpTo
        self.recordedChosenUpTo = recordedChosenUpTo
        self.membership = membership
        self.configurations = configurations
        self.settings = settings
        let applied = rows.prefix { $0.slot <= chosenUpTo }
        entries = Array(rows.dropFirst(applied.count))
        self.compactedUpTo = compactedUpTo
        stampAtChosen = max(stamp, applied.last?.entry.stamp ?? .zero)
        self.origin = origin
        self.starts = starts
        self.peers = peers
        self.mayHaveGranted = mayHaveGranted
        for row in applied { adopt(row) }
    }

    /// Adds the configuration or settings of a chosen entry, unless the ledger has recorded them already.
    private mutating func adopt(_ row: SlottedEntry) {
        switch row.entry.content {
        case .configuration(let configuration) where !configurations.contains { $0.configuration.number == configuration.number }:
            configurations.append(ChosenConfiguration(slot: row.slot, configuration: configuration))
        case .settings(let settings) where !self.settings.contains { $0.slot == row.slot }:
            self.settings.append(ChosenSettings(slot: row.slot, settings: settings))
        case .configuration, .settings, .noOperation, .command: break
        }
    }
}
