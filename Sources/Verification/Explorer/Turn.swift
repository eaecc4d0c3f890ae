import DecreePaxos

/// One event at one replica: the core's step, and the handling of its output.
struct Turn {
    private(set) var state: ReplicaState
    /// Sent in this turn.
    private(set) var packets: [Packet] = []
    /// Made durable in this turn.
    private(set) var synced: [LedgerWrite] = []
    /// Applied in this turn, and so considered chosen.
    private(set) var applied: [SlottedEntry] = []
    private(set) var received: Packet?
    private(set) var served: ReplicaState.Read?
    private let scenario: Scenario
    private let now: Instant

    init(_ state: ReplicaState, _ scenario: Scenario, at now: Instant) {
        self.state = state
        self.scenario = scenario
        self.now = now
    }

    mutating func carryOut(_ event: Event, message: Packet? = nil) throws(Violation) {
        switch event {
        case .timeOut:
            try step(.ticked(random: 0))
            if !packets.isEmpty { state.timeOuts += 1 }
        case .heartbeat:
            state.heartbeats += 1
            try step(.ticked(random: 0))
        case .nodeHeartbeat: send(state.leases?.tick(at: now, backoff: scenario.nodeBackoff))
        case .command:
            state.commands += 1
            let node = state.group.identity.node.rawValue
            let origins = scenario.origins.map { scenario.members[$0] }
            // Clocks differ. A node with a higher number has newer stamps.
            try step(.proposed([[UInt8(node), state.commands]], stamp: Stamp(rawValue: UInt64(node)), origins: origins))
        case .sync(let count): try sync(count)
        case .restart(let kept, let keepsTable): try restart(kept, keepsTable)
        case .ledgerRead:
            let request = state.ledgerReads.removeFirst()
            let rows = state.ledger.rows(from: request.from, through: request.through)
            try step(.ledgerRead(request, LedgerReadResult(entries: rows, compactedUpTo: .none)))
        case .readBegins(let required): try beginRead(required)
        case .confirmationBegins: try beginConfirmation()
        case .handover:
            state.handovers += 1
            try step(.handoverWanted)
        case .leasesBegin: try step(.readModeChanged(.lease))
        case .streamCloses: if let leader = state.group.leader { try step(.streamClosed(leader)) }
        case .membersWanted:
            state.changes += 1
            try step(.membersWanted((scenario.nextMembers ?? []).map { scenario.members[$0] }))
        case .receive:
            received = message
            switch message {
            case .group(let envelope):
                handle(envelope.message)
                try step(.received(envelope))
            case .node(.round(let message), let sender, _): handle(message, from: sender)
            case .node(let message, let sender, _): send(state.leases?.received(message, from: sender, at: now))
            case nil: break
            }
        }
    }

    /// Sends the node's messages, but wakes no group, since safety must not depend on that. Other messages can wake it at any time.
    private mutating func send(_ output: NodeLeases.Output?) {
        for (message, receiver) in output?.messages ?? [] {
            packets.append(.node(scenario.hasReadLeases ? message : message.withoutProbes, from: state.group.identity.node, to: receiver))
        }
    }

    private mutating func handle(_ message: Message) {
        let (ballot, first): (Ballot, Slot)
        switch message {
        case .accept(let message):
            ballot = message.ballot
            first = message.ballotFirstSlot
        case .heartbeat(let message):
            ballot = message.ballot
            first = message.ballotFirstSlot
        default: return
        }
        if state.heard.map({ $0.ballot < ballot }) ?? true { state.heard = ReplicaState.Heard(ballot: ballot, first: first) }
    }

    private mutating func step(_ input: Input) throws(Violation) {
        let promised = state.group.promised
        var leases = state.leases
        leases?.remove(&state.group)
        let output = state.group.step(input, at: now)
        leases?.add(state.group)
        state.leases = leases
        guard state.group.promised >= promised else {
            throw Violation(property: "a promise moved back from \(promised) to \(state.group.promised)")
        }
        if state.group.isWitness, output.status.isCandidate { throw Violation(property: "a witness asks for votes") }
        for notice in output.notices {
            if case .isNotMember(let reason) = notice, scenario.nextMembers?.contains(node) ?? true {
                throw Violation(property: "a replica that lost nothing is no member: \(reason)")
            }
        }
        for envelope in output.messages { packets.append(.group(envelope.simplified(keepsProbe: scenario.hasReadLeases))) }
        if let write = output.write { state.pending.append(write) }
        renumber()
        // A duplicate of a pending request has the same answer, so only one is kept.
        for request in output.reads where !state.ledgerReads.contains(request) { state.ledgerReads.append(request) }
        applied += output.apply
        if let last = output.apply.last { state.handed = last.slot }
        if state.handed > state.table { try step(.applied(upTo: state.handed)) }
        settleRead()
        if scenario.disks[node] == .immediate, !state.pending.isEmpty { try sync(state.pending.count) }
    }

    private var node: Int { Int(state.group.identity.node.rawValue) - 1 }

    private mutating func sync(_ count: Int) throws(Violation) {
        try commit(count)
        let receipt = SyncReceipt(committed: state.pending[count - 1])
        state.pending.removeFirst(count)
        try step(.ledgerSynced(receipt))
    }

    private mutating func renumber() {
        let offset = state.group.renumberWrites()
        if offset > 0 { state.pending = state.pending.map { $0.renumbered(by: offset) } }
    }

    private mutating func commit(_ count: Int) throws(Violation) {
        for write in state.pending.prefix(count) {
            try state.ledger.commit(write)
            synced.append(write)
        }
    }

    private mutating func restart(_ kept: Int, _ keepsTable: Bool) throws(Violation) {
        try commit(kept)
        let old = state.group.identity
        let table = keepsTable ? max(state.table, state.ledger.chosenUpTo) : state.ledger.chosenUpTo
        guard table <= state.ledger.last else { throw Violation(property: "the table holds \(table), and the ledger ends below") }
        state.pending = []
        state.ledgerReads = []
        state.read = nil
        state.heard = nil
        let identity = ReplicaIdentity(node: old.node, incarnation: old.incarnation, boot: Boot(rawValue: old.boot.rawValue + 1))
        state.leases = scenario.leases(of: identity)
        state.group = Group(
            state: state.ledger.state(of: identity, in: scenario, appliedUpTo: table), appliedUpTo: table,
            firstMembers: scenario.members, preferredLeader: nil, settings: scenario.settings, heartbeatID: state.leases?.heartbeatID(0),
            at: now)
        guard state.group.promised >= state.ledger.promise else {
            throw Violation(property: "a later life has forgotten the promise of \(state.ledger.promise)")
        }
        state.rounds = ReplicaState.rounds(of: state.group)
        state.handed = table
        // A peer that never restarts is introduced immediately. Messages to and from it are the same as before it sent anything.
        for node in 0..<Scenario.nodeCount where scenario.members[node] != old.node && scenario.restartsMax[node] == 0 {
            _ = state.group.step(.received(scenario.introduction(of: scenario.identity(1, of: node), to: identity)), at: now)
        }
        _ = state.group.step(scenario.streamsChanged(at: node), at: now)
        applied = state.ledger.rows(from: Slot(1), through: table)
    }
}

// MARK: Reads, as `Replica` does them

extension Turn {
    private mutating func beginRead(_ required: Int) throws(Violation) {
        let holdsLease = now < state.readsUntil
        guard let ballot = state.group.status.ballotForReads, state.group.leads != nil || holdsLease else { return }
        state.reads += 1
        state.read = ReplicaState.Read(
            ballot: ballot, arrivedAt: now, needs: state.group.horizon, required: Slot(UInt64(required)),
            awaitedQuorum: holdsLease ? nil : state.group.readQuorum)
        settleRead()
    }

    private mutating func beginConfirmation() throws(Violation) {
        guard let quorum = state.read?.awaitedQuorum else { return }
        state.read?.isConfirming = true
        guard state.group.level.hasRounds else { return try step(.leadershipCheckWanted) }
        for (message, receiver) in state.rounds.begin(for: [ShardQuorum(shard: Self.shard, quorum: quorum)], at: now).messages {
            packets.append(.node(.round(message), from: state.group.identity.node, to: receiver))
        }
    }

    private static let shard = ShardID(rawValue: 1)

    private mutating func handle(_ message: RoundMessage, from sender: NodeID) {
        switch message {
        case .request(let round, _):
            let votes = [ShardVote(shard: Self.shard, vote: state.group.status.readVote)]
            packets.append(.node(.round(.reply(round, votes: votes)), from: state.group.identity.node, to: sender))
        case .reply(let round, let votes):
            // A replica has one read at a time, so that read waits for the last round.
            let results = state.rounds.received(votes, in: round, from: sender, at: now).results
            guard state.read?.isConfirming == true, results.contains(where: { $0.round >= state.rounds.lastRound }) else { return }
            state.read?.awaitedQuorum = nil
            settleRead()
        }
    }

    /// Reads the table as early as possible, and answers once the read is confirmed. A round's quorum may be outdated by then.
    private mutating func settleRead() {
        guard var read = state.read.take(), state.group.status.ballotForReads == read.ballot else { return }
        if read.seen == nil, state.handed >= read.needs { read.seen = state.handed }
        if read.isConfirming, !state.group.level.hasRounds, let quorum = read.awaitedQuorum {
            guard quorum == state.group.readQuorum else { return }
            if state.group.quorumConfirmedAt ?? .zero > read.arrivedAt { read.awaitedQuorum = nil }
        }
        if read.seen != nil, read.awaitedQuorum == nil { served = read } else { state.read = read }
    }
}

extension LedgerWrite {
    func renumbered(by offset: UInt64) -> LedgerWrite {
        LedgerWrite(
            number: number - offset, promise: promise, entries: entries, chosenUpTo: chosenUpTo, membership: membership,
            configurations: configurations)
    }
}

extension Envelope {
    /// Removes probes. The exploration does not cover the freshness of followers' tables, and only read leases need a reply's probe.
    /// The replies also lose their feature level and reach, so no group goes beyond the floor here.
    fileprivate func simplified(keepsProbe: Bool) -> Envelope {
        switch message {
        case .heartbeat(let message):
            saying(
                .heartbeat(
                    Heartbeat(
                        ballot: message.ballot, ballotFirstSlot: message.ballotFirstSlot, chosenUpTo: message.chosenUpTo,
                        sentAt: message.sentAt,
                        lease: message.lease, lastAcknowledged: message.lastAcknowledged, echoedProbe: nil,
                        quiescenceOffer: message.quiescenceOffer)))
        case .heartbeatReply(let message):
            saying(
                .heartbeatReply(
                    HeartbeatReply(
                        ballot: message.ballot, sentAt: message.sentAt, acknowledgement: message.acknowledgement,
                        chosenUpTo: message.chosenUpTo,
                        appliedUpTo: message.appliedUpTo, probe: keepsProbe ? message.probe : .zero, isQuiescent: message.isQuiescent,
                        withholdsGrant: message.withholdsGrant)))
        default: self
        }
    }

    private func saying(_ message: Message) -> Envelope {
        Envelope(from: from, to: to, configuration: configuration, message: message)
    }
}

extension NodeMessage {
    fileprivate var withoutProbes: NodeMessage {
        switch self {
        case .heartbeat(let message):
            .heartbeat(
                NodeHeartbeat(
                    sentAt: message.sentAt, lease: message.lease, groups: message.groups, echoedProbe: nil,
                    withoutLease: message.withoutLease.map { GroupsWithoutLease(groups: $0.groups, echoedProbe: nil) }))
        case .reply(let message):
            .reply(NodeHeartbeatReply(sentAt: message.sentAt, groups: message.groups, probe: ProcessTime(process: 0, instant: .zero)))
        case .round: self
        }
    }
}
