/// The reason why a command fails: one line for standard error, and one of the exit codes of sysexits.h.
package struct ExitFailure: Error, Hashable, Sendable, CustomStringConvertible {
    package let description: String
    package let code: Int32

    /// The command line is invalid.
    package static func usage(_ text: String) -> ExitFailure { ExitFailure(description: text, code: 64) }
    /// Other clients wrote keys that the command was going to change.
    package static func conflict(_ text: String) -> ExitFailure { ExitFailure(description: text, code: 65) }
    /// The command wrote its result, but the result may lack acknowledged writes.
    package static func incomplete(_ text: String) -> ExitFailure { ExitFailure(description: text, code: 65) }
    /// The service is unavailable: a port or a directory is in use, or no node answers.
    package static func unavailable(_ text: String) -> ExitFailure { ExitFailure(description: text, code: 69) }
    package var isUnavailable: Bool { code == 69 }
    /// The operating system reported an error, or the data on disk is unusable.
    package static func inputOutput(_ text: String) -> ExitFailure { ExitFailure(description: text, code: 74) }
    /// A benchmark has measured a time that is longer than its limit or its baseline.
    package static func tooSlow(_ text: String) -> ExitFailure { ExitFailure(description: text, code: 75) }
    /// The request is inconsistent, or conflicts with the existing state.
    package static func configuration(_ text: String) -> ExitFailure { ExitFailure(description: text, code: 78) }
}
