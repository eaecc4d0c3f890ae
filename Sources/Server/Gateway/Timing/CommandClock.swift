import DecreeRESP
import DecreeReplica
import NIOCore
import Synchronization

/// What a reply's slot keeps of its command, to measure it.
struct CommandInFlight {
    let startedAt: NIODeadline
    let kind: CommandKind
    /// `CommandSpecification.ordinal`.
    let ordinal: Int
    /// Its shard's ordinal. Nil if it concerns several or none.
    var shard: Int?
    /// What it counts for `Admission`.
    let work: Int
    /// Nil while no slow commands are noted.
    let request: RequestCopies.Handle?
}

/// Measures each command once, for `/metrics` and for the slow log.
final class CommandClock {
    private let eventLoop: any EventLoop
    private let shared: SharedGateway
    private let wallClockMicroseconds: @Sendable () -> UInt64
    /// New and removed shards shift the ordinals, so the histograms are reset.
    var shardCount: Int { didSet { if shardCount != oldValue { times = CommandTimes(shardCount: shardCount) } } }
    private(set) var times: CommandTimes
    private(set) var totals = CommandTotals()
    var slowLog = SlowLog.Settings()
    /// The clock is read once for all replies that leave in the same batch.
    private var replyTime: NIODeadline?

    init(eventLoop: any EventLoop, shared: SharedGateway, shardCount: Int, wallClockMicroseconds: @escaping @Sendable () -> UInt64) {
        self.eventLoop = eventLoop
        self.shared = shared
        self.wallClockMicroseconds = wallClockMicroseconds
        self.shardCount = shardCount
        times = CommandTimes(shardCount: shardCount)
    }

    func resetTimes() {
        times = CommandTimes(shardCount: shardCount)
        totals = CommandTotals()
    }

    /// The scheduler flushes the replies, so later ones need a new reading of the clock.
    func batchBegins() { replyTime = nil }

    /// `isBatchScheduled`: `batchBegins` comes before the event loop waits again.
    func answered(_ command: CommandInFlight, _ client: ClientState?, isBatchScheduled: Bool) {
        let now = isBatchScheduled ? replyTime ?? eventLoop.now : eventLoop.now
        if isBatchScheduled { replyTime = now }
        let nanoseconds = (now - command.startedAt).nanoseconds
        times.add(nanoseconds: nanoseconds, command.kind, shard: command.shard)
        totals.add(nanoseconds: nanoseconds, command: command.ordinal)
        // A blocked command has no work. Its client has asked for the wait, so that is no latency.
        if command.work > 0 { noteLatency(nanoseconds) }
        if slowLog.isSlow(nanoseconds: nanoseconds), let client, let request = command.request {
            note(request.arguments, nanoseconds, client)
        }
    }

    private func noteLatency(_ nanoseconds: Int64) {
        guard slowLog.latencyMilliseconds > 0, nanoseconds / 1_000_000 >= slowLog.latencyMilliseconds else { return }
        let second = Int64(wallClockMicroseconds() / 1_000_000)
        shared.latencyEvents.withLock { $0.add(second: second, milliseconds: nanoseconds / 1_000_000) }
    }

    func countError(_ text: some Swift.Collection<UInt8>, command: Int?) { totals.add(error: text, command: command) }

    func failed(_ failure: ServiceFailure) { times.addFailure(failure) }

    /// The gateway has answered a request at once. Returns the time.
    func answeredInline(_ arguments: Arguments, since start: NIODeadline, _ client: ClientState, readOf shard: Int? = nil) -> NIODeadline {
        let now = eventLoop.now
        let nanoseconds = (now - start).nanoseconds
        times.add(nanoseconds: nanoseconds, shard == nil ? .other : .read, shard: shard)
        if shard != nil { noteLatency(nanoseconds) }
        if let command = client.lastCommand { totals.add(nanoseconds: nanoseconds, command: command.ordinal) }
        if slowLog.isSlow(nanoseconds: nanoseconds) { note(RequestCopies().copy(arguments).arguments, nanoseconds, client) }
        return now
    }

    private func note(_ arguments: [[UInt8]], _ nanoseconds: Int64, _ client: ClientState) {
        let seconds = Int64(wallClockMicroseconds() / 1_000_000)
        shared.slowLog.withLock { $0.add(seconds: seconds, nanoseconds: nanoseconds, arguments, client, length: slowLog.length) }
    }
}
