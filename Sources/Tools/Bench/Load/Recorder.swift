/// Records the results of a load: latencies by kind of operation, errors by code, and a point for each interval.
package struct Recorder {
    /// The shortest period without a successful operation that is recorded as a gap.
    private static let gapNanosecondsMin = Clock.second / 50
    private static let recordedGapsMax = 10

    /// The measurement covers the times from `start` up to, but not including, `end`.
    package let start: UInt64
    private(set) var end: UInt64
    private let intervalLength: UInt64

    private var histogramsByKind = OperationKind.allCases.map { _ in LatencyHistogram() }
    /// For each kind, the successful operations that were answered between `start` and `end`.
    private var counts = OperationKind.allCases.map { _ in 0 }
    private var interval = LatencyHistogram()
    private var intervalStart: UInt64
    private var intervalErrorCount = 0
    private var points: [LoadResult.Point] = []
    private var errors: [String: Int] = [:]
    private var missing = 0
    private var lastSuccess: UInt64
    private var gaps: [LoadResult.Gap] = []
    private(set) var successCount = 0
    private(set) var firstSuccess: UInt64?

    package init(now: UInt64, warmUp: Double, seconds: Double, interval: Double) {
        start = now + Clock.nanoseconds(warmUp)
        end = start + Clock.nanoseconds(seconds)
        intervalLength = Clock.nanoseconds(interval)
        intervalStart = now
        lastSuccess = now
    }

    package mutating func recordSuccess(_ kind: OperationKind, dueAt: UInt64, at now: UInt64) {
        let latency = now > dueAt ? now - dueAt : 0
        interval.record(latency)
        successCount += 1
        if firstSuccess == nil { firstSuccess = now }
        if now > lastSuccess + Self.gapNanosecondsMin { record(gapUntil: now) }
        lastSuccess = now
        guard now >= start, dueAt < end else { return }
        histogramsByKind[kind.rawValue].record(latency)
        if now <= end { counts[kind.rawValue] += 1 }
    }

    package mutating func recordFailure(_ code: String, at now: UInt64) {
        intervalErrorCount += 1
        if now >= start { errors[code, default: 0] += 1 }
    }

    mutating func recordMissingKey(at now: UInt64) {
        if now >= start { missing += 1 }
    }

    private mutating func record(gapUntil now: UInt64) {
        guard now >= start else { return }
        gaps.append(.init(at: Clock.seconds(from: start, to: lastSuccess), seconds: Clock.seconds(now - lastSuccess)))
        gaps.sort { $0.seconds > $1.seconds }
        if gaps.count > Self.recordedGapsMax { gaps.removeLast() }
    }

    /// Closes the intervals that have ended by now. Returns the last new point, if there is one.
    package mutating func closeElapsedIntervals(_ now: UInt64) -> LoadResult.Point? {
        guard now >= intervalStart + intervalLength else { return nil }
        while now >= intervalStart + intervalLength { closeInterval() }
        return points.last
    }

    private mutating func closeInterval() {
        let length = Clock.seconds(intervalLength)
        points.append(
            LoadResult.Point(
                at: Clock.seconds(from: start, to: intervalStart), perSecond: Double(interval.count) / length,
                errorsPerSecond: Double(intervalErrorCount) / length, p50: interval.percentile(50),
                p99: interval.percentile(99), max: interval.percentile(100)))
        interval = LatencyHistogram()
        intervalErrorCount = 0
        intervalStart += intervalLength
    }

    mutating func endEarly(_ now: UInt64) { end = min(end, max(now, start)) }

    package func result(unsent: Int, cpu: UInt64, now: UInt64) -> LoadResult {
        var finished = self
        if now > lastSuccess + Self.gapNanosecondsMin { finished.record(gapUntil: now) }
        let seconds = max(Clock.seconds(end - start), 1e-9)
        let operations = OperationKind.allCases.compactMap { kind -> LoadResult.Operation? in
            let histogram = histogramsByKind[kind.rawValue]
            guard histogram.count > 0 else { return nil }
            return LoadResult.Operation(
                name: kind.name, count: counts[kind.rawValue], perSecond: Double(counts[kind.rawValue]) / seconds,
                latency: Self.latency(histogram), distribution: Self.distribution(histogram))
        }
        let answered = counts.reduce(0, +) + errors.values.reduce(0, +)
        return LoadResult(
            seconds: seconds, operations: operations, errors: errors, missing: missing, unsent: unsent, timeline: points,
            gaps: finished.gaps,
            generator: .init(
                cpuPerOperation: answered == 0 ? 0 : Double(cpu) / 1000 / Double(answered), busy: Clock.seconds(cpu) / seconds))
    }

    private static func latency(_ histogram: LatencyHistogram) -> LoadResult.Latency {
        LoadResult.Latency(
            mean: histogram.mean, p50: histogram.percentile(50), p90: histogram.percentile(90), p99: histogram.percentile(99),
            p999: histogram.percentile(99.9), max: histogram.percentile(100))
    }

    /// The latency percentiles, in steps that get finer towards the tail. They stop where less than one operation would be left.
    private static func distribution(_ histogram: LatencyHistogram) -> [LoadResult.Quantile] {
        var quantiles: [LoadResult.Quantile] = []
        var remaining = 100.0
        while remaining > 0.0005, remaining / 100 * Double(histogram.count) >= 1 {
            quantiles.append(.init(percent: 100 - remaining, microseconds: histogram.percentile(100 - remaining)))
            remaining *= 0.8
        }
        return quantiles + [.init(percent: 100, microseconds: histogram.percentile(100))]
    }
}
