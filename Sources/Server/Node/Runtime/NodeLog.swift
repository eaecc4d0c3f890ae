import DecreeStatus
import Logging

/// Writes one line to standard error for each event. The caller never waits for the reader of the log.
struct NodeLog: LogHandler {
    private static let shardKey = "shard"

    var metadata: Logger.Metadata = [:]
    var logLevel: Logger.Level
    let label: String

    static func makeLogger(node: String, _ settings: LogSettings) -> Logger {
        LogLine.use(settings.form, node: node)
        return Logger(label: node) { NodeLog(logLevel: Logger.Level(rawValue: settings.level.rawValue) ?? .notice, label: $0) }
    }

    subscript(metadataKey key: String) -> Logger.MetadataValue? {
        get { metadata[key] }
        set { metadata[key] = newValue }
    }

    func log(event: LogEvent) {
        let shard = metadata[Self.shardKey].map { "\($0)" }
        LineOutput.standardError.write(LogLine.of(event.level, node: label, shard: shard, event.message.description))
    }

    static func forShard(_ shard: String, _ log: Logger) -> Logger {
        var log = log
        log[metadataKey: shardKey] = "\(shard)"
        return log
    }
}
