import DecreeRDB
import DecreeRESP
import DecreeRows
import Foundation

/// Translates a command from Redis's AOF or replication stream into commands with the same effect in Decree.
///
/// Redis propagates only commands that took effect, so their conditions are dropped. A command on several independent keys becomes one
/// command per key, since the keys may be in different shards.
struct ChangeRequests {
    let times: HeldExpiryTimes

    /// The commands that can be split into several: the number of words before the first item, and the number of words per item.
    private static let splittableCommands: [String: (headCount: Int, groupCount: Int)] = [
        "RPUSH": (2, 1), "LPUSH": (2, 1), "RPUSHX": (2, 1), "LPUSHX": (2, 1), "SADD": (2, 1), "SREM": (2, 1), "ZREM": (2, 1),
        "HDEL": (2, 1),
        "HSET": (2, 2), "HMSET": (2, 2), "XDEL": (2, 1), "XACK": (3, 1), "PFADD": (2, 1),
    ]

    private static let timeUnits: [String: String] = [
        "EXPIRE": "EX", "PEXPIRE": "PX", "EXPIREAT": "EXAT", "PEXPIREAT": "PXAT", "SETEX": "EX", "PSETEX": "PX",
    ]

    /// Returns the translated commands. Throws `RequestError`. A malformed command is returned unchanged, for the parser to refuse.
    func requests(for words: [Bytes]) throws -> [[Bytes]] {
        let name = words[0].uppercasedText
        switch (name, words.count) {
        // These change no data. `PFCOUNT` only stores its result.
        case ("PUBLISH", _), ("SPUBLISH", _), ("PFCOUNT", _), ("XCFGSET", _), ("XIDMPRECORD", _): return []
        case ("DEL", 2...), ("UNLINK", 2...): return words.dropFirst().map { [Bytes(word: "DEL"), $0] }
        case ("DELEX", 2...), ("DELIFEQ", 3), ("GETDEL", 2): return [[Bytes(word: "DEL"), words[1]]]
        case ("LPOP", 3), ("RPOP", 3), ("ZPOPMIN", 3), ("ZPOPMAX", 3): return [Self.removal(forPop: words)]
        case ("HGETDEL", 5...): return [[Bytes(word: "HDEL"), words[1]] + words[4...]]
        case ("SET", 3...): return [Array(words[..<3]) + (try translatedSetOptions(words[3...]))]
        case ("SETEX", 4), ("PSETEX", 4): return [set(words[1], words[3]) + [Bytes(word: "PXAT"), try time(words[2], of: name)]]
        case ("MSET", 3...), ("MSETNX", 3...): return setCommands(words[1...], options: [])
        case ("MSETEX", 4...):
            guard let count = words[1].integer, 1...Int64(words.count / 2 - 1) ~= count else { return [words] }
            return setCommands(words[2..<2 + 2 * Int(count)], options: try translatedSetOptions(words[(2 + 2 * Int(count))...]))
        case ("EXPIRE", 3...), ("PEXPIRE", 3...), ("EXPIREAT", 3...), ("PEXPIREAT", 3...):
            return [[Bytes(word: "PEXPIREAT"), words[1], try time(words[2], of: name)]]
        // Keep the condition (`NX`, `GT` and so on), since it may have been true for only some of the fields.
        case ("HEXPIRE", 6...), ("HPEXPIRE", 6...), ("HEXPIREAT", 6...), ("HPEXPIREAT", 6...):
            let arguments = [words[1], try time(words[2], of: String(name.dropFirst()), isForField: true)] + words[3...]
            let needsScript = times.hasLateFields && ["GT", "LT"].contains(words[3].uppercasedText)
            let head = needsScript ? ["EVAL", HeldExpiryTimes.conditionalFieldExpiryScript, "1"] : ["HPEXPIREAT"]
            return [head.map(Bytes.init(word:)) + arguments]
        case ("HSETEX", 6...), ("HGETEX", 5...):
            let fields = words[2...].firstIndex { $0.uppercasedText == "FIELDS" } ?? 2
            return [Array(words[..<2]) + (try translatedSetOptions(words[2..<fields], isForField: true)) + words[fields...]]
        case ("RESTORE", 4...), ("RESTORE-ASKING", 4...): return try restoreCommands(words)
        case ("XADD", 5...), ("XTRIM", 4...): return [withoutStreamOptions(words)]
        case ("XDELEX", 5...) where ["IDS", "KEEPREF"].contains(words[2].uppercasedText):
            return [[Bytes(word: "XDEL"), words[1]] + words.dropFirst(words[2].uppercasedText == "IDS" ? 4 : 5)]
        // Up to Redis 7.0, only this `XCLAIM` shows that a group read a new entry. Decree ignores its `LASTID`, so add `XGROUP SETID`.
        case ("XCLAIM", 14) where words[12].uppercasedText == "LASTID" && words[13] == words[5] && words[9].integer == 1:
            return [words, [Bytes(word: "XGROUP"), Bytes(word: "SETID"), words[1], words[2], words[13]]]
        case ("FUNCTION", 3...): return [idempotentForm(function: words)]
        case ("ZADD", 4...):
            let options: Set<String> = ["NX", "XX", "GT", "LT", "CH", "INCR"]
            return splitCommand(words, headCount: 2 + words[2...].prefix { options.contains($0.uppercasedText) }.count, groupCount: 2)
        default:
            return Self.splittableCommands[name].map { splitCommand(words, headCount: $0.headCount, groupCount: $0.groupCount) } ?? [words]
        }
    }

    private func splitCommand(_ words: [Bytes], headCount: Int, groupCount: Int) -> [[Bytes]] {
        guard words.count > headCount + groupCount else { return [words] }
        return words[headCount...].slices(groupCount: groupCount).map { Array(words[..<headCount] + $0) }
    }

    /// Replaces a pop with a removal. A pop would return its elements, and the size of a transaction's replies is limited.
    private static func removal(forPop words: [Bytes]) -> [Bytes] {
        guard let count = words[2].integer, count > 0 else { return words }
        let removal: (name: String, start: Int64, stop: Int64) =
            switch words[0].uppercasedText {
            case "LPOP": ("LTRIM", count, -1)
            case "RPOP": ("LTRIM", 0, -count - 1)
            case "ZPOPMIN": ("ZREMRANGEBYRANK", 0, count - 1)
            default: ("ZREMRANGEBYRANK", -count, -1)
            }
        return [Bytes(word: removal.name), words[1], Bytes(word: removal.start), Bytes(word: removal.stop)]
    }

    private func set(_ key: Bytes, _ value: Bytes) -> [Bytes] { [Bytes(word: "SET"), key, value] }

    private func setCommands(_ pairs: ArraySlice<Bytes>, options: [Bytes]) -> [[Bytes]] {
        stride(from: pairs.startIndex, to: pairs.endIndex - 1, by: 2).map { set(pairs[$0], pairs[$0 + 1]) + options }
    }

    /// Drops the conditions and `GET` from a write's options, and converts its expiry to `PXAT`.
    private func translatedSetOptions(_ words: ArraySlice<Bytes>, isForField: Bool = false) throws -> [Bytes] {
        var rest = words
        var options: [Bytes] = []
        while let word = rest.popFirst() {
            switch word.uppercasedText {
            case "NX", "XX", "FNX", "FXX", "GET": break
            case "IFEQ", "IFNE", "IFDEQ", "IFDNE": rest = rest.dropFirst()
            case let unit where Self.timeUnits.values.contains(unit):
                options += [Bytes(word: "PXAT"), try time(rest.popFirst() ?? [], of: unit, isForField: isForField)]
            default: options.append(word)
            }
        }
        return options
    }

    /// Converts an expiry argument to the absolute time to write. `name` is the command or option that determines its unit.
    private func time(_ word: Bytes, of name: String, isForField: Bool = false) throws -> Bytes {
        times.expiryArgument(try Self.absoluteMilliseconds(word, unit: Self.timeUnits[name] ?? name), isForField: isForField)
    }

    /// Converts an expiry argument to milliseconds since 1970. Only Redis 6 and older propagate relative times.
    private static func absoluteMilliseconds(_ word: Bytes, unit: String) throws -> Int64 {
        guard let number = word.integer else { throw RequestError.notAnInteger }
        let now = unit.hasSuffix("AT") ? 0 : Int128(Date().timeIntervalSince1970 * 1000)
        return Int64(clamping: Int128(number) * (unit.hasPrefix("P") ? 1 : 1000) + now)
    }

    private func restoreCommands(_ words: [Bytes]) throws -> [[Bytes]] {
        let unit = words[4...].contains { $0.uppercasedText == "ABSTTL" } ? "PXAT" : "PX"
        let expiresAt = words[2].integer == 0 ? nil : try Self.absoluteMilliseconds(words[2], unit: unit)
        var requests: [[Bytes]] = []
        try ValueRequests(key: words[1], expiresAt: expiresAt, times: times) { requests.append($0) }
            .write(replaces: true) { _ = try DumpPayload.read(words[3], bytesMax: 1 << 30, $0) }
        return requests
    }

    /// Drops the options of `XADD` and `XTRIM` that have no effect: `LIMIT` once Redis has made the trimming exact, the default `KEEPREF`,
    /// and `IDMP`, which the source has already evaluated.
    private func withoutStreamOptions(_ words: [Bytes]) -> [Bytes] {
        var kept = Array(words[..<2])
        var rest = words[2...]
        while let option = rest.first?.uppercasedText {
            let isExact = kept.last(where: { $0 == Bytes(word: "~") }) == nil
            if let count = ["KEEPREF": 1, "IDMPAUTO": 2, "IDMP": 3, "LIMIT": isExact ? 2 : nil][option] ?? nil {
                rest = rest.dropFirst(count)
                continue
            }
            let hasSign = ["=", "~"].contains(rest.dropFirst().first?.uppercasedText)
            let counts: [String: Int] = [
                "NOMKSTREAM": 1, "ACKED": 1, "DELREF": 1, "LIMIT": 2, "MAXLEN": hasSign ? 3 : 2, "MINID": hasSign ? 3 : 2,
            ]
            guard let count = counts[option] else { break }
            kept += rest.prefix(count)
            rest = rest.dropFirst(count)
        }
        return kept + rest
    }

    /// Makes a `FUNCTION` command idempotent. Libraries are changed outside of transactions, so it may be sent twice.
    private func idempotentForm(function words: [Bytes]) -> [Bytes] {
        switch words[1].uppercasedText {
        case "LOAD": [words[0], words[1], Bytes(word: "REPLACE"), words[words.count - 1]]
        case "RESTORE" where words.last?.uppercasedText != "FLUSH": Array(words[..<3]) + [Bytes(word: "REPLACE")]
        default: words
        }
    }
}
