import ArgumentParser
import DecreeClusterFile
import DecreeStatus

/// The options of a command that may run for long.
struct LogOptions: ParsableArguments {
    @Option(help: "How the log is written: text, or json with one object on each line. By default DECREE_LOG_FORMAT, or text.")
    var logFormat: LogSettings.Form?

    /// All later lines of the process have the form that this returns.
    @discardableResult
    func use() throws(ExitFailure) -> LogSettings.Form {
        let form: LogSettings.Form = try Variable.logFormat.value(unless: logFormat) ?? .text
        LogLine.use(form, node: nil)
        return form
    }
}

extension LogSettings.Form: ExpressibleByArgument {}
extension LogSettings.Level: ExpressibleByArgument {}
