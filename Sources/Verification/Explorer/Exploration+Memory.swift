import DecreePaxos

/// Records each turn in the replica's history variables, and checks the properties that involve only one replica.
extension Exploration {
    func remember(_ turn: Turn, _ event: Event) throws -> ReplicaState {
        var state = turn.state
        if case .restart = event { endProcess(&state) }
        if case .receive(let message) = event, let envelope = vocabulary.messages[message].envelope { forgetLost(&state, envelope) }
        for write in turn.synced {
            for row in write.entries { state.votes |= try vocabulary.bit(of: row) }
        }
        if let slot = turn.synced.compactMap(\.chosenUpTo).last {
            try claim(state.ledger.rows(from: Slot(1), through: slot), &state)
        }
        try claim(turn.applied, &state)
        for packet in turn.packets where !isLost(packet) {
            let number = vocabulary.number(of: packet)
            let place = state.sent.firstIndex { $0 >= number } ?? state.sent.count
            if place < state.sent.count, state.sent[place] == number { continue }
            if let envelope = packet.envelope {
                try judge(envelope, &state)
                if scenario.losesRefusals, envelope.message.isRefusal { continue }
                // All replicas already know of this restart.
                if scenario.restartsAreKnown, case .introduction = envelope.message { continue }
            }
            state.sent.insert(number, at: place)
        }
        if let read = turn.served, let seen = read.seen, seen < read.required {
            throw Violation(
                property: "a read sees the table at slot \(seen), and slot \(read.required) had been applied somewhere before it began")
        }
        return state
    }

    private func isLost(_ packet: Packet) -> Bool {
        isOpeningOver && (scenario.deaf.contains(packet.receiver) || scenario.losesHeartbeats && packet.isGroupHeartbeat)
    }

    private func endProcess(_ state: inout ReplicaState) {
        for number in state.sent {
            if case .prepare(let message)? = vocabulary.messages[Int(number)].envelope?.message {
                state.stood = max(state.stood, message.ballot)
            }
        }
        // No replica accepts messages of an earlier process any more.
        if scenario.restartsAreKnown { state.sent = [] }
    }

    /// Drops messages to a replica's earlier boot once all replicas know its new boot. They would change nothing: the replica would only
    /// introduce itself again.
    private func forgetLost(_ state: inout ReplicaState, _ envelope: Envelope) {
        guard scenario.restartsAreKnown, case .introduction = envelope.message else { return }
        state.sent.removeAll { number in
            guard let receiver = vocabulary.messages[Int(number)].envelope?.to else { return false }
            return receiver.node == envelope.from.node && receiver.boot != envelope.from.boot
        }
    }

    private func claim(_ rows: [SlottedEntry], _ state: inout ReplicaState) throws {
        for row in rows { state.claimed |= try vocabulary.bit(of: Vocabulary.Value(row)) }
    }

    /// Checks that a message claims nothing that is not durable.
    private func judge(_ envelope: Envelope, _ state: inout ReplicaState) throws {
        let promise = state.ledger.promise
        switch envelope.message {
        case .promise(let message):
            guard message.ballot <= promise else {
                throw Violation(property: "\(message.ballot) is promised, and only \(promise) is durable")
            }
            // If the candidate already leads, the promise may report the candidate's own proposals back to it.
            for row in message.entries where row.entry.ballot < message.ballot {
                let bit = try vocabulary.bit(of: row)
                guard state.votes & bit == 0 else { continue }
                throw Violation(property: "slot \(row.slot) is reported as accepted at \(row.entry.ballot), and is not durable")
            }
        case .prepare(let message):
            guard message.ballot <= promise else {
                throw Violation(property: "\(message.ballot) is proposed, and only \(promise) is durable")
            }
            guard message.ballot > state.stood else {
                throw Violation(property: "a later life stands under the ballot \(message.ballot) again")
            }
        case .accept(let message):
            for row in message.rows { try propose(row, &state) }
        case .accepted(let message): try judge(message.acknowledgement, state)
        case .heartbeatReply(let message): try judge(message.acknowledgement, state)
        case .mark(let message):
            guard state.ledger[message.upTo]?.ballot == message.ballot else {
                throw Violation(property: "slot \(message.upTo) is marked at \(message.ballot), and is not durable")
            }
        case .chosenEntries(let message):
            try claim(message.rows, &state)
        case .introduction, .preVote, .preVoteReply, .rejection, .heartbeat, .fetch, .handover, .readGrant: break
        }
    }

    private func propose(_ row: SlottedEntry, _ state: inout ReplicaState) throws {
        let bit = try vocabulary.bit(of: row)
        let number = bit.trailingZeroBitCount
        for rival in Bits(state.proposed & vocabulary.rivals[number]) where vocabulary.votes[rival].ballot == row.entry.ballot {
            throw Violation(property: "the ballot \(row.entry.ballot) is used for two values of slot \(row.slot)")
        }
        state.proposed |= bit
    }

    private func judge(_ acknowledgement: Acknowledgement, _ state: ReplicaState) throws {
        // This process has received nothing from that leader, so the acknowledgement claims nothing new.
        guard let heard = state.heard, heard.ballot == acknowledgement.ballot else { return }
        guard acknowledgement.ballot <= state.ledger.promise else {
            throw Violation(property: "accepted at \(acknowledgement.ballot), and only \(state.ledger.promise) is durable")
        }
        var slot = heard.first
        while slot <= acknowledgement.upTo {
            let isVoted = Bits(state.votes).contains {
                vocabulary.votes[$0].slot == slot && vocabulary.votes[$0].ballot == acknowledgement.ballot
            }
            guard isVoted || slot <= state.group.chosenUpTo && state.ledger[slot] != nil else {
                throw Violation(property: "slot \(slot) is acknowledged at \(acknowledgement.ballot), and is not durable")
            }
            slot = slot.next
        }
    }
}

extension Message {
    /// Whether the message tells a candidate or a leader of a higher ballot.
    fileprivate var isRefusal: Bool {
        switch self {
        case .rejection: true
        case .preVoteReply(let message): !message.isGranted
        default: false
        }
    }
}
