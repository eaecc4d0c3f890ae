/// Keeps the `GrantRecord` in the ledger while leases are in use, and removes it afterwards.
extension Group {
    /// Whether leaders are expected to count on this replica's grants. A leader of release 0.7.0 counts each reply as one.
    private var expectsToGrant: Bool { level < .v8 || usesLeases && !peers.peerList.isEmpty }

    var grantRecordDueAt: Instant {
        switch grantRecord {
        case .absent: expectsToGrant ? .zero : .distantFuture
        case .beingWritten: .distantFuture
        case .durable: expectsToGrant ? .distantFuture : grantedLease.endsAt
        }
    }

    mutating func tickGrantRecord(_ now: Instant, _ output: inout Output) {
        guard now >= grantRecordDueAt else { return }
        guard grantRecord == .durable else { return recordGrants(now, &output) }
        grantRecord = .absent
        write(mayHaveGranted: false, now, &output)
    }

    mutating func recordGrants(_ now: Instant, _ output: inout Output) {
        guard grantRecord == .absent else { return }
        grantRecord = .beingWritten
        write(mayHaveGranted: true, now, &output)
        durability.holdUntilSynced(.recordGrants)
    }
}
