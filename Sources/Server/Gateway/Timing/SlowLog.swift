import DecreeRESP
import DequeModule

struct SlowLog {
    struct Entry {
        let id: Int64
        let loggedAtUnixSeconds: Int64
        let durationMicroseconds: Int64
        let arguments: [[UInt8]]
        let clientAddress: String
        let clientName: String

        var reply: Reply {
            .array([
                .integer(id), .integer(loggedAtUnixSeconds), .integer(durationMicroseconds), .array(arguments.map(Reply.bulk)),
                .text(clientAddress), .text(clientName),
            ])
        }
    }

    /// The highest value that `slowlog-max-len` may be set to. It bounds the log's memory, since one entry can take about 4 KiB.
    static let entriesMaxUpperBound = 10_000

    struct Settings {
        /// `slowlog-log-slower-than`, or nil if the slow log is off. The default is above Redis's 10 ms, because Redis counts only its own
        /// work, while here a write also waits for other datacenters.
        var slowerThanMicroseconds: Int64? = 100_000
        var entriesMax = 128
        /// The setting `latency-monitor-threshold`. At 0, no latency samples are recorded.
        var latencyMonitorThresholdMilliseconds: Int = 0

        func isSlow(nanoseconds: Int64) -> Bool { slowerThanMicroseconds.map { nanoseconds / 1000 >= $0 } ?? false }
    }

    /// The logged commands, newest first.
    private(set) var entries: Deque<Entry> = []
    private var nextID: Int64 = 0

    mutating func trim(toEntryCount length: Int) { entries.removeLast(max(0, entries.count - length)) }

    mutating func add(
        unixSeconds seconds: Int64, durationNanoseconds nanoseconds: Int64, _ arguments: [[UInt8]], _ client: ClientState,
        entriesMax length: Int
    ) {
        defer { nextID += 1 }
        guard length > 0 else { return }
        trim(toEntryCount: length - 1)
        entries.prepend(
            Entry(
                id: nextID, loggedAtUnixSeconds: seconds, durationMicroseconds: nanoseconds / 1000,
                arguments: Self.withoutSecrets(arguments),
                clientAddress: client.remoteAddress, clientName: client.name))
    }

    mutating func reset() { entries = [] }

    /// Returns the arguments with those that may hold a password replaced by `(redacted)`.
    static func withoutSecrets(_ arguments: [[UInt8]]) -> [[UInt8]] {
        func word(_ index: Int) -> String {
            arguments.indices.contains(index) ? String(decoding: arguments[index], as: UTF8.self).lowercased() : ""
        }
        let shown: Int
        switch (word(0), word(1)) {
        case ("auth", _): shown = 1
        case ("hello", _): shown = 2
        case ("acl", "setuser"): shown = 3
        case ("config", "set"): shown = 3
        case ("sentinel", "set"), ("sentinel", "config"): shown = 3
        case ("migrate", _): shown = arguments.indices.first { ["auth", "auth2"].contains(word($0)) }.map { $0 + 1 } ?? arguments.count
        // `ACL DRYRUN` and the commands below take another command as their arguments, so redact that command's secrets too.
        case ("acl", "dryrun"): return arguments.prefix(3) + withoutSecrets(Array(arguments.dropFirst(3)))
        case ("command", "getkeys"), ("command", "getkeysandflags"):
            return arguments.prefix(2) + withoutSecrets(Array(arguments.dropFirst(2)))
        default: return arguments
        }
        return arguments.enumerated().map { $0 < shown ? $1 : Array("(redacted)".utf8) }
    }
}
