import DecreeInvariants

/// The acceptor's state: its promise, and what it has accepted under the newest ballot. It accepts entries in slot order and without gaps,
/// so a single slot number can acknowledge all of them.
struct Acceptor: Hashable, Sendable {
    private(set) var promised: Ballot
    /// The newest ballot under which entries were accepted.
    private(set) var ballot = Ballot.zero
    /// The first slot that the leader proposed under `ballot`.
    private(set) var first: Slot
    /// The last slot up to which every slot from `first` on is accepted at `ballot`, or known to be chosen.
    private(set) var upTo: Slot
    /// `accept` messages that arrived out of order, ascending by first slot. Limited to α messages and `Settings.bytesInFlightMax`.
    private(set) var outOfOrderAccepts: [Accept] = []
    private(set) var outOfOrderBytes = 0
    /// The chosen index that the heartbeats of `ballot` have announced.
    private(set) var announcedChosenUpTo = Slot.none
    /// The last slot that was dropped on arrival, because this replica or its table was too far behind.
    private(set) var droppedUpTo = Slot.none
    var earlyLearner = EarlyLearner()
    /// This follower's read lease. It ends when the follower makes a new promise or accepts a configuration.
    var lease: HeldReadLease?

    init(promised: Ballot, chosenUpTo: Slot) {
        self.promised = promised
        first = chosenUpTo.next
        upTo = chosenUpTo
    }

    /// What this replica may acknowledge once all its writes are synced.
    var accepted: Acknowledgement { Acknowledgement(ballot: ballot, upTo: upTo) }

    var markedUpTo: Slot { earlyLearner.mark?.upTo ?? .none }

    mutating func promise(_ ballot: Ballot) {
        invariant(ballot > promised, "a promise never moves back")
        promised = ballot
        lease = nil
    }

    /// Begins to accept at `ballot`. The log may already hold entries accepted at it, from before a restart.
    mutating func begin(_ ballot: Ballot, first: Slot, chosenUpTo: Slot, in log: Log) {
        self = Acceptor(promised: promised, chosenUpTo: chosenUpTo)
        self.ballot = ballot
        self.first = first
        skip(to: max(first.previous, chosenUpTo), in: log)
    }

    /// Moves `upTo` to `slot`, up to which all is chosen, and then past any following entries that were already accepted at this ballot.
    mutating func skip(to slot: Slot, in log: Log) {
        upTo = slot
        while let entry = log[upTo.next], entry.ballot == ballot { upTo = upTo.next }
    }

    /// Stores the message's new entries in the log, and appends them to `accepted`.
    mutating func accept(_ message: Accept, into log: inout Log, _ accepted: inout [SlottedEntry]) {
        invariant(message.ballot == promised, "nothing is accepted below the promise")
        for (offset, entry) in message.entries.enumerated() {
            let slot = message.first.advanced(by: offset)
            guard slot > upTo else { continue }
            invariant(slot == upTo.next, "the log of a ballot has no gap")
            invariant(entry.ballot == message.ballot, "an entry is accepted at the ballot that proposes it")
            upTo = slot
            if case .configuration = entry.content { lease = nil }
            log.store(entry, at: slot)
            accepted.append(SlottedEntry(slot: slot, entry: entry))
        }
    }

    /// Accepts the buffered out-of-order messages whose preceding slots have now arrived.
    mutating func acceptBuffered(into log: inout Log, _ accepted: inout [SlottedEntry]) {
        while let message = outOfOrderAccepts.first, message.first <= upTo.next {
            outOfOrderBytes -= outOfOrderAccepts.removeFirst().entries.byteCount
            accept(message, into: &log, &accepted)
        }
    }

    /// Accepts the leader's own proposals, which need no message.
    mutating func acceptOwn(_ entries: [SlottedEntry], into log: inout Log) {
        for row in entries { log.store(row.entry, at: row.slot) }
        upTo = entries.last?.slot ?? upTo
    }

    mutating func bufferOutOfOrder(_ message: Accept, _ settings: Settings) {
        let bytes = message.entries.byteCount
        guard outOfOrderBytes + bytes <= settings.bytesInFlightMax, outOfOrderAccepts.count < settings.alpha,
            !outOfOrderAccepts.contains(where: { $0.first == message.first && $0.entries.count >= message.entries.count })
        else { return }
        outOfOrderAccepts.insert(message, at: outOfOrderAccepts.firstIndex { $0.first > message.first } ?? outOfOrderAccepts.count)
        outOfOrderBytes += bytes
    }

    mutating func drop(upTo slot: Slot) { droppedUpTo = max(droppedUpTo, slot) }
    mutating func record(announcedChosenUpTo slot: Slot) { announcedChosenUpTo = max(announcedChosenUpTo, slot) }
}
