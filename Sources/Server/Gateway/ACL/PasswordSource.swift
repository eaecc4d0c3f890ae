/// The environment variable or file from which an ACL rule takes a user's password. Only the configuration files may have such a rule.
/// `ACL SETUSER` may not, because a client could then make the node read its variables or files.
package enum PasswordSource: Hashable, Sendable {
    /// The password is in this environment variable, as given by the ACL rule `password-env=NAME`.
    case environmentVariable(String)
    /// The password is in the file at this path, as given by the ACL rule `password-file=PATH`.
    case file(String)

    /// A function that reads the password from its source. If it throws, the error's description is logged, so that must not contain the
    /// password.
    package typealias Reader = (PasswordSource) throws -> String

    /// A `Reader` that always throws. It is the default for ACL rules that do not come from a configuration file, since those must not read
    /// variables or files.
    package static func alwaysFailingReader(_ source: PasswordSource) throws -> String {
        throw ACLRuleError("only the users' files may have this rule")
    }

    /// Parses a `password-env=` or `password-file=` rule. Returns nil for any other rule.
    init?(rule: String) throws(ACLRuleError) {
        let value = String(rule.drop { $0 != "=" }.dropFirst())
        switch rule.prefix(while: { $0 != "=" }).lowercased() {
        case "password-env":
            guard !value.isEmpty, value.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }) else {
                throw ACLRuleError("write the variable's name alone, as in password-env=APP_PASSWORD")
            }
            self = .environmentVariable(value)
        case "password-file":
            guard !value.isEmpty else { throw ACLRuleError("name the file, as in password-file=/run/secrets/app") }
            self = .file(value)
        default: return nil
        }
    }
}
