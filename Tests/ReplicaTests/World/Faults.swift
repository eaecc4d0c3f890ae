import DecreePaxos
import DecreeReplica
import DecreeVirtualWorld

/// Injects random faults until it is stopped.
final class Faults: FaultSource {
    private unowned let world: World
    let network: VirtualNetwork
    var random: SeededRandom
    private var isOver = false
    private let pace: ClosedRange<Int64>
    private let jumpsClocks: Bool

    init(world: World) {
        self.world = world
        (network, random) = (world.network, SeededRandom(seed: world.seed, .faults))
        pace = random.pick([50...400, 200...900, 600...2_000])
        jumpsClocks = random.isTrue(perMille: 250)
        network.jitter = random.pick([100...500, 200...3_000, 1_000...20_000])
        network.lossPerMille = random.pick([0, 0, 10, 100])
        network.doublingPerMille = random.pick([0, 20, 100])
    }

    func start() { scheduleNext() }

    /// Ends all faults.
    func stop() {
        isOver = true
        world.note("all is well from here on")
        network.heal()
        network.quieten()
        for machine in world.machines {
            machine.ledgerDelay = 100...2_000
            machine.tableDelay = 20...600
            machine.life?.goOn()
            machine.start()
        }
    }

    private func scheduleNext() {
        world.after(random.span(pace, unit: 1_000_000)) { [self] in
            guard !isOver else { return }
            strike()
            scheduleNext()
        }
    }

    func later(_ range: ClosedRange<Int64>, _ body: @escaping () -> Void) {
        world.after(random.span(range, unit: 1_000_000)) { [self] in if !isOver { body() } }
    }

    private func strike() {
        let machine = random.pick(world.machines)
        let leaderOrAny = random.isTrue(perMille: 500) ? world.leader ?? machine : machine
        let other = random.pick(world.machines.filter { $0.node != leaderOrAny.node })
        switch random.below(12) {
        case 0, 1:
            leaderOrAny.crash()
            later(1...1_500) { leaderOrAny.start() }
        case 2, 3:
            leaderOrAny.life?.pause()
            later(5...900) { leaderOrAny.life?.goOn() }
        case 4...7:
            let kind = random.pick([.isolation, .brokenConnection, random.pick(FaultKind.ofLinks), random.pick(FaultKind.ofLinks)])
            world.note("\(kind.rawValue): \(leaderOrAny.node), \(other.node)")
            strikeNetwork(kind, leaderOrAny.node, other.node)
        case 8:
            world.note("\(leaderOrAny.node)'s ledger is slow")
            leaderOrAny.ledgerDelay = random.pick([5_000...40_000, 50_000...400_000, 900_000...1_400_000])
            later(100...1_500) { leaderOrAny.ledgerDelay = 100...2_000 }
        case 9:
            world.note("\(leaderOrAny.node)'s table is slow")
            leaderOrAny.tableDelay = 5_000...100_000
            later(100...1_500) { leaderOrAny.tableDelay = 20...600 }
        case 10:
            guard let life = world.leader?.life, life.canTakeCommands else { return }
            life.perform { life.server.handOverLeadership {} }
        default:
            if jumpsClocks {
                world.note("\(machine.node)'s wall clock jumps")
                machine.stampSkew += Int64(random.pick([700_000, -3_000, 3_000]))
            } else {
                network.lossPerMille = random.pick([0, 20, 300])
            }
        }
    }
}
