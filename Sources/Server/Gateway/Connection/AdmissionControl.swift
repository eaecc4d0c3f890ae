import DecreeInvariants
import DecreeRESP

/// Admission control: slows pipelines down before a shard's queues are full (docs/limits.md, "Load"). It counts the work that the
/// connections of one event loop have in flight at each shard. One unit of work is about one short `SET`.
///
/// A connection is always allowed one command in flight. So any connection that has to wait has a reply coming, and that reply wakes it. No
/// queue of waiting connections is needed.
final class AdmissionControl {
    fileprivate struct Load {
        var workUnits: Int = 0
        var commandCount: Int = 0

        /// Adds a command that costs `change` work units, or removes one if `change` is negative.
        mutating func adjustByWorkUnits(_ change: Int) {
            workUnits = workUnits + change
            commandCount = commandCount + change.signum()
        }
    }

    /// The load that one connection's unanswered commands put on the shards.
    struct ConnectionLoad {
        fileprivate var workUnitsInFlight: Int = 0
        /// The load of the commands whose shard is not known yet, or that went to several shards or to none.
        fileprivate var loadWithoutKnownShard = Load()
        /// The shard of the connection's last command. Admission of the next command depends on this shard's load, since that command will
        /// probably go there too.
        fileprivate var shardOfLastCommand: Int?
    }

    /// The extra cost of a script, in work units (a short `SET` is 1). A script costs as much as several commands, because a leader runs
    /// scripts one at a time.
    static let extraWorkUnitsPerScript: Int = 8
    private static let bytesPerWorkUnit: Int = 2048

    private let workUnitsPerShardMax: Int
    private var loadByShard: [Load] = []
    private var totalLoad = Load()
    private var activeConnectionCount: Int = 0

    /// Divides the node's limit on work in flight among its event loops. Each loop gets at least enough for one connection's full pipeline
    /// of short commands.
    init(_ limits: GatewayLimits, loopCount: Int) {
        workUnitsPerShardMax = max(
            limits.workUnitsPerShardMax / loopCount, min(limits.workUnitsPerShardMax, limits.inFlightCommandsPerClientMax))
    }

    /// Estimates a request's cost in work units. A short `SET` costs 1. Every two further arguments add about 1, and so does every 2 KiB.
    static func workUnits(of arguments: Arguments, byteCount: Int) -> Int { max(1, arguments.count / 2) + byteCount / bytesPerWorkUnit }

    /// Whether the connection may begin another command. While the shard's load is below half of the limit, every connection may. Above
    /// that, a connection may only if its own load is below the limit divided by the number of busy connections.
    func admitsNextCommand(_ share: ConnectionLoad) -> Bool {
        guard share.workUnitsInFlight > 0 else { return true }
        let (shard, own) = share.shardOfLastCommand.map { (loadByShard[$0], share.loadWithoutKnownShard) } ?? (totalLoad, Load())
        // Limit the number of commands too, to protect the shard's queues. The fair-share rule below is not enough: a connection's share
        // shrinks as more connections become active, but the commands that it has already started stay in flight.
        guard shard.commandCount + own.commandCount < workUnitsPerShardMax / 2 * 3 else { return false }
        return shard.workUnits + own.workUnits < workUnitsPerShardMax / 2
            || share.workUnitsInFlight * activeConnectionCount < workUnitsPerShardMax
    }

    func addCommandLoad(_ work: Int, _ share: inout ConnectionLoad) { adjustWorkUnits(work, at: nil, &share) }

    func recordCommandShard(_ work: Int, to shard: Int?, _ share: inout ConnectionLoad) {
        share.shardOfLastCommand = shard
        guard let shard else { return }
        while loadByShard.count <= shard { loadByShard.append(Load()) }
        share.loadWithoutKnownShard.adjustByWorkUnits(-work)
        loadByShard[shard].adjustByWorkUnits(work)
    }

    func removeCommandLoad(_ command: CommandInFlight, _ share: inout ConnectionLoad) {
        if command.admissionWorkUnits > 0 { adjustWorkUnits(-command.admissionWorkUnits, at: command.shardIndex, &share) }
    }

    private func adjustWorkUnits(_ change: Int, at shard: Int?, _ share: inout ConnectionLoad) {
        if share.workUnitsInFlight > 0 { activeConnectionCount -= 1 }
        share.workUnitsInFlight += change
        invariant(share.workUnitsInFlight >= 0, "a command's work is released once")
        if share.workUnitsInFlight > 0 { activeConnectionCount += 1 }
        totalLoad.adjustByWorkUnits(change)
        if let shard { loadByShard[shard].adjustByWorkUnits(change) } else { share.loadWithoutKnownShard.adjustByWorkUnits(change) }
    }
}
