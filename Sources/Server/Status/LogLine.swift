package import DecreeClusterFile
import DecreeSharding
import Foundation
package import Logging
import Synchronization

/// How a node writes its log.
package struct LogSettings: Hashable, Sendable {
    package enum Form: String, Hashable, Sendable, CaseIterable {
        /// For people: time, level, node, text.
        case text
        /// For programs: one JSON object for each event.
        case json
    }

    /// The log levels, from least to most severe. An event below the chosen level is left out.
    package enum Level: String, Hashable, Sendable, CaseIterable { case notice, warning, error }

    package let form: Form
    package let level: Level

    package init(form: Form, level: Level) {
        self.form = form
        self.level = level
    }
}

/// Formats one event as a line. All lines of a process have the same format, even those that bypass its logger.
package enum LogLine {
    private struct ProcessSettings {
        var form = LogSettings.Form.text
        var node: String?
    }

    private static let processSettings = Mutex(ProcessSettings())

    package static func use(_ form: LogSettings.Form, node: String?) {
        processSettings.withLock { $0 = ProcessSettings(form: form, node: node) }
    }

    package static func of(_ level: Logger.Level, node: String?, shard: String?, _ text: String) -> String {
        let (form, ownNode) = processSettings.withLock { ($0.form, $0.node) }
        let text = text.replacing("\n", with: " ")
        let time = timestamp()
        guard form == .json else { return "\(time) \(level) \(node ?? "decree"): \(shard.map { $0 + ": " } ?? "")\(text)" }
        let fields = [("time", time), ("level", "\(level)"), ("node", node ?? ownNode), ("shard", shard), ("message", text)]
        return "{" + fields.compactMap { name, value in value.map { "\"\(name)\":\(jsonQuoted($0))" } }.joined(separator: ",") + "}"
    }

    /// Formats a line of a command's own output as a JSON event. Nil unless the process logs JSON.
    package static func json(_ text: String, isWarning: Bool = false) -> String? {
        processSettings.withLock { $0.form } == .json ? of(isWarning ? .warning : .notice, node: nil, shard: nil, text) : nil
    }

    /// Formats the reason why the program exits.
    package static func of(_ failure: ExitFailure) -> String {
        processSettings.withLock { $0.form } == .json ? of(.critical, node: nil, shard: nil, failure.description) : "decree: \(failure)"
    }

    private static func jsonQuoted(_ text: String) -> String {
        let encoder = JSONEncoder()
        encoder.outputFormatting = .withoutEscapingSlashes
        return (try? encoder.encode(text)).map { PrintableText.json(String(decoding: $0, as: UTF8.self)) } ?? "\"\""
    }

    /// The current time in ISO 8601, in UTC with milliseconds.
    package static func timestamp() -> String { Date().formatted(Date.ISO8601FormatStyle(includingFractionalSeconds: true)) }
}
