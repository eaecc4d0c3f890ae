import DecreePaxos
import DecreeVirtualWorld

/// A machine. Its clock and its disk outlive each process.
final class Machine {
    let node: NodeID
    unowned let world: World
    var disk: Disk
    private(set) var life: Life?
    private var boots: UInt64 = 0
    let clock: NodeClock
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
        clock = NodeClock(rate: 1000 * world.random.number(-8...8), offset: world.random.number(0...999_999_999))
        stampSkew = Int64(world.random.below(4000)) - 2000
    }

    var isUp: Bool { life != nil }

    /// The random number of the next boot. Release 0.1.0 uses none, which is 0.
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
        world.network.breakConnections(of: node, drained: false)
        disk.crash(&world.random)
    }

    /// Replaces the ledger and the table with empty ones.
    func wipe() {
        crash()
        disk = Disk(incarnation: Incarnation(rawValue: world.random.next() | 1))
    }
}
