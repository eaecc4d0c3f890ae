/// The measurements of a load. Times are in microseconds unless the name says otherwise.
package struct LoadResult: Encodable, Sendable {
    package struct Latency: Encodable, Hashable, Sendable {
        package var mean = 0.0
        package var p50 = 0.0
        package var p90 = 0.0
        package var p99 = 0.0
        package var p999 = 0.0
        package var max = 0.0
    }

    /// A percentile of the latencies: `percent` of the operations were answered within `microseconds`.
    package struct Quantile: Encodable, Hashable, Sendable {
        package let percent: Double
        package let microseconds: Double
    }

    package struct Operation: Encodable, Sendable {
        package let name: String
        package let count: Int
        package let perSecond: Double
        package let latency: Latency
        package let distribution: [Quantile]
    }

    /// One interval of the run.
    package struct Point: Encodable, Sendable {
        /// The start of the interval, in seconds since the measurement began. Negative during the warm-up.
        package let at: Double
        package let perSecond: Double
        package let errorsPerSecond: Double
        package let p50: Double
        package let p99: Double
        package let max: Double
    }

    /// A period without a successful operation.
    package struct Gap: Encodable, Hashable, Sendable {
        /// In seconds since the measurement began.
        package let at: Double
        package let seconds: Double
    }

    /// The CPU use of the load generator itself.
    package struct Generator: Encodable, Sendable {
        package let cpuPerOperation: Double
        /// The CPU use as a fraction of one core.
        package let busy: Double
    }

    package let seconds: Double
    package let operations: [Operation]
    package let errors: [String: Int]
    /// The number of reads that found no key.
    package let missing: Int
    /// The number of operations of an open loop that were never sent, because no client was free.
    package let unsent: Int
    package let timeline: [Point]
    /// The longest periods without a successful operation, longest first.
    package let gaps: [Gap]
    package let generator: Generator

    package var perSecond: Double { operations.reduce(0) { $0 + $1.perSecond } }
    package var count: Int { operations.reduce(0) { $0 + $1.count } }
    package var errorCount: Int { errors.values.reduce(0, +) }

    /// The highest value of `figure` across all kinds of operations.
    func latency(_ figure: (Latency) -> Double) -> Double { operations.map { figure($0.latency) }.max() ?? 0 }

    var latencyFigures: [Figure] {
        zip(["p50", "p99", "longest"], [latency(\.p50), latency(\.p99), latency(\.max)]).map { Figure($0, $1, .microseconds) }
    }
}

/// A load's result, when it was measured, and the values that its keys may hold, if it checks for lost writes.
package struct LoadOutcome: Sendable {
    let settings: LoadSettings
    package let result: LoadResult
    /// The start of the measurement, on `Clock`.
    package let startedAt: UInt64
    package let firstSuccess: UInt64?
    /// All successful operations, including those of the warm-up.
    package let completed: Int
    package let checkedKeys: CheckedKeys?

    /// The longest period without a success that ended after `moment`, and began before `end`.
    func longestGap(after moment: UInt64? = nil, before end: UInt64 = .max) -> Double {
        result.gaps.first {
            $0.at + $0.seconds > Clock.seconds(from: startedAt, to: moment ?? startedAt) && $0.at < Clock.seconds(from: startedAt, to: end)
        }?.seconds ?? result.gaps.last?.seconds ?? 0
    }

    /// Reads every key back through each endpoint, to find lost or wrong values. With `isLocal`, each server answers from its own copy.
    package func verify(through endpoints: [Endpoint], isLocal: Bool = false) throws -> CheckedKeys.Verdict {
        var sum = CheckedKeys.Verdict()
        guard let checkedKeys else { return sum }
        let expected = CheckedValues(size: settings.valueSize)
        for endpoint in endpoints {
            var server = try Server(endpoint, settings.wireProtocol, timeout: 15)
            for batch in checkedKeys.batches(valueSize: settings.valueSize) {
                func read() throws -> [[UInt8]?] {
                    try server.values(of: batch.map(settings.keys.text), isLocal: isLocal).map { try $0.get() }
                }
                // Retry, since the leader may be changing.
                var found = try? read()
                for _ in 0..<3 where found == nil {
                    server = try Server(endpoint, settings.wireProtocol, timeout: 15)
                    found = try? read()
                }
                let values = try found ?? read()
                sum = zip(batch, values).map { checkedKeys.verdict($0, holds: $1, among: expected) }.reduce(sum, +)
            }
        }
        return sum
    }
}
