import DecreePaxos

extension Event {
    func text(_ vocabulary: Vocabulary) -> String {
        switch self {
        case .timeOut: return "times out"
        case .heartbeat: return "shows its life"
        case .nodeHeartbeat: return "renews the leases of its quiescent groups"
        case .command: return "takes a command"
        case .sync: return "syncs"
        case .restart(let kept, let keepsTable):
            return "crashes and starts again (\(kept) writes were on disk\(keepsTable ? "" : ", the table was not"))"
        case .ledgerRead: return "has read its ledger for a peer"
        case .readBegins(let required): return "is asked to read (slot \(required) was applied somewhere)"
        case .confirmationBegins: return "asks a quorum to confirm the read"
        case .leasesBegin: return "begins to use leases"
        case .streamCloses: return "loses the stream to its leader"
        case .handover: return "shall give leadership away"
        case .membersWanted: return "is asked for the next members"
        case .receive(let number):
            let packet = vocabulary.messages[number]
            return "receives from \(packet.senderText) \(packet.text)"
        }
    }
}

extension Message {
    var text: String {
        switch self {
        case .introduction: "introduction"
        case .preVote(let message): "pre-vote(\(message.ballot))"
        case .preVoteReply(let message):
            "pre-vote reply(\(message.ballot): \(message.isGranted ? "yes" : "no"), promised \(message.promised))"
        case .prepare(let message):
            "prepare(\(message.ballot) from slot \(message.from)" + (message.releasedBallot.map { ", released \($0))" } ?? ")")
        case .promise(let message):
            "promise(\(message.ballot), chosen up to \(message.chosenUpTo), accepted [\(message.entries.map(\.text).joined(separator: ", "))])"
        case .rejection(let message): "rejection(\(message.ballot), promised \(message.promised))"
        case .accept(let message):
            "accept([\(message.rows.map(\.text).joined(separator: ", "))], chosen up to \(message.chosenUpTo))"
        case .accepted(let message):
            "accepted(\(message.acknowledgement.ballot) up to \(message.acknowledgement.upTo)\(message.hasGap ? ", with a gap)" : ")")"
        case .heartbeat(let message):
            "heartbeat(\(message.ballot), chosen up to \(message.chosenUpTo), sent at \(message.sentAt.nanoseconds / Scenario.unit))"
        case .heartbeatReply(let message):
            "heartbeat reply(\(message.ballot), acknowledged \(message.acknowledgement.ballot) up to \(message.acknowledgement.upTo), "
                + "of \(message.sentAt.nanoseconds / Scenario.unit))"
        case .fetch(let message): "fetch(\(message.from)...\(message.through))"
        case .chosenEntries(let message): "chosen entries([\(message.rows.map(\.text).joined(separator: ", "))])"
        case .handover(let message): "handover(\(message.ballot), holders \(message.leaseHolders))"
        case .mark(let message): "mark(\(message.ballot), up to \(message.upTo), holders \(message.leaseHolders))"
        case .readGrant(let message):
            "read grant(\(message.ballot), from \(message.probe.nanoseconds / Scenario.unit), needs \(message.requiredSlot))"
        }
    }
}

extension SlottedEntry {
    var text: String { "slot \(slot) = \(entry.content.text) @\(entry.ballot)" }
}

extension Entry.Content {
    var text: String {
        switch self {
        case .noOperation: "no-op"
        case .command(let bytes): "command \(bytes.map { "\($0)" }.joined(separator: "."))"
        case .configuration(let configuration): "configuration \(configuration.number)"
        case .settings(let settings): "feature level \(settings.level)"
        }
    }
}

extension LedgerWrite {
    var text: String {
        var parts: [String] = []
        if let promise { parts.append("promise \(promise)") }
        parts += entries.map(\.text)
        if let chosenUpTo { parts.append("chosen up to \(chosenUpTo)") }
        return parts.isEmpty ? "nothing new" : parts.joined(separator: ", ")
    }
}

extension Accept {
    var rows: [SlottedEntry] { entries.numbered(from: first) }
}

extension ChosenEntries {
    var rows: [SlottedEntry] { entries.numbered(from: first) }
}

extension [Entry] {
    fileprivate func numbered(from first: Slot) -> [SlottedEntry] {
        enumerated().map { SlottedEntry(slot: first.advanced(by: $0.offset), entry: $0.element) }
    }
}
