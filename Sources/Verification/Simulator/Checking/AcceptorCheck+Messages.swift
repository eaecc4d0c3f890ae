import DecreePaxos

/// Checks what an acceptor sends against what it has made durable and what is chosen.
extension AcceptorCheck {
    mutating func record(_ message: Message) {
        switch message {
        case .accept(let message): record(message.ballot, message.ballotFirstSlot)
        case .heartbeat(let message): record(message.ballot, message.ballotFirstSlot)
        case .prepare(let message):
            guard asked.map({ $0.ballot <= message.ballot }) ?? true else { return }
            asked = (message.ballot, asked.map { $0.ballot == message.ballot ? max($0.from, message.from) : message.from } ?? message.from)
        default: break
        }
    }

    private mutating func record(_ ballot: Ballot, _ first: Slot) {
        if leader.map({ $0.ballot < ballot }) ?? true { leader = (ballot, first) }
    }

    mutating func sends(_ message: Message, _ votes: inout Votes) -> String? {
        switch message {
        case .promise(let message): check(message, &votes)
        case .prepare(let message): check(message, &votes)
        case .accept(let message): check(message, &votes)
        case .accepted(let message): check(message.acknowledgement, votes)
        case .mark(let message): check(Acknowledgement(ballot: message.ballot, upTo: message.upTo), votes)
        case .heartbeat(let message): claim(message.chosenUpTo, votes)
        case .heartbeatReply(let message): check(message.acknowledgement, votes) ?? claim(message.chosenUpTo, votes)
        case .chosenEntries(let message): check(message, votes)
        case .introduction, .preVote, .preVoteReply, .rejection, .fetch, .handover, .readGrant: nil
        }
    }

    private func claim(_ slot: Slot, _ votes: Votes) -> String? {
        slot > votes.chosenUpTo ? "agreement: slot \(slot) is said to be chosen, and no quorum holds what is up to it" : nil
    }

    private mutating func check(_ message: Prepare, _ votes: inout Votes) -> String? {
        if message.ballot > promise { return "promises: \(message.ballot) is proposed before it is synced" }
        if let candidacy, candidacy.ballot == message.ballot, candidacy.process != process {
            return "promises: \(message.ballot) is used in two lives"
        }
        candidacy = (message.ballot, process)
        votes.prepares(message.ballot, from: message.from, by: voter)
        return nil
    }

    private mutating func check(_ message: Accept, _ votes: inout Votes) -> String? {
        // The leader's marks are checked like acknowledgements.
        record(message.ballot, message.ballotFirstSlot)
        if message.ballot > promise { return "promises: entries are proposed at \(message.ballot) before it is synced" }
        for (offset, entry) in message.entries.enumerated() {
            if let problem = votes.proposed(SlottedEntry(slot: message.first.advanced(by: offset), entry: entry)) { return problem }
        }
        return claim(message.chosenUpTo, votes)
    }

    private func check(_ message: ChosenEntries, _ votes: Votes) -> String? {
        for (offset, entry) in message.entries.enumerated() {
            let row = SlottedEntry(slot: message.first.advanced(by: offset), entry: entry)
            if !votes.isChosen(row) { return "agreement: \(entry) is handed on as chosen at slot \(row.slot), and no quorum holds it" }
        }
        return claim(message.chosenUpTo, votes)
    }

    /// The promise has to report every durable acceptance from the slot that the candidate asked for, and nothing else.
    private mutating func check(_ message: Promise, _ votes: inout Votes) -> String? {
        if message.ballot > promise { return "promises: \(message.ballot) is promised before it is synced" }
        if promising.map({ $0 != (message.ballot, message.chosenUpTo, message.parts) }) ?? true {
            promising = (message.ballot, message.chosenUpTo, message.parts)
            reported = [:]
        }
        votes.promises(message.ballot, by: voter)
        // Entries accepted at the promised ballot itself need no report: the ballot's leader proposed them.
        for row in message.entries where row.entry.ballot != message.ballot && self.row(at: row.slot) != row.entry {
            return "durability: slot \(row.slot) is reported as \(row.entry), and is not synced"
        }
        reported[message.part] = message.entries.map(\.slot)
        guard reported.count == message.parts, let asked, asked.ballot == message.ballot else { return claim(message.chosenUpTo, votes) }
        var next = reported.values.flatMap { $0 }.sorted()[...]
        var slot = max(asked.from, message.chosenUpTo.next)
        while slot <= lastSlot {
            defer { slot = slot.next }
            next = next.drop { $0 < slot }
            guard let row = row(at: slot), row.ballot != message.ballot, next.first != slot else { continue }
            return "promises: \(message.ballot) is promised without reporting slot \(slot), accepted at \(row.ballot)"
        }
        return claim(message.chosenUpTo, votes)
    }

    /// Every slot from the ballot's first slot on has to be durable, either at that ballot or with the chosen value.
    private mutating func check(_ message: Acknowledgement, _ votes: Votes) -> String? {
        guard message.ballot > .zero, message.upTo > .none else { return nil }
        if message.ballot > promise { return "promises: accepted at \(message.ballot), and only \(promise) is synced" }
        guard let leader, leader.ballot == message.ballot else { return nil }
        var slot = found.ballot == message.ballot ? max(found.upTo.next, leader.first) : leader.first
        while slot <= message.upTo {
            defer { slot = slot.next }
            // A slot without a row is fine if an installed snapshot covers it: a snapshot holds only chosen entries.
            let isDurable =
                row(at: slot).map {
                    $0.ballot == message.ballot || slot <= installedUpTo || votes.isChosen(SlottedEntry(slot: slot, entry: $0))
                }
                ?? (slot <= installedUpTo && slot <= votes.chosenUpTo)
            if !isDurable {
                return "durability: slot \(slot) is acknowledged at \(message.ballot) up to \(message.upTo) before it is synced"
            }
        }
        if found.ballot != message.ballot || found.upTo < message.upTo { found = message }
        return nil
    }
}
