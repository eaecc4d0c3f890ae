/// One finding of an offline verification, in one line.
package struct Finding: Hashable, Sendable, CustomStringConvertible {
    /// Ascending.
    package enum Severity: Hashable, Sendable, Comparable {
        /// No problem.
        case sound
        /// A problem that the node repairs by itself.
        case repairable
        /// The file could not be read, for a reason that says nothing about its contents.
        case unchecked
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

    /// The finding has `severity` only if the error is about the file's contents: a permission, a lock or a newer version is no damage.
    package init(_ severity: Severity, _ path: String, _ line: String, cause error: StorageError) {
        let isOfContents: Bool = error.kind == .damaged || error.kind == .foreign
        self.init(isOfContents ? severity : .unchecked, path, isOfContents ? line : error.description)
    }

    package var description: String { "\(path): \(line)" }
}
