import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DecreeVirtualWorld

/// One process of a node, from its start to its end, with an event loop that can be paused.
final class Life: TimingPort {
    unowned let machine: Machine
    unowned let world: World
    let boot: UInt64
    private(set) var server: ShardServer!
    private let roles = PublishedRoles()
    private lazy var rounds: RoundExchange = .init(
        process: boot, roles: roles, now: { [unowned self] in now },
        wake: { [unowned self] in after(max($0 - now, .milliseconds(1))) { [unowned self] in rounds.timerFired() } },
        send: { [unowned self] in send($0, to: $1) })
    private(set) var isOver = false
    private var isPaused = false
    private var backlog: [() -> Void] = []
    private var isIterationRequested = false
    private var wakeNumber: UInt64 = 0

    // Counters that detect a shard that spins without progress.
    private var idleIterations = 0
    private var windowStart = Instant.zero
    private var windowWakes = 0

    init(machine: Machine, boot: UInt64, recovered: LedgerState) {
        self.machine = machine
        self.boot = boot
        world = machine.world
        let table = SimulatedTable(life: self)
        server = ShardServer(
            settings: ShardServer.Settings(
                shard: world.shard, localNode: machine.node, clusterNodes: world.nodes, cluster: world.cluster, limits: world.limits),
            recovered: recovered, appliedUpTo: machine.disk.table.appliedUpTo, ledger: SimulatedLedger(life: self), table: table,
            snapshots: NoSnapshots(), procedures: QuickScripts(), network: self, timing: self, client: ShardClients.init,
            rounds: RoundBatcher(
                roles: roles, runAtEndOfIteration: { [unowned self] in after(world.random.span(1...30), $0) },
                beginRound: { [unowned self] in rounds.begin(for: $0, completion: $1) }))
        server.onEvent = { [unowned self] in if case .notice(let notice) = $0 { world.note("\(machine.node) \(notice)") } }
    }

    func end() {
        isOver = true
        backlog = []
    }

    /// Runs `body` on the process's event loop, now or after a pause, but never after the process has ended.
    func perform(_ body: @escaping () -> Void) {
        if isOver { return }
        if isPaused { return backlog.append(body) }
        idleIterations = 0
        body()
    }

    func after(_ span: TimeSpan, _ body: @escaping () -> Void) {
        world.after(span) { [weak self] in self?.perform(body) }
    }

    var canTakeCommands: Bool { !isOver && !isPaused }

    func pause() {
        world.note("\(machine.node) pauses")
        isPaused = true
    }

    func goOn() {
        guard isPaused else { return }
        world.note("\(machine.node) goes on")
        isPaused = false
        let waiting = backlog
        backlog = []
        for body in waiting { perform(body) }
    }

    // MARK: TimingPort

    var now: Instant { machine.clock.local(world.now) }

    var wallClockStamp: Stamp { Stamp(rawValue: UInt64(1_800_000_000_000 + world.now.nanoseconds / 1_000_000 + machine.stampSkew)) }

    func random() -> UInt64 { world.random.next() }

    func scheduleEndOfIteration() {
        guard !isIterationRequested else { return }
        isIterationRequested = true
        world.after(world.random.span(1...30)) { [weak self] in
            guard let self else { return }
            let idle = idleIterations
            perform { [unowned self] in
                isIterationRequested = false
                idleIterations = idle + 1
                if idleIterations > 60 { world.fail("\(machine.node) keeps requesting iterations, and nothing happens") }
                server.endEventLoopIteration()
            }
        }
    }

    func wake(at instant: Instant) {
        wakeNumber += 1
        let number = wakeNumber
        guard instant != .distantFuture else { return }
        world.agenda.add(at: max(machine.clock.trueTime(of: instant), world.now + TimeSpan(nanoseconds: 1000))) { [weak self] in
            self?.perform { [weak self] in self?.wake(number) }
        }
    }

    private func wake(_ number: UInt64) {
        guard number == wakeNumber else { return }
        if world.now - windowStart > .milliseconds(10) {
            windowStart = world.now
            windowWakes = 0
        }
        windowWakes += 1
        if windowWakes > 500 { world.fail("\(machine.node) wakes \(windowWakes) times in 10 ms: a deadline that does not move") }
        server.wakeTimerFired()
    }
}

extension Life: NetworkPort {
    func flush() {}

    func send(_ envelope: Envelope, shard: ShardID) {
        world.network.sendDatagram(Link(from: machine.node, to: envelope.to.node)) { [receiver = world.machine(envelope.to.node)] in
            if let life = receiver.life { life.perform { life.server.received(envelope) } }
        }
    }

    fileprivate func send(_ message: RoundMessage, to node: NodeID) {
        world.roundMessageCount += 1
        world.network.sendDatagram(Link(from: machine.node, to: node)) { [sender = machine.node, receiver = world.machine(node)] in
            if let life = receiver.life { life.perform { life.rounds.received(message, from: sender) } }
        }
    }

    func send(_ message: ServiceMessage, to node: NodeID, shard: ShardID) {
        guard !world.isLost(message, machine.node, node) else { return }
        world.network.stream(Link(from: machine.node, to: node)) { [sender = machine.node, receiver = world.machine(node)] in
            if let life = receiver.life { life.perform { life.server.received(message, from: sender) } }
        }
    }
}
