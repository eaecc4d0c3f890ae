import ArgumentParser
import DecreeBackup
import DecreeClient
import DecreeRows
import DecreeSharding

/// The options that select a point in time in a continuous backup, or in the data of stopped nodes.
struct InstantOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Go back to this instant: 2026-03-01T14:30:00Z, '10m ago', or what date prints. Without a zone it is in UTC.", valueName: "time"
        ))
    var until: String?

    @Option(help: ArgumentHelp("Go back to just before this command, as decree history names it.", valueName: "shard:slot"))
    var before: String?

    func validate() throws { _ = try point }

    var point: RestorePoint {
        get throws {
            guard until == nil || before == nil else { throw ValidationError("--until does not go with --before") }
            if let until { return .until(try OptionValue.instant(until, of: "--until")) }
            guard let before else { return .end }
            guard let name = CommandName(before) else {
                throw ValidationError("--before takes a shard and a slot, as in shard1:4711 or shard1:4711.2")
            }
            return .before(name)
        }
    }

    /// The absolute time that an age such as '10m ago' resolved to in this run. Nil if no age was given.
    func absoluteTime(of point: RestorePoint) -> String? {
        guard until.flatMap(TimeText.age) != nil, case .until(let time) = point else { return nil }
        return TimeText.of(time)
    }
}

struct SinceOption: ParsableArguments {
    @Option(
        help: ArgumentHelp("Leave out the commands before this time, such as '10m ago'. That saves reading their log.", valueName: "time"))
    var since: String?

    /// In milliseconds since 1970.
    var time: UInt64 { get throws { try since.map { try OptionValue.instant($0, of: "--since") } ?? 0 } }

    func validate() throws { _ = try time }
}

struct CompletenessOptions: ParsableArguments {
    @Flag(
        help:
            "Succeed although the source may lack writes, or may not reach the instant of --until or --before exactly.")
    var allowMissingWrites = false

    /// Returns the keys for which the source must have all writes up to the selected time. Nil if missing writes are allowed.
    func keysThatMustBeComplete(_ keys: KeyFilter) -> KeyFilter? { allowMissingWrites ? nil : keys }
}

struct KeyOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp("Only the keys that match this pattern of KEYS, such as 'user:*'. It may be repeated.", valueName: "pattern"))
    var keys: [String] = []

    @Option(help: ArgumentHelp("Only the key of this name, in which \\xNN stands for any byte. It may be repeated.", valueName: "name"))
    var exactKey: [String] = []

    @Option(help: ArgumentHelp("Only the keys of this database. By default those of all.", valueName: "number"))
    var database: Database?

    func validate() throws {
        if keys.contains(where: \.hasInvalidUTF8) { throw ValidationError("--keys takes only UTF-8: write ? for each other byte") }
        guard !exactKey.contains(where: { $0.hasInvalidUTF8 || KeyText.unescaped($0) == nil }) else {
            throw ValidationError("--exact-key takes UTF-8: write \\xNN for each other byte, and \\\\ for a backslash")
        }
    }

    var filter: KeyFilter {
        KeyFilter(patterns: keys.map { Bytes($0.utf8) }, names: exactKey.compactMap(KeyText.unescaped), database: database)
    }
}

extension [String] {
    func validateAsSources() throws {
        guard count == 1 || !contains(StandardStream.path) else { throw ValidationError("--from - does not go with another --from") }
    }
}

extension String {
    /// Whether an argument had invalid UTF-8. Swift replaces each such byte with U+FFFD, so the string would name a different key.
    var hasInvalidUTF8: Bool { unicodeScalars.contains("\u{FFFD}") }
}

extension Database: ExpressibleByArgument {
    package init?(argument: String) { self.init(Int64(argument) ?? -1) }
}
