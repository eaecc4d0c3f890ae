import DecreeCommands
import DecreeInvariants
import DecreeRESP

/// How often each command was answered, how long that took, and with which errors: the sections `Commandstats` and `Errorstats` of `INFO`.
struct PerCommandStatistics {
    private struct CallCounters {
        var callCount: UInt64 = 0
        /// The calls that were rejected by ACLs or for lack of a login. `failedCallCount` counts the calls with any other error.
        var rejectedCallCount: UInt64 = 0
        var failedCallCount: UInt64 = 0
        var totalLatencyNanoseconds: Int64 = 0
    }

    /// The counters of each command, indexed by the command's number (`CommandSpecification.statisticsIndex`).
    private var countersByCommand: [CallCounters] = []
    /// The latency histograms of all commands, one after another, with `bucketsPerCommand` buckets each. Bucket n counts the calls that
    /// took between 2^(n-1) and 2^n microseconds.
    private var latencyBuckets: [UInt64] = []
    /// The number of error replies for each error code, which is the reply's first word.
    private var errorCountsByCode: [String: UInt64] = [:]
    private(set) var errorCount: UInt64 = 0

    /// The limit on distinct error codes, which is needed because scripts can return any number of different ones.
    private static let distinctErrorCodesMax = 128
    private static let bucketsPerCommand: Int = 32
    private static let rejectedCallErrorCodes = ["NOAUTH", "NOPERM"]

    mutating func recordCall(latencyNanoseconds nanoseconds: Int64, commandIndex command: Int) {
        addToCallCounters(latencyNanoseconds: nanoseconds, commandIndex: command, count: 1)
        let power = Int64.bitWidth - (max(nanoseconds - 1, 0) / 1000).leadingZeroBitCount
        latencyBuckets[command * Self.bucketsPerCommand + min(power, Self.bucketsPerCommand - 1)] += 1
    }

    private mutating func addToCallCounters(latencyNanoseconds nanoseconds: Int64, commandIndex command: Int, count: UInt64) {
        if command >= countersByCommand.count {
            countersByCommand += Array(repeating: CallCounters(), count: command + 1 - countersByCommand.count)
            latencyBuckets += Array(repeating: 0, count: countersByCommand.count * Self.bucketsPerCommand - latencyBuckets.count)
        }
        countersByCommand[command].callCount += count
        countersByCommand[command].totalLatencyNanoseconds += nanoseconds
    }

    mutating func countErrorReply(text: some Swift.Collection<UInt8>, commandIndex command: Int?) {
        errorCount += 1
        // End the code at a space, a colon or a control character, since those would break its line in `INFO`.
        let word = text.prefix(32).prefix { $0 > UInt8(ascii: " ") && $0 < 0x7F && $0 != UInt8(ascii: ":") }
        let code = word.isEmpty ? "ERR" : String(decoding: word, as: UTF8.self)
        if errorCountsByCode.count < Self.distinctErrorCodesMax || errorCountsByCode[code] != nil {
            errorCountsByCode[code, default: 0] += 1
        }
        guard let command else { return }
        addToCallCounters(latencyNanoseconds: 0, commandIndex: command, count: 0)
        if Self.rejectedCallErrorCodes.contains(where: { text.starts(with: $0.utf8) }) {
            countersByCommand[command].rejectedCallCount += 1
        } else {
            countersByCommand[command].failedCallCount += 1
        }
    }

    var errorStatsInfoFields: [(String, String)] {
        errorCountsByCode.sorted { $0.key < $1.key }.map { ("errorstat_\($0.key)", "count=\($0.value)") }
    }

    mutating func add(_ other: PerCommandStatistics) {
        invariant(
            other.latencyBuckets.count == other.countersByCommand.count * Self.bucketsPerCommand,
            "each command with totals has a full histogram")
        for (command, total) in other.countersByCommand.enumerated() {
            addToCallCounters(latencyNanoseconds: total.totalLatencyNanoseconds, commandIndex: command, count: total.callCount)
            countersByCommand[command].rejectedCallCount += total.rejectedCallCount
            countersByCommand[command].failedCallCount += total.failedCallCount
        }
        for (index, count) in other.latencyBuckets.enumerated() { latencyBuckets[index] += count }
        errorCountsByCode.merge(other.errorCountsByCode, uniquingKeysWith: +)
        errorCount += other.errorCount
    }

    /// Returns the reply to `LATENCY HISTOGRAM`. Empty `names` select all commands, and a name such as `client` selects all its
    /// subcommands.
    func latencyHistogramReply(of names: Set<String>) -> Reply {
        .map(
            CommandTable.allWithSubcommands.flatMap { command -> [Reply] in
                let isNamed: Bool =
                    names.isEmpty || names.contains(command.name) || names.contains(String(command.name.prefix { $0 != "|" }))
                guard isNamed, countersByCommand.indices.contains(command.statisticsIndex),
                    countersByCommand[command.statisticsIndex].callCount > 0
                else { return [] }
                var sum: Int64 = 0
                var steps: [Reply] = []
                for (power, count) in latencyBuckets[(command.statisticsIndex * Self.bucketsPerCommand)...].prefix(Self.bucketsPerCommand)
                    .enumerated()
                where count > 0 {
                    sum += Int64(count)
                    steps += [.integer(1 << Int64(power)), .integer(sum)]
                }
                return [.text(command.name), .map([.text("calls"), .integer(sum), .text("histogram_usec"), .map(steps)])]
            })
    }

    /// The fields of the `Latencystats` section of `INFO`: the latency percentiles of each command that has been called.
    var latencyStatsInfoFields: [(String, String)] {
        CommandTable.allWithSubcommands.compactMap { command in
            guard countersByCommand.indices.contains(command.statisticsIndex), countersByCommand[command.statisticsIndex].callCount > 0
            else {
                return nil
            }
            func text(_ share: Double) -> String {
                latencyPercentileMicroseconds(fraction: share, command: command.statisticsIndex).text(decimals: 3)
            }
            return ("latency_percentiles_usec_\(command.name)", "p50=\(text(0.5)),p99=\(text(0.99)),p99.9=\(text(0.999))")
        }
    }

    /// Returns a percentile of the command's latency: the time within which the fraction `share` of its calls was answered. The value is
    /// interpolated within its bucket.
    private func latencyPercentileMicroseconds(fraction share: Double, command: Int) -> Double {
        var rank = share * Double(countersByCommand[command].callCount)
        for power in 0..<Self.bucketsPerCommand {
            let count = Double(latencyBuckets[command * Self.bucketsPerCommand + power])
            let upperBound = 1 << power
            if rank <= count { return Double(upperBound) / 2 * (1 + rank / count) }
            rank -= count
        }
        return 0
    }

    /// The fields of the `Commandstats` section of `INFO`: one for each command that has been answered, as in Redis.
    var commandStatsInfoFields: [(String, String)] {
        CommandTable.allWithSubcommands.compactMap { command in
            guard countersByCommand.indices.contains(command.statisticsIndex), countersByCommand[command.statisticsIndex].callCount > 0
            else {
                return nil
            }
            let total = countersByCommand[command.statisticsIndex]
            let microseconds = total.totalLatencyNanoseconds / 1000
            let average = (Double(microseconds) / Double(total.callCount)).text(decimals: 2)
            let errors = "rejected_calls=\(total.rejectedCallCount),failed_calls=\(total.failedCallCount)"
            return ("cmdstat_\(command.name)", "calls=\(total.callCount),usec=\(microseconds),usec_per_call=\(average),\(errors)")
        }
    }
}
