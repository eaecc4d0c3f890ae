import ArgumentParser
import DecreeClusterFile
import DecreeStatus

/// The logging options of a command that may run for a long time.
struct LogOptions: ParsableArguments {
    @Option(help: "How the log is written: text, or json with one object on each line. By default DECREE_LOG_FORMAT, or text.")
    var logFormat: LogSettings.Form?

    /// Sets the log format for the rest of the process, and returns it.
    @discardableResult
    func use() throws(ExitFailure) -> LogSettings.Form {
        let form = try Variable.logFormat.value(unless: logFormat) ?? .text
        LogLine.use(form, node: nil)
        return form
    }
}

extension LogSettings.Form: ExpressibleByArgument {}
extension LogSettings.Level: ExpressibleByArgument {}
