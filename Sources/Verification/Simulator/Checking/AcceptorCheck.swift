import DecreeCheckers
import DecreePaxos

/// Follows one acceptor over all its restarts. It compares what the acceptor has made durable with what it writes to its ledger, and with
/// what it finds after a restart. `AcceptorCheck+Messages.swift` checks the messages that it sends.
struct AcceptorCheck {
    let node: NodeID
    /// The incarnation of the node's directory; unknown until the directory is first opened.
    private(set) var incarnation = Incarnation(rawValue: 0)
    /// The promise that is synced in the ledger.
    private(set) var promise = Ballot.zero
    private var chosenUpTo = Slot.none
    /// The entries that are synced in the ledger; the first is for slot 1.
    private var rows: [Entry?] = []
    private(set) var process: UInt64 = 0
    /// The table came with a snapshot that covers all slots up to here, so the ledger may lack their rows.
    private(set) var installedUpTo = Slot.none
    /// The size of everything that was ever written to the ledger.
    private(set) var content = FileCheck.Content()

    /// The highest ballot in any leader's message that was received, and the first slot that its leader proposed.
    var leader: (ballot: Ballot, first: Slot)?
    /// The highest ballot for which a candidate has asked for a promise, and the highest slot from which it asked.
    var asked: (ballot: Ballot, from: Slot)?
    /// The highest ballot under which this acceptor was a candidate, and in which process.
    var candidacy: (ballot: Ballot, process: UInt64)?
    /// The promise whose parts are being sent, and the slots that each part has reported. Each part may be sent more than once.
    var promising: (ballot: Ballot, chosenUpTo: Slot, parts: UInt16)?
    var reported: [UInt16: [Slot]] = [:]
    /// The highest acknowledgement of this process that was verified to be durable.
    var found = Acknowledgement.none

    init(node: NodeID) { self.node = node }

    var lastSlot: Slot { Slot(UInt64(rows.count)) }

    func row(at slot: Slot) -> Entry? { slot > .none && slot <= lastSlot ? rows[Int(slot.rawValue) - 1] : nil }

    var voter: Voter { Voter(node: node, incarnation: incarnation) }

    /// Whether the acceptor's disk holds this value, in the ledger or in a table that includes it.
    func holds(_ row: SlottedEntry) -> Bool {
        self.row(at: row.slot).map { $0.hasValue(of: row.entry) } ?? (row.slot <= installedUpTo)
    }

    mutating func installed(_ slot: Slot) { installedUpTo = max(installedUpTo, slot) }

    /// Checks a write that begins. Entries above the promise have to be chosen: a replica may fetch chosen entries of any ballot.
    mutating func commits(_ write: LedgerWrite, _ votes: inout Votes) -> String? {
        if let next = write.promise, next < promise { return "promises: \(promise) is synced, and \(next) is to be written" }
        if let membership = write.membership, membership.stage == .bootstrapped,
            let problem = votes.isBootstrapped(with: membership.genesis)
        {
            return problem
        }
        for row in write.entries {
            content.add(bytes: row.entry.byteCount)
            if let problem = votes.proposed(row) { return problem }
            let ballot = row.entry.ballot
            if ballot >= promise, ballot <= max(promise, write.promise ?? promise) { continue }
            if !votes.isChosen(row) { return "promises: slot \(row.slot) is accepted at \(ballot), and \(promise) is promised" }
        }
        return nil
    }

    mutating func synced(_ write: LedgerWrite, _ votes: inout Votes) -> String? {
        promise = max(promise, write.promise ?? promise)
        for row in write.entries {
            store(row)
            if let problem = votes.accepted(row, by: voter) { return problem }
        }
        chosenUpTo = max(chosenUpTo, write.chosenUpTo ?? chosenUpTo)
        return chosenUpTo > votes.chosenUpTo ? "agreement: chosen up to \(chosenUpTo) is written, and no quorum holds that" : nil
    }

    private mutating func store(_ row: SlottedEntry) {
        while lastSlot < row.slot { rows.append(nil) }
        rows[Int(row.slot.rawValue) - 1] = row.entry
    }

    /// Checks what a new process finds in its ledger. `state` is what the program read from the ledger, and `ledger` what the file
    /// contains. A damaged ledger may lack rows that the table holds. It may also lack rows that the program knows to be missing, and will
    /// get from a snapshot. All of the acceptor's votes must be there.
    mutating func recovered(
        _ state: LedgerState, appliedUpTo: Slot, _ ledger: LedgerContents, isDamaged: Bool, process: UInt64, _ votes: inout Votes
    ) -> String? {
        self.process = process
        incarnation = state.identity.incarnation
        found = .none
        promising = nil
        if state.promise < promise { return "promises: \(promise) was synced, and \(state.promise) is found" }
        let chosen = max(state.chosenUpTo, appliedUpTo)
        if chosen < chosenUpTo { return "durability: chosen up to \(chosenUpTo) was synced, and \(chosen) is found" }
        if state.entries != ledger.log.filter({ $0.slot > chosen }) {
            return "durability: what is recovered above slot \(chosen) is not what the log holds"
        }
        if let problem = lost(ledger, above: isDamaged ? max(appliedUpTo, state.compactedUpTo) : ledger.points.compactedUpTo, votes) {
            return problem
        }
        // The last process may have ended after its ledger adopted a snapshot, but before that was reported.
        installed(ledger.points.compactedUpTo)
        // A crash may leave a write on the disk that was never reported as synced. From here on that write counts as durable.
        promise = state.promise
        // The table may know a higher chosen index than the ledger, and may lose it again, so only the ledger's counts.
        chosenUpTo = max(chosenUpTo, ledger.chosenUpTo)
        for row in ledger.log {
            store(row)
            if let problem = votes.accepted(row, by: voter) { return problem }
        }
        return chosen > votes.chosenUpTo ? "agreement: chosen up to \(chosen) is found, and no quorum holds that" : nil
    }

    private func lost(_ ledger: LedgerContents, above first: Slot, _ votes: Votes) -> String? {
        var found = ledger.log[...]
        var slot = first.next
        while slot <= lastSlot {
            defer { slot = slot.next }
            found = found.drop { $0.slot < slot }
            guard let row = row(at: slot) else { continue }
            guard let kept = found.first, kept.slot == slot else {
                return "durability: slot \(slot) was accepted at \(row.ballot) and synced, and is gone"
            }
            if kept.entry == row || votes.isChosen(kept) || kept.entry.ballot > row.ballot { continue }
            return "durability: slot \(slot) was synced as \(row), and is found as \(kept.entry)"
        }
        return nil
    }
}
