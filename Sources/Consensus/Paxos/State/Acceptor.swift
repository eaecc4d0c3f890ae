import DecreeInvariants

/// The acceptor's state: its promise, and what it has accepted under the newest ballot. It accepts entries in slot order and without gaps,
/// so a single slot number can acknowledge all of them.
struct Acceptor: Hashable, Sendable {
    private(set) var promised: Ballot
    /// The newest ballot under which entries were accepted.
    private(set) var ballot = Ballot.zero
    private(set) var ballotFirstSlot: Slot
    /// The last slot up to which every slot from `ballotFirstSlot` on is accepted at `ballot`, or known to be chosen.
    private(set) var acceptedUpTo: Slot
    /// `accept` messages that arrived out of order, ascending by first slot. Limited to α messages and `Settings.bytesInFlightMax`.
    private(set) var outOfOrderAccepts: [Accept] = []
    private(set) var outOfOrderBytes = 0
    /// The chosen index that the heartbeats of `ballot` have announced.
    private(set) var announcedChosenUpTo = Slot.none
    /// The last slot that was dropped on arrival, because this replica or its table was too far behind.
    private(set) var droppedUpTo = Slot.none
    var voteCounter = FollowerVoteCounter()
    /// This follower's read lease. It ends when the follower makes a new promise or accepts a configuration.
    var readLease: HeldReadLease?

    init(promised: Ballot, chosenUpTo: Slot) {
        self.promised = promised
        ballotFirstSlot = chosenUpTo.next
        acceptedUpTo = chosenUpTo
    }

    /// What this replica may acknowledge once all its writes are synced.
    var pendingAcknowledgement: Acknowledgement { Acknowledgement(ballot: ballot, upTo: acceptedUpTo) }

    var earlyLearningUpTo: Slot { voteCounter.mark?.upTo ?? .none }

    mutating func promise(_ ballot: Ballot) {
        invariant(ballot > promised, "a promise never moves back")
        promised = ballot
        readLease = nil
    }

    /// Begins to accept at `ballot`. The log may already hold entries accepted at it, from before a restart.
    mutating func beginBallot(_ ballot: Ballot, first: Slot, chosenUpTo: Slot, in log: InMemoryLog) {
        self = Acceptor(promised: promised, chosenUpTo: chosenUpTo)
        self.ballot = ballot
        ballotFirstSlot = first
        skipChosenSlots(to: max(first.previous, chosenUpTo), in: log)
    }

    /// Moves `acceptedUpTo` to `slot`, up to which all is chosen, and then past following entries already accepted at this ballot.
    mutating func skipChosenSlots(to slot: Slot, in log: InMemoryLog) {
        acceptedUpTo = slot
        while let entry = log[acceptedUpTo.next], entry.ballot == ballot { acceptedUpTo = acceptedUpTo.next }
    }

    /// Stores the message's new entries in the log, and appends them to `accepted`.
    mutating func accept(_ message: Accept, into log: inout InMemoryLog, _ accepted: inout [SlottedEntry]) {
        invariant(message.ballot == promised, "nothing is accepted below the promise")
        for (offset, entry) in message.entries.enumerated() {
            let slot = message.first.advanced(by: offset)
            guard slot > acceptedUpTo else { continue }
            invariant(slot == acceptedUpTo.next, "the log of a ballot has no gap")
            invariant(entry.ballot == message.ballot, "an entry is accepted at the ballot that proposes it")
            acceptedUpTo = slot
            if case .configuration = entry.content { readLease = nil }
            log.store(entry, at: slot)
            accepted.append(SlottedEntry(slot: slot, entry: entry))
        }
    }

    /// Accepts the buffered out-of-order messages whose preceding slots have now arrived.
    mutating func acceptBufferedMessages(into log: inout InMemoryLog, _ accepted: inout [SlottedEntry]) {
        while let message = outOfOrderAccepts.first, message.first <= acceptedUpTo.next {
            outOfOrderBytes -= outOfOrderAccepts.removeFirst().entries.byteCount
            accept(message, into: &log, &accepted)
        }
    }

    /// Accepts the leader's own proposals, which need no message.
    mutating func acceptOwnProposals(_ entries: [SlottedEntry], into log: inout InMemoryLog) {
        for row in entries { log.store(row.entry, at: row.slot) }
        acceptedUpTo = entries.last?.slot ?? acceptedUpTo
    }

    mutating func bufferOutOfOrder(_ message: Accept, _ settings: Settings) {
        let bytes = message.entries.byteCount
        guard outOfOrderBytes + bytes <= settings.bytesInFlightMax, outOfOrderAccepts.count < settings.alpha,
            !outOfOrderAccepts.contains(where: { $0.first == message.first && $0.entries.count >= message.entries.count })
        else { return }
        outOfOrderAccepts.insert(message, at: outOfOrderAccepts.firstIndex { $0.first > message.first } ?? outOfOrderAccepts.count)
        outOfOrderBytes += bytes
    }

    mutating func recordDropped(upTo slot: Slot) { droppedUpTo = max(droppedUpTo, slot) }
    mutating func record(announcedChosenUpTo slot: Slot) { announcedChosenUpTo = max(announcedChosenUpTo, slot) }
}
