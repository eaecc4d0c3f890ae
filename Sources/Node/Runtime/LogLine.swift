package import ClusterFile
import Foundation
import Logging
import Sharding
import Synchronization

/// How a node writes its log.
package struct LogSettings: Hashable, Sendable {
    package enum Form: String, Hashable, Sendable, CaseIterable {
        /// For people: time, level, node, text.
        case text
        /// For programs: one JSON object for each event.
        case json
    }

    /// Ascending. An event below the chosen level is left out.
    package enum Level: String, Hashable, Sendable, CaseIterable { case notice, warning, error }

    package var form: Form
    package var level: Level

    package init(form: Form = .text, level: Level = .notice) {
        self.form = form
        self.level = level
    }
}

/// One event as a line. All lines of a process have the same form, also those that its log does not know of.
package enum LogLine {
    private struct Setting {
        var form = LogSettings.Form.text
        var node: String?
    }

    private static let setting = Mutex(Setting())

    static func use(_ form: LogSettings.Form, node: String) { setting.withLock { $0 = Setting(form: form, node: node) } }

    static func of(_ level: Logger.Level, node: String?, shard: String?, _ text: String) -> String {
        let (form, ownNode) = setting.withLock { ($0.form, $0.node) }
        let text = text.replacing("\n", with: " ")
        let time = time()
        guard form == .json else { return "\(time) \(level) \(node ?? "decree"): \(shard.map { $0 + ": " } ?? "")\(text)" }
        let fields = [("time", time), ("level", "\(level)"), ("node", node ?? ownNode), ("shard", shard), ("message", text)]
        return "{" + fields.compactMap { name, value in value.map { "\"\(name)\":\(quoted($0))" } }.joined(separator: ",") + "}"
    }

    /// The reason why the program ends.
    package static func of(_ failure: ExitFailure) -> String {
        setting.withLock { $0.form } == .json ? of(.critical, node: nil, shard: nil, failure.description) : "decree: \(failure)"
    }

    private static func quoted(_ text: String) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .withoutEscapingSlashes
        return (try? encoder.encode(text)).map { PrintableText.json(String(decoding: $0, as: UTF8.self)) } ?? "\"\""
    }

    package static func time() -> String {
        let now = WallClock.microseconds()
        var seconds = time_t(now / 1_000_000)
        var parts = tm()
        gmtime_r(&seconds, &parts)
        return "\(parts.tm_year + 1900)-\(pad(parts.tm_mon + 1))-\(pad(parts.tm_mday))T"
            + "\(pad(parts.tm_hour)):\(pad(parts.tm_min)):\(pad(parts.tm_sec)).\(pad(Int32(now / 1000 % 1000), 3))Z"
    }

    private static func pad(_ number: Int32, _ width: Int = 2) -> String {
        let digits = String(number)
        return String(repeating: "0", count: max(0, width - digits.count)) + digits
    }
}
