import DecreeRESP

/// Slows pipelines down before a shard's queues are full (docs/limits.md, "Load"). It counts the work that the connections of one event loop
/// have under way at each shard.
///
/// A connection may always have one command under way. So a connection that has to wait is processed again when one of its own commands
/// is answered, and there is no queue of waiting connections.
final class Admission {
    fileprivate struct Load {
        var work: Int = 0
        var commandCount: Int = 0

        /// Negative work takes a command away.
        mutating func add(_ change: Int) {
            work = work + change
            commandCount = commandCount + change.signum()
        }
    }

    /// One connection's part.
    struct Share {
        fileprivate var work: Int = 0
        /// The commands that have gone to no single shard, or not yet.
        fileprivate var unrouted = Load()
        /// The next command will probably go there too.
        fileprivate var lastShard: Int?
    }

    /// A leader runs scripts one after the other, so each counts as several commands.
    static let scriptWork: Int = 8
    private static let bytesOfWork: Int = 2048

    private let workMax: Int
    private var byShard: [Load] = []
    private var total = Load()
    /// Those that have work under way.
    private var connectionCount: Int = 0

    /// Each loop gets its part, but enough for one connection's pipeline of short commands.
    init(_ limits: GatewayLimits, loopCount: Int) { workMax = max(limits.workMax / loopCount, min(limits.workMax, limits.outstandingMax)) }

    /// A short `SET` counts 1, and so does about each further element.
    static func work(of arguments: Arguments, byteCount: Int) -> Int { max(1, arguments.count / 2) + byteCount / bytesOfWork }

    /// Whether the connection may begin another command. Beyond half of the limit, only those may that have less than an equal part.
    func admits(_ share: Share) -> Bool {
        guard share.work > 0 else { return true }
        let (shard, own) = share.lastShard.map { (byShard[$0], share.unrouted) } ?? (total, Load())
        // Earlier connections may still have their larger parts. The shard's queues count commands.
        guard shard.commandCount + own.commandCount < workMax / 2 * 3 else { return false }
        return shard.work + own.work < workMax / 2 || share.work * connectionCount < workMax
    }

    func began(_ work: Int, _ share: inout Share) { add(work, at: nil, &share) }

    func routed(_ work: Int, to shard: Int?, _ share: inout Share) {
        share.lastShard = shard
        guard let shard else { return }
        while byShard.count <= shard { byShard.append(Load()) }
        share.unrouted.add(-work)
        byShard[shard].add(work)
    }

    func ended(_ command: CommandInFlight, _ share: inout Share) {
        if command.work > 0 { add(-command.work, at: command.shard, &share) }
    }

    private func add(_ change: Int, at shard: Int?, _ share: inout Share) {
        if share.work > 0 { connectionCount -= 1 }
        share.work += change
        if share.work > 0 { connectionCount += 1 }
        total.add(change)
        if let shard { byShard[shard].add(change) } else { share.unrouted.add(change) }
    }
}
