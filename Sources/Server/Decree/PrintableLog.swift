import DecreeSharding
import Logging

/// Passes a node's messages on to the program's own log, each as one line without control characters.
struct PrintableLog: LogHandler {
    private var handler: any LogHandler

    static func wrapping(_ logger: Logger) -> Logger {
        var logger = logger
        logger.handler = PrintableLog(handler: logger.handler)
        return logger
    }

    var logLevel: Logger.Level {
        get { handler.logLevel }
        set { handler.logLevel = newValue }
    }

    var metadata: Logger.Metadata {
        get { handler.metadata }
        set { handler.metadata = newValue }
    }

    var metadataProvider: Logger.MetadataProvider? {
        get { handler.metadataProvider }
        set { handler.metadataProvider = newValue }
    }

    subscript(metadataKey key: String) -> Logger.MetadataValue? {
        get { handler[metadataKey: key] }
        set { handler[metadataKey: key] = newValue }
    }

    func log(event: LogEvent) {
        var event = event
        event.message = "\(PrintableText.line(event.message.description))"
        handler.log(event: event)
    }
}
