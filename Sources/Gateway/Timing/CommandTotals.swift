/// How often each command was answered, and how long that took: the section `Commandstats` of `INFO`.
struct CommandTotals {
    private struct Total {
        var count: UInt64 = 0
        var nanoseconds: Int64 = 0
    }

    /// By the commands' ordinals.
    private var totals: [Total] = []

    mutating func add(nanoseconds: Int64, command: Int, count: UInt64 = 1) {
        if command >= totals.count { totals += Array(repeating: Total(), count: command + 1 - totals.count) }
        totals[command].count += count
        totals[command].nanoseconds += nanoseconds
    }

    mutating func add(_ other: CommandTotals) {
        for (command, total) in other.totals.enumerated() { add(nanoseconds: total.nanoseconds, command: command, count: total.count) }
    }

    /// Those that have been answered, as in Redis.
    var fields: [(String, String)] {
        CommandTable.all.flatMap { [$0] + $0.subcommands }.compactMap { command in
            guard totals.indices.contains(command.ordinal), totals[command.ordinal].count > 0 else { return nil }
            let total = totals[command.ordinal]
            let microseconds = total.nanoseconds / 1000
            let average = (Double(microseconds) / Double(total.count)).text(decimals: 2)
            return ("cmdstat_\(command.name)", "calls=\(total.count),usec=\(microseconds),usec_per_call=\(average)")
        }
    }
}
