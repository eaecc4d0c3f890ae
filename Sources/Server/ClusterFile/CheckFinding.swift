/// One result of `decree check`, printed as one line.
package struct CheckFinding: Hashable, Sendable, CustomStringConvertible {
    package enum Severity: Hashable, Sendable {
        case intact
        /// The node starts, but its behaviour may be unexpected.
        case note
        /// The node would not start, but exit with this code.
        case problem(code: Int32)
    }

    package let severity: Severity
    package let text: String

    package static func intact(_ text: String) -> CheckFinding { CheckFinding(severity: .intact, text: text) }
    package static func note(_ text: String) -> CheckFinding { CheckFinding(severity: .note, text: text) }
    package static func problem(_ failure: ExitFailure) -> CheckFinding {
        CheckFinding(severity: .problem(code: failure.code), text: failure.description)
    }

    package var description: String {
        switch severity {
        case .intact: "ok       \(text)"
        case .note: "note     \(text)"
        case .problem: "PROBLEM  \(text)"
        }
    }
}
