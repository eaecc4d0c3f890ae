import Paxos
import Replica
import Simulator

/// A machine. Its clock and its disk outlive each process.
final class Machine {
    let node: NodeID
    unowned let world: World
    var disk: Disk
    private(set) var life: Life?
    private var boots: UInt64 = 0
    /// The clock's error in parts per thousand, within the bound that leases need.
    private let clockDrift: Int64
    private let clockOffset: Int64
    /// The error of the wall clock, in milliseconds.
    var stampSkew: Int64
    var ledgerDelay: ClosedRange<Int64> = 100...2_000
    var tableDelay: ClosedRange<Int64> = 20...600
    /// The table answers that this key is locked, except to a read in the log.
    var lockedKey: [UInt8]?
    /// A read of this key takes another thread 100 ms.
    var longKey: [UInt8]?

    init(node: NodeID, world: World) {
        self.node = node
        self.world = world
        disk = Disk(incarnation: Incarnation(rawValue: world.random.next() | 1))
        clockDrift = Int64(world.random.below(17)) - 8
        clockOffset = Int64(world.random.below(1_000_000_000))
        stampSkew = Int64(world.random.below(4000)) - 2000
    }

    /// The time that this machine's clock shows at the true time `instant`.
    func local(_ instant: Instant) -> Instant {
        Instant(nanoseconds: clockOffset + instant.nanoseconds + instant.nanoseconds / 1000 * clockDrift)
    }

    /// The true time at which this machine's clock will show `local`.
    func global(_ local: Instant) -> Instant {
        if local == .distantFuture { return local }
        return Instant(nanoseconds: (local.nanoseconds - clockOffset) / (1000 + clockDrift) * 1000 + 1000)
    }

    var isUp: Bool { life != nil }

    /// Release 0.1.0 draws none.
    var startNumber: UInt32 = 0

    func start() {
        guard life == nil else { return }
        boots += 1
        let recovered = disk.recover(node: node, boot: Boot(count: boots, number: startNumber))
        world.note("\(node) starts boot \(boots), chosen \(recovered.chosenUpTo), table \(disk.table.appliedUpTo)")
        life = Life(machine: self, boot: boots, recovered: recovered)
    }

    /// Ends the process. Writes that were not synced are lost, except that a commit in progress may have reached the disk.
    func crash() {
        guard let life else { return }
        world.note("\(node) crashes")
        life.end()
        self.life = nil
        world.network.breakConnections(of: node)
        disk.crash(&world.random)
    }

    /// Replaces the ledger and the table with empty ones.
    func wipe() {
        crash()
        disk = Disk(incarnation: Incarnation(rawValue: world.random.next() | 1))
    }
}
