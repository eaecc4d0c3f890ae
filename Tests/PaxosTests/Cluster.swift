import DecreeHashing
import DecreePaxos
import DecreeVirtualWorld

/// A group of replicas under virtual time. The cores are the production code. Disks, clocks and the network are models, and one seed
/// determines everything.
final class Cluster {
    let seed: UInt64
    let settings: Settings
    let members: [NodeID]
    let preferred: NodeID?
    var random: SeededRandom
    var faults: Faults
    let agenda = Agenda()
    let network: VirtualNetwork
    var time: Int64 { agenda.now.nanoseconds }
    private var violation: (any Error)?
    var nodes: [VirtualNode] = []
    var checks: Checks
    var reads: [PendingRead] = []
    var commandCount: UInt64 = 0
    /// Proposed commands whose client still waits for an answer.
    var proposed: [(slot: Slot, node: NodeID, ballot: Ballot, command: [UInt8])] = []
    /// The first slot that each ballot's leader has proposed.
    var firstSlots: [Ballot: Slot] = [:]
    /// The highest slot that any replica has ever considered chosen.
    var shownUpTo = Slot.none
    var hasFaults = true
    var digest: UInt64 = 0
    var trace: [String] = []
    let traceMax: Int
    var isTraced: Bool { traceMax > 0 }
    var eventCount = 0
    var readsAnswered = 0
    /// The lease duration that the last delivered heartbeat requested.
    var askedLease = TimeSpan.zero
    var staleChecked = 0
    /// Separate random numbers, so that losses do not change the other random choices of a seed.
    var losses: SeededRandom
    var lossCount = 0
    var snapshotCount = 0
    /// Separate random numbers for marks and read leases. Nil in a run without them.
    var distance: SeededRandom?
    var earlyChoices = 0
    var holdersChecked = 0

    struct PendingRead {
        let node: NodeID
        let life: Int
        let ballot: Ballot
        let startedLocally: Instant
        let needs: Slot
        let startedAt: Int64
    }

    init(seed: UInt64, hasLosses: Bool = false, isDistant: Bool = false, traceMax: Int = 0) {
        self.seed = seed
        losses = SeededRandom(seed: ~seed)
        self.traceMax = traceMax
        var random = SeededRandom(seed: seed)
        let count = random.isTrue(perMille: 250) ? 5 : 3
        var settings = Settings()
        settings.alpha = random.pick([8, 32, 128])
        settings.messageBytesMax = random.pick([200, 1000, 1 << 20])
        settings.bytesInFlightMax = settings.messageBytesMax * random.pick([4, 100])
        settings.retainedEntriesMax = random.pick([4, 50, 4096])
        settings.applyQueueEntriesMax = random.pick([32, 256, 4096])
        settings.reads = random.isTrue(perMille: 150) ? .quorum : .lease
        if isDistant { distance = SeededRandom(seed: Checksum.combine(seed, 1)) }
        if distance?.isTrue(perMille: 700) == true { settings.reads = .everywhere }
        members = (1...UInt16(count)).map { NodeID(rawValue: $0) }
        preferred = random.isTrue(perMille: 700) ? members[0] : nil
        network = VirtualNetwork(nodes: members, agenda: agenda, random: SeededRandom(seed: seed, .network))
        faults = Faults(&random, network)
        checks = Checks(alpha: settings.alpha)
        self.settings = settings
        nodes = members.map { VirtualNode(node: $0, incarnation: Incarnation(rawValue: random.next() | 1)) }
        self.random = random
        for node in members { schedule(after: 0...200 * Faults.millisecond) { try $0.start(node) } }
        schedule(at: Faults.millisecond) { try $0.command() }
        schedule(at: Faults.millisecond) { try $0.startRead() }
        schedule(at: 500 * Faults.millisecond) { try $0.injectFault() }
        if hasLosses { startLosses() }
    }

    func index(_ node: NodeID) -> Int { Int(node.rawValue) - 1 }

    func run(until end: Int64) throws {
        while time < end, let event = agenda.next(until: .distantFuture) {
            eventCount += 1
            event()
            if let violation { throw violation }
            try checkLeases()
            try checkHorizons()
        }
    }

    /// Schedules an event. If `index` names a node, the event is dropped when that node's current process ends.
    func schedule(at time: Int64, of index: Int? = nil, _ event: @escaping (Cluster) throws -> Void) {
        let life = index.map { nodes[$0].lifeCount }
        agenda.add(at: Instant(nanoseconds: time)) { [unowned self] in if life == index.map({ nodes[$0].lifeCount }) { perform(event) } }
    }

    func schedule(after delay: ClosedRange<Int64>, of index: Int? = nil, _ event: @escaping (Cluster) throws -> Void) {
        schedule(at: time + random.number(delay), of: index, event)
    }

    private func perform(_ event: (Cluster) throws -> Void) {
        do { try event(self) } catch { violation = error }
    }

    /// Adds a line to the trace. Callers build expensive lines only if `isTraced`.
    func record(_ line: String) {
        guard isTraced else { return }
        if trace.count >= traceMax * 2 { trace.removeFirst(traceMax) }
        trace.append("\(Double(time / 1000) / 1000) ms  \(line)")
    }

    func resume(_ index: Int) throws {
        for input in exchange(&nodes[index].waiting, with: []) { try feed(input, to: nodes[index].node) }
    }

    /// Runs one turn of a node: passes the input to its core, and carries out the output.
    func feed(_ input: Input, to node: NodeID) throws {
        let index = index(node)
        guard nodes[index].group != nil else { return }
        if nodes[index].pausedUntil > time {
            nodes[index].waiting.append(input)
            return
        }
        let now = nodes[index].local(time)
        if case .received(let envelope) = input, case .heartbeat(let message) = envelope.message {
            askedLease = min(message.lease, settings.lease)
        }
        let promisedBefore = nodes[index].group?.promised ?? .zero
        let chosenBefore = nodes[index].group?.chosenUpTo ?? .none
        guard let output = nodes[index].group?.step(input, at: now) else { return }
        guard let group = nodes[index].group else { return }
        if group.promised > promisedBefore { try checkGranted(index, promised: group.promised, input, output) }
        if isTraced { record("\(node) \(describe(input)) → promised \(group.promised) chosen \(group.chosenUpTo)") }
        try check(group.promised >= promisedBefore, "\(node)'s promise moved back")
        digest = Checksum.combine(digest, UInt64(bitPattern: time) ^ UInt64(node.rawValue) << 56)
        digest = Checksum.combine(digest, group.chosenUpTo.rawValue << 20 ^ group.promised.round)
        digest = Checksum.combine(digest, UInt64(output.messages.count) << 32 ^ UInt64(output.apply.count))
        if case .proposed = input { noteProposed(output, by: node) }
        if case .received(let envelope) = input, envelope.isMark, group.chosenUpTo > chosenBefore { earlyChoices += 1 }
        shownUpTo = max(shownUpTo, group.chosenUpTo)
        try carryOut(output, of: node)
        try checkLearned(index)
        try checkStaleness(index)
        wakeUp(index)
    }

    private func noteProposed(_ output: Output, by node: NodeID) {
        for row in output.write?.entries ?? [] {
            guard case .command(let command) = row.entry.content else { continue }
            proposed.append((row.slot, node, row.entry.ballot, command))
        }
    }

    private func carryOut(_ output: Output, of node: NodeID) throws {
        let index = index(node)
        for notice in output.notices {
            record("\(node) \(notice)")
            if case .leads(let ballot) = notice { try checks.leads(node, boot: nodes[index].ledger.boot, under: ballot) }
            if case .isNotMember(let reason) = notice, !nodes[index].isNewcomer {
                throw Violation(description: "\(node) became a stranger: \(reason)")
            }
        }
        for envelope in output.messages {
            try checkSent(envelope, index)
            network.sendDatagram(Link(from: node, to: envelope.to.node)) { [unowned self] in
                perform { try $0.feed(.received(envelope), to: envelope.to.node) }
            }
        }
        if let write = output.write {
            if nodes[index].gathered == nil { nodes[index].gathered = write } else { nodes[index].gathered?.merge(write) }
            writeNext(index)
        }
        for row in output.apply { try checks.applied(row, by: node) }
        nodes[index].applying.append(contentsOf: output.apply)
        applyNext(index)
        if output.snapshotWanted != nil { schedule(at: time + 1, of: index) { $0.fetchSnapshot(node) } }
        for request in output.reads {
            schedule(after: faults.applyDelay, of: index) { cluster in
                let ledger = cluster.nodes[index].ledger
                let rows = LedgerReadResult(
                    entries: ledger.rows(from: request.from, through: request.through), compactedUpTo: ledger.compactedUpTo)
                try cluster.feed(.ledgerRead(request, rows), to: node)
            }
        }
    }

    private func wakeUp(_ index: Int) {
        guard let deadline = nodes[index].group?.deadline else { return }
        let wake = nodes[index].wake(deadline)
        guard wake < nodes[index].wakesAt, wake != .max else { return }
        let at = max(wake, time + 1) + random.number(0...3 * Faults.millisecond)
        nodes[index].wakesAt = at
        schedule(at: at, of: index) { cluster in
            guard cluster.time >= cluster.nodes[index].wakesAt else { return }
            cluster.nodes[index].wakesAt = .max
            try cluster.feed(.ticked(random: cluster.random.next()), to: cluster.members[index])
        }
    }
}
