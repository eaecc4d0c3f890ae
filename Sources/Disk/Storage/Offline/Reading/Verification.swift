package import DecreeSQLite

/// One finding of an offline verification, in one line.
package struct VerificationFinding: Hashable, Sendable, CustomStringConvertible {
    /// How serious a finding is, from least to most.
    package enum Severity: Hashable, Sendable, Comparable {
        case intact
        /// A problem that the node repairs by itself.
        case repairable
        /// A problem that only a peer with intact files can repair. One node's files do not show whether there is such a peer.
        case needsPeer
        /// The file could not be read, for a reason that says nothing about its contents.
        case unchecked
        /// The replica must not vote, or can't be opened.
        case damaged
    }

    package let severity: Severity
    package let path: String
    package let message: String

    package init(_ severity: Severity, _ path: String, _ line: String) {
        self.severity = severity
        self.path = path
        self.message = line
    }

    /// Makes a finding from an error. If the error is not about the file's contents (a denied permission, say), the finding is `unchecked`
    /// and has the error's text instead.
    package init(_ severity: Severity, _ path: String, _ line: String, cause error: StorageError) {
        self.init(error.isAboutContents ? severity : .unchecked, path, error.isAboutContents ? line : error.description)
    }

    package var description: String { message.hasPrefix(path) ? message : "\(path): \(message)" }
}
