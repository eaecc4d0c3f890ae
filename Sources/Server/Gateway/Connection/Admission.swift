import DecreeInvariants
import DecreeRESP

/// Admission control: slows pipelines down before a shard's queues are full (docs/limits.md, "Load"). It counts the work that the
/// connections of one event loop have in flight at each shard. One unit of work is about one short `SET`.
///
/// A connection may always have one command in flight. So a connection that has to wait is processed again when one of its own commands is
/// answered, and there is no queue of waiting connections.
final class Admission {
    fileprivate struct Load {
        var work: Int = 0
        var commandCount: Int = 0

        /// Adds one command with this much work, or removes one if `change` is negative.
        mutating func add(_ change: Int) {
            work = work + change
            commandCount = commandCount + change.signum()
        }
    }

    /// The work that one connection has in flight.
    struct ConnectionShare {
        fileprivate var work: Int = 0
        /// The load of the commands that have not been routed yet, or that went to no single shard.
        fileprivate var unroutedLoad = Load()
        /// The shard of the connection's last command. The next command is judged by this shard's load, since it will probably go there
        /// too.
        fileprivate var lastShard: Int?
    }

    /// The extra work that a script counts for. A leader runs scripts one after the other, so each costs as much as several commands.
    static let scriptWork: Int = 8
    private static let bytesPerWorkUnit: Int = 2048

    private let workMax: Int
    private var loadByShard: [Load] = []
    private var totalLoad = Load()
    /// How many connections have work in flight.
    private var busyConnectionCount: Int = 0

    /// Divides the node's limit among its event loops, but gives each loop at least enough for one connection's full pipeline of short
    /// commands.
    init(_ limits: GatewayLimits, loopCount: Int) {
        workMax = max(limits.workInFlightMax / loopCount, min(limits.workInFlightMax, limits.outstandingMax))
    }

    /// Returns a request's work. A short `SET` counts 1, and about every two further arguments add 1, as does every 2 KiB.
    static func work(of arguments: Arguments, byteCount: Int) -> Int { max(1, arguments.count / 2) + byteCount / bytesPerWorkUnit }

    /// Whether the connection may begin another command. Once the shard has half of the limit in flight, only connections with less than an
    /// equal share of the limit may.
    func admits(_ share: ConnectionShare) -> Bool {
        guard share.work > 0 else { return true }
        let (shard, own) = share.lastShard.map { (loadByShard[$0], share.unroutedLoad) } ?? (totalLoad, Load())
        // Equal shares alone do not bound the total, since earlier connections may still hold larger ones. So there is also a hard limit,
        // on the number of commands, which is what the shard's queues count.
        guard shard.commandCount + own.commandCount < workMax / 2 * 3 else { return false }
        return shard.work + own.work < workMax / 2 || share.work * busyConnectionCount < workMax
    }

    func commandBegan(_ work: Int, _ share: inout ConnectionShare) { add(work, at: nil, &share) }

    func commandRouted(_ work: Int, to shard: Int?, _ share: inout ConnectionShare) {
        share.lastShard = shard
        guard let shard else { return }
        while loadByShard.count <= shard { loadByShard.append(Load()) }
        share.unroutedLoad.add(-work)
        loadByShard[shard].add(work)
    }

    func commandEnded(_ command: CommandInFlight, _ share: inout ConnectionShare) {
        if command.work > 0 { add(-command.work, at: command.shard, &share) }
    }

    private func add(_ change: Int, at shard: Int?, _ share: inout ConnectionShare) {
        if share.work > 0 { busyConnectionCount -= 1 }
        share.work += change
        invariant(share.work >= 0, "a command's work is released once")
        if share.work > 0 { busyConnectionCount += 1 }
        totalLoad.add(change)
        if let shard { loadByShard[shard].add(change) } else { share.unroutedLoad.add(change) }
    }
}
