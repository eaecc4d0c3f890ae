/// One finding of an offline verification, in one line.
package struct Finding: Hashable, Sendable, CustomStringConvertible {
    /// Ascending.
    package enum Severity: Hashable, Sendable, Comparable {
        /// No problem.
        case sound
        /// A problem that the node repairs by itself.
        case repairable
        /// The replica must not vote, or can't be opened.
        case damaged
    }

    package let severity: Severity
    /// The file that the finding is about.
    package let path: String
    package let line: String

    package init(_ severity: Severity, _ path: String, _ line: String) {
        self.severity = severity
        self.path = path
        self.line = line
    }

    package var description: String { "\(path): \(line)" }
}
