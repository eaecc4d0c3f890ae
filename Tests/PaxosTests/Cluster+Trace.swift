import DecreePaxos

/// Formats the last events of a run as readable text.
extension Cluster {
    func describe(_ input: Input) -> String {
        switch input {
        case .received(let envelope): "hears \(envelope.from.node) \(describe(envelope.message))"
        case .proposed(let commands, _, _): "is given \(commands.count) commands"
        case .ticked: "ticks"
        case .ledgerSynced(let receipt): "has synced \(receipt.upTo)"
        case .applied(let slot): "has applied \(slot)"
        case .ledgerRead(let request, let rows): "has read \(request.from) to \(request.through): \(rows.entries.count) rows"
        case .snapshotInstalled(let snapshot): "has installed the snapshot at \(snapshot.slot)"
        case .snapshotNotFound: "finds no snapshot"
        case .replacementWanted(let node): "is asked to replace \(node)"
        case .membersWanted(let nodes): "is asked for the members \(nodes)"
        case .hasNoReplica(let node): "hears that \(node) has no replica"
        case .peerIsOpening(let node): "hears that \(node) opens its replica"
        case .freeSpaceChanged(let hasFreeSpace): hasFreeSpace ? "has room again" : "has no room"
        case .streamClosed(let node): "loses its stream to \(node)"
        case .streamsChanged(let nodes): "has streams with \(nodes)"
        case .readModeChanged(let reads): "is told to read by \(reads?.rawValue ?? "the default")"
        case .machinePauseDetected: "notices a pause"
        case .leadershipCheckWanted: "is asked to confirm"
        case .longCommandAnnounced: "expects a long command"
        case .quiescenceEndWanted: "is woken"
        case .handoverWanted: "is asked to hand over"
        }
    }

    private func describe(_ message: Message) -> String {
        switch message {
        case .introduction(let message): "introduction(\(message.stage))"
        case .preVote(let message): "preVote(\(message.ballot))"
        case .preVoteReply(let message): "preVoteReply(\(message.ballot) \(message.isGranted))"
        case .prepare(let message): "prepare(\(message.ballot) from \(message.from))"
        case .promise(let message):
            "promise(\(message.ballot) chosen \(message.chosenUpTo) part \(message.part)/\(message.parts) \(message.entries.map { "\($0.slot)@\($0.entry.ballot)" }))"
        case .rejection(let message): "rejection(\(message.ballot) for \(message.promised))"
        case .accept(let message): "accept(\(message.ballot) \(message.first)+\(message.entries.count) chosen \(message.chosenUpTo))"
        case .accepted(let message):
            "accepted(\(message.acknowledgement.ballot) up to \(message.acknowledgement.upTo) gap \(message.hasGap))"
        case .heartbeat(let message): "heartbeat(\(message.ballot) chosen \(message.chosenUpTo))"
        case .heartbeatReply(let message): "heartbeatReply(\(message.ballot))"
        case .fetch(let message): "fetch(\(message.from)-\(message.through))"
        case .chosenEntries(let message): "chosenEntries(\(message.first)+\(message.entries.count))"
        case .handover(let message): "handover(\(message.ballot))"
        case .mark(let message): "mark(\(message.ballot), up to \(message.upTo))"
        case .readGrant(let message): "readGrant(\(message.ballot), needs \(message.requiredSlot))"
        }
    }
}
