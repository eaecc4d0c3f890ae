import DecreePaxos
import Testing

/// Groups with marks and read leases.
extension Fixture {
    /// The first node leads at `level`, all nodes have streams, and every replica has applied the whole log.
    static func steady(
        _ count: UInt16 = 3, reads: ReadMode = .everywhere, witness: NodeID? = nil, quiesces: Bool = false
    ) throws -> Fixture {
        var settings = Settings()
        settings.alpha = 64
        settings.reads = reads
        var fixture = try Fixture(count, settings: settings, supporting: .newest, isBootstrapped: witness == nil, quiesces: quiesces)
        if let witness { fixture.wipe(witness, incarnation: Incarnation(random: 1, isWitness: true).rawValue) }
        let members = fixture.members
        for node in members { fixture.step(node, .streamsChanged(with: members.filter { $0 != node })) }
        try fixture.run(for: 3_000)
        try #require(fixture.leaderOfAll() == members[0] && fixture[members[0]].level == .newest)
        // An idle leader would skip every other heartbeat.
        if !quiesces { fixture.propose(["first"], at: members[0]) }
        try fixture.run(for: 300)
        return fixture
    }

    func answersReads(_ node: NodeID) -> Bool { updated(node).answersReads(at: now) }

    var readers: [NodeID] { members.filter(answersReads) }

    /// Delivers everything else, and returns the messages for which `isHeld` is true.
    mutating func hold(_ isHeld: (Envelope) -> Bool) throws -> [Envelope] {
        var held: [Envelope] = []
        try settle(losing: { envelope in
            if isHeld(envelope) { held.append(envelope) }
            return isHeld(envelope)
        })
        try #require(!held.isEmpty)
        return held
    }

    mutating func beat(_ leader: NodeID, holding isHeld: (Envelope) -> Bool) throws -> [Envelope] {
        pass(settings.heartbeatInterval)
        tick(leader)
        return try hold(isHeld)
    }

    mutating func deliver(_ envelopes: [Envelope]) { for envelope in envelopes { step(envelope.to.node, .received(envelope)) } }

    /// Ticks the replicas at their deadlines, and checks their horizons, until `isDone`. Returns how long that took.
    @discardableResult
    mutating func wait(losing isLost: (Envelope) -> Bool = { _ in false }, until isDone: (Fixture) -> Bool) throws -> TimeSpan {
        let start = now
        try settle(losing: isLost)
        while true {
            let shown = groups.map(\.chosenUpTo).max() ?? .none
            for node in readers { try check(self[node].horizon >= shown, "\(node) answers reads without slot \(shown)") }
            if isDone(self) { return now - start }
            try check(now - start < .milliseconds(90_000), "the wait does not end")
            now = max(groups.map(\.deadline).min() ?? now, now + .milliseconds(1))
            for node in members where now >= self[node].deadline {
                tick(node)
                try settle(losing: isLost)
            }
        }
    }

    /// Returns how long it takes until the leader knows that a new command is chosen.
    @discardableResult
    mutating func write(at leader: NodeID, losing isLost: (Envelope) -> Bool = { _ in false }) throws -> TimeSpan {
        propose(["a"], at: leader)
        let slot = self[leader].lastSlot
        return try wait(losing: isLost) { $0[leader].chosenUpTo >= slot }
    }
}

extension Group {
    func answersReads(at now: Instant) -> Bool { readStatus.leaseHolds(at: now) && status.ballotForReads != nil }
}

extension Envelope {
    var isMark: Bool { if case .mark = message { true } else { false } }
    var isReadGrant: Bool { if case .readGrant = message { true } else { false } }

    func involves(_ node: NodeID) -> Bool { from.node == node || to.node == node }

    func bringsEntries(to node: NodeID) -> Bool {
        switch message {
        case .accept, .chosenEntries: to.node == node
        default: false
        }
    }
}
