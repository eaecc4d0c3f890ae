import Crypto
import DecreeRESP
import DecreeRows

/// An ACL user. It is immutable: a change of the rules makes a new one.
package final class User: Sendable {
    let name: String
    /// A user that is off can't log in.
    let isOn: Bool
    /// Any password is accepted.
    let hasNoPassword: Bool
    /// SHA-256, in hexadecimal digits, in the order of the rules.
    let passwords: [String]
    /// One selector has to allow the whole request. The first one is the root selector, which always exists.
    let selectors: [ACLSelector]
    let isUnrestricted: Bool

    var definition: UserDefinition {
        UserDefinition(
            name: name, isOn: isOn, hasNoPassword: hasNoPassword, passwords: passwords, root: selectors[0],
            selectors: Array(selectors.dropFirst()))
    }

    init(_ definition: UserDefinition) {
        name = definition.name
        isOn = definition.isOn
        hasNoPassword = definition.hasNoPassword
        passwords = definition.passwords
        selectors = [definition.root] + definition.selectors
        isUnrestricted = definition.root.isUnrestricted
    }

    func accepts(_ password: UnsafeRawBufferPointer) -> Bool {
        isOn && (hasNoPassword || passwords.contains(Self.hash(password)))
    }

    static func hash(_ password: UnsafeRawBufferPointer) -> String {
        SHA256.hash(data: password).map { String($0 >> 4, radix: 16) + String($0 & 15, radix: 16) }.joined()
    }

    /// Nil if the request is allowed.
    func denial(of command: CommandSpecification, _ arguments: Arguments, in database: Database) -> ACLDenial? {
        guard !isUnrestricted else { return nil }
        var denials: [ACLDenial] = []
        for selector in selectors {
            guard let denial = selector.denial(of: command, arguments, in: database) else { return nil }
            denials.append(denial)
        }
        // If a selector allows the command, the error names the denied key or channel.
        return denials.first { if case .command = $0 { false } else { true } } ?? denials[0]
    }

    var flags: [String] { [isOn ? "on" : "off"] + (hasNoPassword ? ["nopass"] : []) }
    var mayUseAllKeys: Bool { selectors.contains(where: \.allowsAllKeys) }

    /// Whether some command may name the key.
    func mayUse(_ key: [UInt8]) -> Bool { selectors.contains { $0.allows(key, []) } }

    /// The user as Redis writes one into its files.
    var text: String {
        let further = selectors.dropFirst().map { "(\($0.text))" }
        return (["user", name] + flags + passwords.map { "#" + $0 } + [selectors[0].text] + further).joined(separator: " ")
    }
}

/// A user while its rules are being read.
struct UserDefinition {
    let name: String
    var isOn = false
    var hasNoPassword = false
    var passwords: [String] = []
    var root = ACLSelector()
    var selectors: [ACLSelector] = []

    /// Applies a rule of `ACL SETUSER`. Unlike a file, which has to load as it did under earlier releases, it can't remove an absent password.
    mutating func apply(requested rule: String) throws(RuleProblem) {
        let count: Int = passwords.count
        try apply(rule)
        if rule.first == "<" || rule.first == "!", passwords.count == count {
            throw RuleProblem("The password you are trying to remove from the user does not exist")
        }
    }

    /// `rule` is one word, or a selector in parentheses.
    private mutating func apply(_ rule: String) throws(RuleProblem) {
        switch rule.lowercased() {
        case "on": isOn = true
        case "off": isOn = false
        case "nopass":
            hasNoPassword = true
            passwords = []
        case "resetpass":
            hasNoPassword = false
            passwords = []
        case "clearselectors": selectors = []
        case "reset": self = UserDefinition(name: name)
        // Redis asks by these whether it shall check what `RESTORE` gets. Here that is always checked.
        case "sanitize-payload", "skip-sanitize-payload": break
        default:
            if rule.hasPrefix("(") {
                guard rule.hasSuffix(")") else { throw RuleProblem("a selector ends with ')'") }
                var selector = ACLSelector()
                for word in rule.dropFirst().dropLast().split(separator: " ") { try selector.apply(String(word)) }
                selectors.append(selector)
            } else if try !applyPassword(rule) {
                try root.apply(rule)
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
        guard adds else { return passwords.removeAll { $0 == hash } }
        hasNoPassword = false
        if !passwords.contains(hash) { passwords.append(hash) }
    }
}

extension UserDefinition {
    /// A server writes at least one of these into each line.
    private static let wordsOfServers: Set<String> = ["sanitize-payload", "skip-sanitize-payload", "resetchannels", "alldbs", "&*"]

    /// The name for errors. It ends with a password if the line lacks a name or a space.
    var shownName: String { name.firstIndex { "><#!".contains($0) }.map { "\(name[...$0])…" } ?? name }

    /// `user NAME RULE …`
    init(line: some StringProtocol, read: PasswordSource.Reader = PasswordSource.refuse) throws(RuleProblem) {
        let words: [String] = Self.joiningSelectors(line.split { $0 == " " || $0 == "\t" }.map { String($0) })
        guard words.first?.lowercased() == "user", words.count > 1 else { throw RuleProblem("a user's line begins with: user NAME") }
        self.init(name: words[1])
        for index in words.indices.dropFirst(2) {
            do throws(RuleProblem) { try apply(words[index], read: read) } catch {
                // Any other word may be a mistyped password, or the rest of one with a space. It does not belong into a log.
                let isShown: Bool =
                    "+-~%&".contains(words[index].first ?? " ") && !words[index - 1...index].joined().contains { "><".contains($0) }
                throw RuleProblem("user \(shownName): \(isShown ? "'\(words[index])'" : "rule \(index - 1)"): \(error.text)")
            }
        }
        // Such a user can't log in, which is a slip if a person has written the line.
        if isOn, !hasNoPassword, passwords.isEmpty, Self.wordsOfServers.isDisjoint(with: words) {
            throw RuleProblem("user \(shownName) is on and has no password: write one as #HASH, or nopass, or off")
        }
    }

    private mutating func apply(_ rule: String, read: PasswordSource.Reader) throws(RuleProblem) {
        guard let source = try PasswordSource(rule: rule) else { return try apply(rule) }
        let password: String
        do { password = try read(source) } catch { throw RuleProblem("\(error)") }
        change(Array(password.utf8).withUnsafeBytes(User.hash), adds: true)
    }

    /// A selector in parentheses becomes one word.
    static func joiningSelectors(_ parts: [String]) -> [String] {
        var words: [String] = []
        for part in parts {
            if let last = words.last, last.hasPrefix("("), !last.hasSuffix(")") {
                words[words.count - 1] = last + " " + part
            } else {
                words.append(part)
            }
        }
        return words
    }
}

/// What is wrong with a rule.
struct RuleProblem: Error, Hashable {
    let text: String
    init(_ text: String) { self.text = text }
}
