import DecreeCommands
import DecreeInvariants
import DecreeRESP

/// How often each command was answered, how long that took, and with which errors: the sections `Commandstats` and `Errorstats` of `INFO`.
struct CommandTotals {
    private struct Total {
        var calls: UInt64 = 0
        /// The calls that were rejected by ACLs or for lack of a login. `failedCalls` counts the calls with any other error.
        var rejectedCalls: UInt64 = 0
        var failedCalls: UInt64 = 0
        var nanoseconds: Int64 = 0
    }

    /// The counters of each command, indexed by the command's number (`CommandSpecification.ordinal`).
    private var totals: [Total] = []
    /// The latency histograms of all commands, one after another, with `bucketsPerCommand` buckets each. Bucket n counts the calls that
    /// took between 2^(n-1) and 2^n microseconds.
    private var latencyBuckets: [UInt64] = []
    /// The number of error replies for each error code, which is the reply's first word.
    private var errorCountsByCode: [String: UInt64] = [:]
    private(set) var errorCount: UInt64 = 0

    /// The limit on distinct error codes, which is needed because scripts can return any number of different ones.
    private static let errorCodesMax = 128
    private static let bucketCount: Int = 32
    private static let rejectionCodes = ["NOAUTH", "NOPERM"]

    mutating func add(nanoseconds: Int64, command: Int) {
        add(nanoseconds: nanoseconds, command: command, count: 1)
        let power: Int = Int64.bitWidth - (max(nanoseconds - 1, 0) / 1000).leadingZeroBitCount
        latencyBuckets[command * Self.bucketCount + min(power, Self.bucketCount - 1)] += 1
    }

    private mutating func add(nanoseconds: Int64, command: Int, count: UInt64) {
        if command >= totals.count {
            totals += Array(repeating: Total(), count: command + 1 - totals.count)
            latencyBuckets += Array(repeating: 0, count: totals.count * Self.bucketCount - latencyBuckets.count)
        }
        totals[command].calls += count
        totals[command].nanoseconds += nanoseconds
    }

    mutating func add(error text: some Swift.Collection<UInt8>, command: Int?) {
        errorCount += 1
        // End the code at a space, a colon or a control character, since those would break its line in `INFO`.
        let word = text.prefix(32).prefix { $0 > UInt8(ascii: " ") && $0 < 0x7F && $0 != UInt8(ascii: ":") }
        let code = word.isEmpty ? "ERR" : String(decoding: word, as: UTF8.self)
        if errorCountsByCode.count < Self.errorCodesMax || errorCountsByCode[code] != nil { errorCountsByCode[code, default: 0] += 1 }
        guard let command else { return }
        add(nanoseconds: 0, command: command, count: 0)
        if Self.rejectionCodes.contains(where: { text.starts(with: $0.utf8) }) {
            totals[command].rejectedCalls += 1
        } else {
            totals[command].failedCalls += 1
        }
    }

    var errorFields: [(String, String)] {
        errorCountsByCode.sorted { $0.key < $1.key }.map { ("errorstat_\($0.key)", "count=\($0.value)") }
    }

    mutating func add(_ other: CommandTotals) {
        invariant(other.latencyBuckets.count == other.totals.count * Self.bucketCount, "each command with totals has a full histogram")
        for (command, total) in other.totals.enumerated() {
            add(nanoseconds: total.nanoseconds, command: command, count: total.calls)
            totals[command].rejectedCalls += total.rejectedCalls
            totals[command].failedCalls += total.failedCalls
        }
        for (index, count) in other.latencyBuckets.enumerated() { latencyBuckets[index] += count }
        errorCountsByCode.merge(other.errorCountsByCode, uniquingKeysWith: +)
        errorCount += other.errorCount
    }

    /// Returns the reply to `LATENCY HISTOGRAM`. Empty `names` select all commands, and a name such as `client` selects all its
    /// subcommands.
    func histograms(of names: Set<String>) -> Reply {
        .map(
            CommandTable.allWithSubcommands.flatMap { command -> [Reply] in
                let isNamed: Bool =
                    names.isEmpty || names.contains(command.name) || names.contains(String(command.name.prefix { $0 != "|" }))
                guard isNamed, totals.indices.contains(command.ordinal), totals[command.ordinal].calls > 0 else { return [] }
                var sum: Int64 = 0
                var steps: [Reply] = []
                for (power, count) in latencyBuckets[(command.ordinal * Self.bucketCount)...].prefix(Self.bucketCount).enumerated()
                where count > 0 {
                    sum += Int64(count)
                    steps += [.integer(1 << Int64(power)), .integer(sum)]
                }
                return [.text(command.name), .map([.text("calls"), .integer(sum), .text("histogram_usec"), .map(steps)])]
            })
    }

    /// The fields of the `Latencystats` section of `INFO`: the latency percentiles of each command that has been called.
    var percentileFields: [(String, String)] {
        CommandTable.allWithSubcommands.compactMap { command in
            guard totals.indices.contains(command.ordinal), totals[command.ordinal].calls > 0 else { return nil }
            func text(_ share: Double) -> String { percentileMicroseconds(ofShare: share, command: command.ordinal).text(decimals: 3) }
            return ("latency_percentiles_usec_\(command.name)", "p50=\(text(0.5)),p99=\(text(0.99)),p99.9=\(text(0.999))")
        }
    }

    /// Returns a percentile of the command's latency: the time within which the fraction `share` of its calls was answered. The value is
    /// interpolated within its bucket.
    private func percentileMicroseconds(ofShare share: Double, command: Int) -> Double {
        var rank: Double = share * Double(totals[command].calls)
        for power in 0..<Self.bucketCount {
            let count = Double(latencyBuckets[command * Self.bucketCount + power])
            let upperBound: Int = 1 << power
            if rank <= count { return Double(upperBound) / 2 * (1 + rank / count) }
            rank -= count
        }
        return 0
    }

    /// The fields of the `Commandstats` section of `INFO`: one for each command that has been answered, as in Redis.
    var commandStatsFields: [(String, String)] {
        CommandTable.allWithSubcommands.compactMap { command in
            guard totals.indices.contains(command.ordinal), totals[command.ordinal].calls > 0 else { return nil }
            let total = totals[command.ordinal]
            let microseconds = total.nanoseconds / 1000
            let average = (Double(microseconds) / Double(total.calls)).text(decimals: 2)
            let errors = "rejected_calls=\(total.rejectedCalls),failed_calls=\(total.failedCalls)"
            return ("cmdstat_\(command.name)", "calls=\(total.calls),usec=\(microseconds),usec_per_call=\(average),\(errors)")
        }
    }
}
