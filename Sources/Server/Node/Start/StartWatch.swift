import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeStatus
import DecreeStorage
import NIOCore
import DecreeLoops

/// Follows one event loop's open replicas through the last phases of the start. It polls, so that running replicas pay nothing for it.
/// Confined to that loop.
final class StartWatch {
    /// The interval grows with the age of the start, which keeps the error of a phase below 2 ms or a thirtieth of that age.
    private static let intervalNanoseconds: ClosedRange<Int64> = 2_000_000...1_000_000_000

    private let shards: NodeShards
    private let storage: NodeStorage
    private let report: StartReport
    private let beganAt = NIODeadline.now()
    private var nextPoll: Scheduled<Void>?

    init(_ context: NodeContext, shards: NodeShards) {
        self.shards = shards
        storage = context.storage
        report = context.start
    }

    func poll() {
        let starting = report.timeline.startingReplicas.filter(shards.owns)
        guard !starting.isEmpty else { return }
        for ordinal in starting {
            if let server = shards.server(ordinal) {
                report.enter(phase(of: server.report, at: ordinal), replica: ordinal, progress: shards.groups.all[ordinal].name)
            } else if !shards.table.reopeningOrdinals.contains(ordinal) || storage.closedReplicas.stopReason(of: ordinal) != nil {
                report.enter(nil, replica: ordinal)
            }
        }
        let interval = min(
            max((.now() - beganAt).nanoseconds / 30, Self.intervalNanoseconds.lowerBound), Self.intervalNanoseconds.upperBound)
        nextPoll = shards.loop.eventLoop.assumeIsolated().scheduleTask(in: .nanoseconds(interval)) { [weak self] in self?.poll() }
    }

    func stop() { nextPoll?.cancel() }

    private func phase(of replica: ShardReport, at ordinal: Int) -> StartPhase? {
        if replica.appliedUpTo < storage.replica(ofShard: ordinal)?.backgroundReplayLastSlot ?? .none { return .replay }
        if replica.role == .notMember { return nil }
        if replica.leader == nil { return .election }
        let leadsWithWholeLog = replica.role == .leader && replica.appliedUpTo >= replica.lastSlotInLog
        return leadsWithWholeLog || replica.tableStaleness != nil || replica.incarnation.isWitness ? nil : .catchingUp
    }
}
