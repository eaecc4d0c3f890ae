import ArgumentParser
import DecreeBackup
import DecreeClient
import DecreePaxos
import DecreeRows
import Foundation

/// Names an instant of a continuous backup, or of stopped nodes.
struct InstantOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Go back to this instant: 2026-03-01T14:30:00Z, '10m ago', or what date prints. Without a zone it is in UTC.", valueName: "time"
        ))
    var until: String?

    @Option(help: ArgumentHelp("Go back to just before this entry, as decree history names it.", valueName: "shard:slot"))
    var before: String?

    func validate() throws { _ = try point }

    var point: RestorePoint {
        get throws {
            guard until == nil || before == nil else { throw ValidationError("--until does not go with --before") }
            if let until {
                let now = UInt64(Date().timeIntervalSince1970 * 1000)
                if let age = TimeText.age(until) { return .until(now - min(age, now)) }
                guard let time = TimeText.parse(until) else { throw ValidationError("--until \(TimeText.problem(until))") }
                return .until(time)
            }
            guard let parts = before?.split(separator: ":").map(String.init) else { return .end }
            guard parts.count <= 2, let slot = parts.last.flatMap({ Int64($0) }), slot > 0 else {
                throw ValidationError("--before takes a shard and a slot, as in shard1:4711")
            }
            return .before(shard: parts.dropLast().first, Slot(UInt64(slot)))
        }
    }

    /// The instant that an age such as '10m ago' has named in this run. Nil if each run gets the same one.
    func absoluteTime(of point: RestorePoint) -> String? {
        guard until.flatMap(TimeText.age) != nil, case .until(let time) = point else { return nil }
        return TimeText.of(time)
    }
}

struct CompletenessOptions: ParsableArguments {
    @Flag(help: "With --until or --before: go on although the source may end before that instant, so that keys may be older.")
    var allowMissingWrites = false

    /// The keys for which the source has to reach the instant.
    func required(_ keys: KeyFilter) -> KeyFilter? { allowMissingWrites ? nil : keys }
}

struct KeyOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("Only the keys that match this pattern of KEYS, such as 'user:*'. It may be repeated.", valueName: "pattern"))
    var keys: [String] = []

    @Option(help: ArgumentHelp("Only the keys of this database. By default those of all.", valueName: "number"))
    var database: Database?

    func validate() throws {
        if keys.contains(where: \.hasLostBytes) { throw ValidationError("--keys takes only UTF-8: write ? for each other byte") }
    }

    var filter: KeyFilter { KeyFilter(patterns: keys.map { Bytes($0.utf8) }, database: database) }
}

extension [String] {
    /// For the values of `--from`.
    func checkAsSources() throws {
        guard count == 1 || !contains(StandardStream.path) else { throw ValidationError("--from - does not go with another --from") }
    }
}

extension String {
    /// Swift puts this character into an argument for each byte that is not UTF-8. It would name another key.
    var hasLostBytes: Bool { unicodeScalars.contains("\u{FFFD}") }
}

extension Database: ExpressibleByArgument {
    package init?(argument: String) { self.init(Int64(argument) ?? -1) }
}
