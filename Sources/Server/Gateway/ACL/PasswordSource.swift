/// A rule that says where a password is. Only the users' files may have one: a client must not make a node read its variables or files.
package enum PasswordSource: Hashable, Sendable {
    /// `password-env=NAME`
    case variable(String)
    /// `password-file=PATH`
    case file(String)

    /// Returns the password. The description of an error goes into the log.
    package typealias Reader = (PasswordSource) throws -> String

    /// The reader for lines that come from no file.
    package static func refuse(_ source: PasswordSource) throws -> String { throw RuleProblem("only the users' files may have this rule") }

    /// Nil for any other rule.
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
