import DecreeRESP
import DecreeReplica
import NIOCore
import Synchronization

/// What is kept about a command until its reply is ready, in order to record its latency.
struct CommandInFlight {
    let startedAt: NIODeadline
    let kind: CommandLatencyClass
    /// The number that identifies the command, such as `GET`, in the per-command statistics (`CommandSpecification.statisticsIndex`).
    /// Nil for a repeated read, which they have already counted.
    let statisticsIndex: Int?
    /// The index of the command's shard among the cluster's shards. Nil if the command concerns several shards or none.
    var shardIndex: Int?
    /// The command's estimated cost, which `AdmissionControl` counts until the reply. It is 0 for blocking commands.
    let admissionWorkUnits: Int
    /// The copy of the command's arguments for the slow log. Nil while the slow log is off.
    let requestCopyForSlowLog: SlowLogRequestBuffer.RequestHandle?
}

/// Measures how long the commands of one event loop take. Each command is timed once, and that duration feeds `/metrics`
/// (`CommandLatencyMetrics`), `INFO` (`PerCommandStatistics`), `SLOWLOG` and `LATENCY`.
final class CommandLatencyRecorder {
    private let eventLoop: any EventLoop
    private let shared: SharedGatewayState
    private let wallClockMicroseconds: @Sendable () -> UInt64
    /// The cluster's number of shards. A change resets the latency histograms, because they are kept by shard index, and adding or removing
    /// a shard shifts those indexes.
    var shardCount: Int { didSet { if shardCount != oldValue { latencyMetrics = CommandLatencyMetrics(shardCount: shardCount) } } }
    private(set) var latencyMetrics: CommandLatencyMetrics
    private(set) var commandStatistics = PerCommandStatistics()
    var slowLogSettings = SlowLog.Settings()
    /// The last reading of the monotonic clock. Replies that are flushed together reuse it, so that the clock is read only once for all of
    /// them.
    private var cachedClockReading: NIODeadline?

    init(eventLoop: any EventLoop, shared: SharedGatewayState, shardCount: Int, wallClockMicroseconds: @escaping @Sendable () -> UInt64) {
        self.eventLoop = eventLoop
        self.shared = shared
        self.wallClockMicroseconds = wallClockMicroseconds
        self.shardCount = shardCount
        latencyMetrics = CommandLatencyMetrics(shardCount: shardCount)
    }

    func resetStatistics() {
        latencyMetrics = CommandLatencyMetrics(shardCount: shardCount)
        commandStatistics = PerCommandStatistics()
    }

    /// Discards the cached clock reading. It is called just before a batch of replies is flushed, so that later replies are timed with a
    /// new reading.
    func discardCachedClockReading() { cachedClockReading = nil }

    /// Records the latency of a command whose reply is ready. With `mayReuseClockReading`, one clock reading serves all replies until the
    /// next flush. Pass true only if that flush will run before the event loop sleeps.
    func recordCompletedCommand(_ command: CommandInFlight, _ client: ClientState?, mayReuseClockReading isBatchScheduled: Bool) {
        let now = isBatchScheduled ? cachedClockReading ?? eventLoop.now : eventLoop.now
        if isBatchScheduled { cachedClockReading = now }
        let nanoseconds = (now - command.startedAt).nanoseconds
        latencyMetrics.add(nanoseconds: nanoseconds, command.kind, shard: command.shardIndex)
        if let index = command.statisticsIndex { commandStatistics.recordCall(latencyNanoseconds: nanoseconds, commandIndex: index) }
        // Leave blocking commands such as `BLPOP` out of `LATENCY`, because their clients have asked to wait. Only they have 0 work units.
        if command.admissionWorkUnits > 0 { recordLatencyEventIfSlow(nanoseconds) }
        if slowLogSettings.isSlow(nanoseconds: nanoseconds), let client, let request = command.requestCopyForSlowLog {
            addToSlowLog(request.arguments, nanoseconds, client)
        }
    }

    /// Records the latency of inline reads whose replies have waited for a round. The slow log and the statistics of each command leave
    /// that wait out.
    func recordHeldReads(of run: HeldReplies.Run) {
        let nanoseconds = (eventLoop.now - run.startedAt).nanoseconds
        for _ in 0..<run.readCount { latencyMetrics.add(nanoseconds: nanoseconds, .read, shard: run.shard) }
        recordLatencyEventIfSlow(nanoseconds)
    }

    private func recordLatencyEventIfSlow(_ nanoseconds: Int64) {
        guard slowLogSettings.latencyMonitorThresholdMilliseconds > 0,
            nanoseconds / 1_000_000 >= slowLogSettings.latencyMonitorThresholdMilliseconds
        else { return }
        let second = Int64(wallClockMicroseconds() / 1_000_000)
        shared.latencyEvents.withLock { $0.record(unixSecond: second, latencyMilliseconds: nanoseconds / 1_000_000) }
    }

    func countErrorReply(_ text: some Swift.Collection<UInt8>, command: Int?) {
        commandStatistics.countErrorReply(text: text, commandIndex: command)
    }

    func recordFailure(_ failure: ServiceFailure) { latencyMetrics.addFailure(failure) }

    /// Records the latency of a request that was answered as soon as it was parsed, without waiting for anything. Returns the current time,
    /// so that the caller need not read the clock again for the next request. If the reply `isHeld`, `recordHeldReads` completes the record.
    func recordInlineReplyReturningNow(
        _ arguments: Arguments, since start: NIODeadline, _ client: ClientState, readFromShard shard: Int? = nil, isHeld: Bool = false
    )
        -> NIODeadline
    {
        let now = eventLoop.now
        let nanoseconds = (now - start).nanoseconds
        if !isHeld { latencyMetrics.add(nanoseconds: nanoseconds, shard == nil ? .other : .read, shard: shard) }
        if shard != nil { recordLatencyEventIfSlow(nanoseconds) }
        if let command = client.lastCommand {
            commandStatistics.recordCall(latencyNanoseconds: nanoseconds, commandIndex: command.statisticsIndex)
        }
        if slowLogSettings.isSlow(nanoseconds: nanoseconds) {
            addToSlowLog(SlowLogRequestBuffer().storeTruncatedCopy(arguments).arguments, nanoseconds, client)
        }
        return now
    }

    private func addToSlowLog(_ arguments: [[UInt8]], _ nanoseconds: Int64, _ client: ClientState) {
        let seconds = Int64(wallClockMicroseconds() / 1_000_000)
        shared.slowLog.withLock {
            $0.add(unixSeconds: seconds, durationNanoseconds: nanoseconds, arguments, client, entriesMax: slowLogSettings.entriesMax)
        }
    }
}
