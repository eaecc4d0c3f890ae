/// Where a user's password is read from: an environment variable or a file. Such a rule is allowed only in the files that define users,
/// because a client must not make a node read its variables or files.
package enum PasswordSource: Hashable, Sendable {
    /// The rule `password-env=NAME`.
    case variable(String)
    /// The rule `password-file=PATH`.
    case file(String)

    /// A function that reads the password from its source. The description of any error that it throws is written to the log.
    package typealias Reader = (PasswordSource) throws -> String

    /// A `Reader` that always throws. It is used for rules that do not come from a file, and so must not name a password source.
    package static func refusingReader(_ source: PasswordSource) throws -> String {
        throw RuleProblem("only the users' files may have this rule")
    }

    /// Parses a `password-env=` or `password-file=` rule. Returns nil for any other rule.
    init?(rule: String) throws(RuleProblem) {
        let value = String(rule.drop { $0 != "=" }.dropFirst())
        switch rule.prefix(while: { $0 != "=" }).lowercased() {
        case "password-env":
            guard !value.isEmpty, value.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }) else {
                throw RuleProblem("write the variable's name alone, as in password-env=APP_PASSWORD")
            }
            self = .variable(value)
        case "password-file":
            guard !value.isEmpty else { throw RuleProblem("name the file, as in password-file=/run/secrets/app") }
            self = .file(value)
        default: return nil
        }
    }
}
