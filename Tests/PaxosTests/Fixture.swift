import DecreePaxos

/// A few replicas that the test controls: it decides when messages arrive and writes are synced, and what time it is.
struct Fixture {
    var groups: [Group] = []
    var ledgers: [LedgerModel] = []
    /// Writes that the cores have requested and that are not synced yet.
    var unsynced: [LedgerWrite?] = []
    /// Replicas whose ledger does not complete any write.
    var stalled: Set<NodeID> = []
    /// Replicas whose table does not apply anything.
    var stuck: Set<NodeID> = []
    /// The starvation factor of each starved node. It is also that node's backoff factor.
    var starvationFactor: [NodeID: Int64] = [:]
    var mail: [Envelope] = []
    var notices: [Notice] = []
    var applied: [[SlottedEntry]] = []
    var needs: [(node: NodeID, need: RequiredSnapshot)] = []
    var now = Instant.zero
    let settings: Settings
    /// The feature level that each node's program supports, from the node's next start on.
    var supportedLevels: [FeatureLevel]
    /// All nodes. Each has a replica, whether it is a member or not.
    let members: [NodeID]
    /// Where the cluster file places replicas. Nil means everywhere.
    private let placed: [NodeID]?
    /// Nodes whose program draws a random number at each start.
    var drawing: Set<NodeID>
    /// Each node's shared leases, if groups may become quiescent. A restart replaces them.
    var leases: [NodeID: NodeLeases] = [:]
    private let quiesces: Bool
    private var lastNumber: UInt32 = 0

    init(
        _ count: UInt16 = 3, settings: Settings = Settings(), supporting level: FeatureLevel = .floor, isBootstrapped: Bool = true,
        beginsAtFloor: Bool = true,
        origins: [BootstrapOrigin] = [], drawing: Set<NodeID> = [], placed: [NodeID]? = nil, firstMembers: [NodeID]? = nil,
        quiesces: Bool = false
    ) throws {
        self.quiesces = quiesces
        self.placed = placed
        self.drawing = drawing
        self.settings = settings
        members = (1...count).map { NodeID(rawValue: $0) }
        supportedLevels = members.map { _ in level }
        for node in members {
            ledgers.append(LedgerModel(incarnation: Self.incarnation(node), origin: origins.isEmpty ? .empty : origins[ledgers.count]))
            unsynced.append(nil)
            applied.append([])
        }
        if isBootstrapped {
            let genesis = genesis.filter { firstMembers?.contains($0.node) ?? true }
            let floor = ChosenSettings(slot: Slot(1), settings: ReplicatedSettings(level: .floor, alpha: settings.alpha))
            for index in genesis.map({ index($0.node) }) {
                if beginsAtFloor { ledgers[index].settings = [floor] }
                try ledgers[index].commit(
                    LedgerWrite(
                        number: 1, membership: Membership(stage: .bootstrapped, genesis: genesis),
                        configurations: [ChosenConfiguration(slot: .none, configuration: Configuration(number: 1, members: genesis))]))
            }
        }
        for node in members { groups.append(makeGroup(node)) }
        for node in members { restart(node) }
    }

    static func incarnation(_ node: NodeID) -> Incarnation { Incarnation(rawValue: UInt64(node.rawValue) + 100) }

    var genesis: [Configuration.Member] { members.map { Configuration.Member(node: $0, incarnation: Self.incarnation($0)) } }

    private func makeGroup(_ node: NodeID, table: Slot? = nil, rolledUpTo: Slot? = nil, aloneFor: TimeSpan = .zero) -> Group {
        let ledger = ledgers[index(node)]
        var settings = settings
        settings.supportedLevel = supportedLevels[index(node)]
        let table = table ?? ledger.chosenUpTo
        return Group(
            state: ledger.state(node: node, appliedUpTo: table), appliedUpTo: table, rolledUpTo: rolledUpTo,
            firstMembers: placed ?? members,
            otherNodes: placed.map { placed in members.filter { !placed.contains($0) } } ?? [],
            preferredLeader: nil, settings: settings, heartbeatID: leases[node]?.heartbeatID(9), earlierProcessesEndedBy: now - aloneFor,
            at: now)
    }

    func index(_ node: NodeID) -> Int { Int(node.rawValue) - 1 }

    subscript(node: NodeID) -> Group { groups[index(node)] }

    func identity(_ node: NodeID) -> ReplicaIdentity { self[node].identity }

    /// Restarts the process from what its disk holds.
    /// - Parameters:
    ///   - table: The table's slot, if the ledger can't bring it up to date.
    ///   - rolledUpTo: The slot up to which the table has applied the ledger's rows again, if some are still missing.
    ///   - aloneFor: How long ago the earlier process ended.
    mutating func restart(_ node: NodeID, table: Slot? = nil, rolledUpTo: Slot? = nil, aloneFor: TimeSpan = .zero) {
        let index = index(node)
        lastNumber += 1
        if quiesces { leases[node] = NodeLeases(process: UInt64(lastNumber), settings: settings) }
        ledgers[index].start(number: drawing.contains(node) ? lastNumber : 0)
        unsynced[index] = nil
        groups[index] = makeGroup(node, table: table, rolledUpTo: rolledUpTo, aloneFor: aloneFor)
    }

    /// Lets `leader` send heartbeats, and delivers everything that results.
    mutating func beat(_ leader: NodeID, times: Int) throws {
        for _ in 0..<times {
            pass(settings.heartbeatInterval)
            tick(leader)
            try settle()
        }
    }

    @discardableResult
    mutating func step(_ node: NodeID, _ input: Input) -> Output {
        let index = index(node)
        leases[node]?.remove(&groups[index])
        let output = groups[index].step(
            input, at: now, nodeBackoff: starvationFactor[node] ?? 1, nodeStarvation: starvationFactor[node] ?? 1)
        leases[node]?.add(groups[index])
        mail.append(contentsOf: output.messages)
        notices.append(contentsOf: output.notices)
        if let write = output.write {
            if unsynced[index] == nil { unsynced[index] = write } else { unsynced[index]?.merge(write) }
        }
        if let need = output.snapshotWanted { needs.append((node, need)) }
        for request in output.reads {
            var bytes = 0
            let rows = ledgers[index].rows(from: request.from, through: request.through).prefix { row in
                defer { bytes += row.entry.byteCount }
                return bytes == 0 || bytes + row.entry.byteCount <= settings.messageBytesMax
            }
            step(node, .ledgerRead(request, LedgerReadResult(entries: Array(rows), compactedUpTo: ledgers[index].compactedUpTo)))
        }
        if !stuck.contains(node), let last = output.apply.last {
            applied[index].append(contentsOf: output.apply)
            step(node, .applied(upTo: last.slot))
        }
        return output
    }

    @discardableResult
    mutating func handle(_ message: Message, from sender: NodeID, at receiver: NodeID) -> Output {
        step(receiver, .received(Envelope(from: identity(sender), to: identity(receiver), configuration: 1, message: message)))
    }

    mutating func sync(_ node: NodeID, within time: TimeSpan = .zero) throws {
        guard let write = unsynced[index(node)] else { return }
        unsynced[index(node)] = nil
        try ledgers[index(node)].commit(write)
        step(node, .ledgerSynced(SyncReceipt(committed: write, within: time)))
    }

    mutating func pass(_ span: TimeSpan) { now = now + span }

    /// Delivers messages and syncs writes until nothing is left to do. Messages for which `isLost` returns true do not arrive.
    mutating func settle(losing isLost: (Envelope) -> Bool = { _ in false }) throws {
        while !mail.isEmpty || members.contains(where: { unsynced[index($0)] != nil && !stalled.contains($0) }) {
            let envelopes = mail
            mail = []
            for envelope in envelopes where !isLost(envelope) { step(envelope.to.node, .received(envelope)) }
            for node in members where !stalled.contains(node) { try sync(node) }
        }
    }

    /// Waits until every replica's election timeout has passed, and lets `node` become a candidate first.
    mutating func elect(_ node: NodeID, losing isLost: (Envelope) -> Bool = { _ in false }) throws {
        let backoff = groups.map { $0.ownBackoffFactor(at: now) }.max() ?? 1
        pass(settings.electionTimeout * backoff + settings.electionJitter)
        step(node, .ticked(random: 0))
        try settle(losing: isLost)
    }

    mutating func propose(_ texts: [String], at node: NodeID, stamp: UInt64 = 1, origins: [NodeID] = []) {
        step(node, .proposed(texts.map { Array($0.utf8) }, stamp: Stamp(rawValue: stamp), origins: origins))
    }

    mutating func tick(_ node: NodeID) { step(node, .ticked(random: 0)) }
}

extension Fixture {
    init(leader: NodeID) throws {
        try self.init()
        try elect(leader)
    }
}

let n1 = NodeID(rawValue: 1)
let n2 = NodeID(rawValue: 2)
let n3 = NodeID(rawValue: 3)
