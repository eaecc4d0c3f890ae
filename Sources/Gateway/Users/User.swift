import Crypto

/// Who may use the gateway, and for what. Never changed: a change of the rules makes a new one.
package final class User: Sendable {
    let name: String
    /// Off, nobody can log in as this user.
    let isOn: Bool
    /// Any password is accepted.
    let hasNoPassword: Bool
    /// SHA-256, in hexadecimal digits, in the order of the rules.
    let passwords: [String]
    /// A request needs one of them that allows all of it. There is at least one.
    let rights: [Rights]
    let isUnrestricted: Bool

    init(_ definition: UserDefinition) {
        name = definition.name
        isOn = definition.isOn
        hasNoPassword = definition.hasNoPassword
        passwords = definition.passwords
        rights = [definition.rights] + definition.selectors
        isUnrestricted = definition.rights.isUnrestricted
    }

    func accepts(_ password: UnsafeRawBufferPointer) -> Bool {
        isOn && (hasNoPassword || passwords.contains(Self.hash(password)))
    }

    static func hash(_ password: UnsafeRawBufferPointer) -> String {
        SHA256.hash(data: password).map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined()
    }

    /// Nil if the request is allowed.
    func denial(of command: CommandSpecification, _ arguments: Arguments) -> Rights.Denial? {
        guard !isUnrestricted else { return nil }
        var denials: [Rights.Denial] = []
        for rights in rights {
            guard let denial = rights.denial(of: command, arguments) else { return nil }
            denials.append(denial)
        }
        // Whoever may use the command is told which key is refused.
        return denials.first { if case .command = $0 { false } else { true } } ?? denials[0]
    }

    var mayUseAllKeys: Bool { rights.contains(where: \.allowsAllKeys) }

    /// Whether some command may name the key.
    func mayUse(_ key: [UInt8]) -> Bool { rights.contains { $0.allows(key, []) } }

    /// The user as Redis writes one into its files.
    var text: String {
        let flags = [isOn ? "on" : "off"] + (hasNoPassword ? ["nopass"] : [])
        let selectors = rights.dropFirst().map { "(\($0.text))" }
        return (["user", name] + flags + passwords.map { "#" + $0 } + [rights[0].text] + selectors).joined(separator: " ")
    }
}

/// A user while its rules are being read.
struct UserDefinition {
    let name: String
    var isOn = false
    var hasNoPassword = false
    var passwords: [String] = []
    var rights = Rights()
    var selectors: [Rights] = []

    init(name: String) { self.name = name }

    /// `rule` is a word of `ACL SETUSER`, or a selector in parentheses.
    mutating func apply(_ rule: String) throws(RuleProblem) {
        switch rule.lowercased() {
        case "on": isOn = true
        case "off": isOn = false
        case "nopass": (hasNoPassword, passwords) = (true, [])
        case "resetpass": (hasNoPassword, passwords) = (false, [])
        case "clearselectors": selectors = []
        case "reset": self = UserDefinition(name: name)
        // Redis asks by these whether it shall check what `RESTORE` gets. Here that is always checked.
        case "sanitize-payload", "skip-sanitize-payload": break
        default:
            if rule.hasPrefix("(") {
                guard rule.hasSuffix(")") else { throw RuleProblem("a selector ends with ')'") }
                var selector = Rights()
                for word in rule.dropFirst().dropLast().split(separator: " ") { try selector.apply(String(word)) }
                selectors.append(selector)
            } else if try !applyPassword(rule) {
                try rights.apply(rule)
            }
        }
    }

    /// Returns false if the rule is not about passwords.
    private mutating func applyPassword(_ rule: String) throws(RuleProblem) -> Bool {
        let rest = String(rule.dropFirst())
        switch rule.first {
        case ">", "<":
            let hash = Array(rest.utf8).withUnsafeBytes(User.hash)
            change(hash, adds: rule.first == ">")
        case "#", "!":
            guard rest.utf8.count == 64, rest.allSatisfy({ "0123456789abcdef".contains($0) }) else {
                throw RuleProblem("a password's hash has 64 digits, 0 to 9 and a to f: SHA-256")
            }
            change(rest, adds: rule.first == "#")
        default: return false
        }
        return true
    }

    private mutating func change(_ hash: String, adds: Bool) {
        passwords.removeAll { $0 == hash }
        if adds { (hasNoPassword, passwords) = (false, passwords + [hash]) }
    }
}

/// What is wrong with a rule.
struct RuleProblem: Error, Hashable {
    let text: String
    init(_ text: String) { self.text = text }
}

extension Rights {
    fileprivate mutating func apply(_ rule: String) throws(RuleProblem) {
        switch rule.lowercased() {
        case "allcommands": allowAllCommands(true)
        case "nocommands": allowAllCommands(false)
        case "allkeys": allowAllKeys()
        case "resetkeys": forbidAllKeys()
        case "allchannels": allowAllChannels()
        case "resetchannels": forbidAllChannels()
        default:
            let rest = String(rule.dropFirst())
            switch rule.first {
            case "+", "-":
                guard allow(rest, rule.first == "+") else { throw RuleProblem("there is no such command or category") }
            case "~": guard allowKeys(rest, .both) else { throw .afterAll("keys") }
            case "%":
                guard let bar = rest.firstIndex(of: "~"), let use = KeyUse(letters: rest[..<bar].uppercased()) else {
                    throw RuleProblem("write %R~pattern, %W~pattern or %RW~pattern")
                }
                guard allowKeys(String(rest[rest.index(after: bar)...]), use) else { throw .afterAll("keys") }
            case "&": guard allowChannels(rest) else { throw .afterAll("channels") }
            default: throw RuleProblem("there is no such rule")
            }
        }
    }
}

extension Rights.KeyUse {
    fileprivate init?(letters: String) {
        switch letters {
        case "R": self = .read
        case "W": self = .write
        case "RW", "WR": self = .both
        default: return nil
        }
    }
}

extension RuleProblem {
    fileprivate static func afterAll(_ what: String) -> RuleProblem {
        RuleProblem("all \(what) are allowed already: begin with reset\(what)")
    }
}
