/// Chooses the duration (span) of the lease that a leader asks for, and remembers what each heartbeat asked for
/// (docs/internals/leases.md, "The span"). A short lease shortens the failover after a crash. If it lapses, reads ask a quorum.
struct LeaseDurations: Hashable, Sendable {
    private struct DurationPeriod: Hashable, Sendable {
        let start: Instant
        let span: TimeSpan
    }

    /// Once the lease has not lapsed for this long, `backoffFactor` is halved, so that leases get shorter again.
    private static let decayTime = TimeSpan.milliseconds(10_000)
    private static let backoffFactorMax: Int64 = 4

    /// The history of requested lease durations, oldest first. Within one period, all heartbeats asked for the same duration.
    private var requestedDurations: [DurationPeriod] = []
    /// The longest recent round trip to a quorum. Nil before the first.
    private var roundTrip: TimeSpan?
    private var backoffFactor: Int64 = 1
    private var lastLapseAt = Instant.zero

    /// The shortest lease that lasts until the next heartbeat has been answered.
    func shortestSufficientDuration(interval: TimeSpan, _ settings: Settings) -> TimeSpan {
        roundTrip.map { min((interval + settings.leaseMargin + $0 * 3 / 2) * backoffFactor, settings.lease) } ?? settings.lease
    }

    /// The lease duration that the heartbeats sent at `sentAt` asked for. Zero if they are so old that the lease has expired anyway.
    func span(askedAt sentAt: Instant) -> TimeSpan { requestedDurations.last { $0.start <= sentAt }?.span ?? .zero }

    /// Returns the lease duration that the heartbeats sent now have to ask for, normally `span`. A reply echoes only the send time, so all
    /// heartbeats with the same send time must ask for the same duration.
    mutating func recordRequestedDuration(for span: TimeSpan, at now: Instant, lastAskedAt: Instant, _ settings: Settings) -> TimeSpan {
        if let last = requestedDurations.last, last.span == span || now <= lastAskedAt { return last.span }
        while requestedDurations.count > 1, requestedDurations[1].start + settings.lease <= now { requestedDurations.removeFirst() }
        requestedDurations.append(DurationPeriod(start: now, span: span))
        return span
    }

    mutating func recordRenewal(after time: TimeSpan, at now: Instant, _ settings: Settings) {
        guard settings.leaseMargin < settings.lease else { return }
        roundTrip = max(min(time, settings.lease), (roundTrip ?? .zero) * 7 / 8)
        guard backoffFactor > 1, now - lastLapseAt >= Self.decayTime else { return }
        backoffFactor /= 2
        lastLapseAt = now
    }

    /// Records that a read found the lease expired since `end`. This doubles the duration of later leases, once for each such lapse.
    mutating func recordLapse(at end: Instant) {
        guard roundTrip != nil, end > lastLapseAt else { return }
        backoffFactor = min(backoffFactor * 2, Self.backoffFactorMax)
        lastLapseAt = end
    }
}
