import DecreeEncryption
import DecreeRESP
import DecreeRows

/// An ACL user. It is immutable: a change of the rules makes a new one.
package final class User: Sendable {
    let name: String
    /// Whether the user is enabled, by the ACL rule `on`. A disabled user can't log in.
    let isEnabled: Bool
    /// Whether the user has the ACL rule `nopass`, with which every password is accepted.
    let acceptsAnyPassword: Bool
    /// The SHA-256 hashes of the user's passwords, in hexadecimal, in the order of the rules.
    let passwordHashes: [String]
    /// The user's sets of permissions. A request is allowed if any one selector allows all of it. The first is the root selector, which
    /// always exists.
    let selectors: [ACLSelector]
    let isUnrestricted: Bool

    var definition: UserDefinition {
        UserDefinition(
            name: name, isEnabled: isEnabled, acceptsAnyPassword: acceptsAnyPassword, passwordHashes: passwordHashes,
            rootSelector: selectors[0],
            additionalSelectors: Array(selectors.dropFirst()))
    }

    init(_ definition: UserDefinition) {
        name = definition.name
        isEnabled = definition.isEnabled
        acceptsAnyPassword = definition.acceptsAnyPassword
        passwordHashes = definition.passwordHashes
        selectors = [definition.rootSelector] + definition.additionalSelectors
        isUnrestricted = definition.rootSelector.isUnrestricted
    }

    func acceptsPassword(_ password: UnsafeRawBufferPointer) -> Bool {
        isEnabled && (acceptsAnyPassword || passwordHashes.contains(passwordHash(password)))
    }

    /// Returns why this user may not run the request, or nil if one of the selectors allows it.
    func denial(of command: CommandSpecification, _ arguments: Arguments, in database: Database) -> ACLDenial? {
        guard !isUnrestricted else { return nil }
        var denials: [ACLDenial] = []
        for selector in selectors {
            guard let denial = selector.denial(of: command, arguments, in: database) else { return nil }
            denials.append(denial)
        }
        // Prefer the more specific denial: if some selector allows the command itself, report the key, channel or database that it denies.
        return denials.first { if case .command = $0 { false } else { true } } ?? denials[0]
    }

    var aclFlagNames: [String] { [isEnabled ? "on" : "off"] + (acceptsAnyPassword ? ["nopass"] : []) }
    var mayAccessAllKeys: Bool { selectors.contains(where: \.allowsAllKeys) }

    /// Whether any key pattern of the user matches the key, for reading or for writing.
    func mayReadOrWriteKey(_ key: [UInt8]) -> Bool { selectors.contains { $0.allowsKey(key, []) } }

    /// The user's definition as one line of a Redis ACL file, which is also what `ACL LIST` shows.
    var aclLine: String {
        let further = selectors.dropFirst().map { "(\($0.allRulesText))" }
        return (["user", name] + aclFlagNames + passwordHashes.map { "#" + $0 } + [selectors[0].allRulesText] + further).joined(
            separator: " ")
    }
}

/// The mutable form of a `User`, to which ACL rules are applied one by one.
struct UserDefinition {
    let name: String
    var isEnabled = false
    var acceptsAnyPassword = false
    var passwordHashes: [String] = []
    var rootSelector = ACLSelector()
    var additionalSelectors: [ACLSelector] = []

    /// Applies a rule that a client has sent with `ACL SETUSER`. Throws if the rule removes a password that the user does not have. The
    /// same rule is tolerated in an ACL file, because earlier releases accepted such files.
    mutating func applySetUserRule(_ rule: String) throws(ACLRuleError) {
        let count = passwordHashes.count
        try apply(rule)
        if rule.first == "<" || rule.first == "!", passwordHashes.count == count {
            throw ACLRuleError("The password you are trying to remove from the user does not exist")
        }
    }

    /// Applies one ACL rule, which is a single word or a whole selector in parentheses.
    private mutating func apply(_ rule: String) throws(ACLRuleError) {
        switch rule.lowercased() {
        case "on": isEnabled = true
        case "off": isEnabled = false
        case "nopass":
            acceptsAnyPassword = true
            passwordHashes = []
        case "resetpass":
            acceptsAnyPassword = false
            passwordHashes = []
        case "clearselectors": additionalSelectors = []
        case "reset": self = UserDefinition(name: name)
        // In Redis, these flags choose whether the payload of `RESTORE` is validated. Decree always validates it, so it ignores them.
        case "sanitize-payload", "skip-sanitize-payload": break
        default:
            if rule.hasPrefix("(") {
                guard rule.hasSuffix(")") else { throw ACLRuleError("a selector ends with ')'") }
                var selector = ACLSelector()
                for word in rule.dropFirst().dropLast().split(separator: " ") { try selector.apply(String(word)) }
                additionalSelectors.append(selector)
            } else if try !applyIfPasswordRule(rule) {
                try rootSelector.apply(rule)
            }
        }
    }

    /// Applies a rule that adds or removes a password or its hash. Returns false if the rule is of another kind.
    private mutating func applyIfPasswordRule(_ rule: String) throws(ACLRuleError) -> Bool {
        let rest = String(rule.dropFirst())
        switch rule.first {
        case ">", "<":
            let hash = Array(rest.utf8).withUnsafeBytes(passwordHash)
            addOrRemovePasswordHash(hash, adds: rule.first == ">")
        case "#", "!":
            guard rest.utf8.count == 64, rest.allSatisfy({ "0123456789abcdef".contains($0) }) else {
                throw ACLRuleError("a password's hash has 64 digits, 0 to 9 and a to f: SHA-256")
            }
            addOrRemovePasswordHash(rest, adds: rule.first == "#")
        default: return false
        }
        return true
    }

    private mutating func addOrRemovePasswordHash(_ hash: String, adds: Bool) {
        guard adds else { return passwordHashes.removeAll { $0 == hash } }
        acceptsAnyPassword = false
        if !passwordHashes.contains(hash) { passwordHashes.append(hash) }
    }
}

extension UserDefinition {
    /// Rules that show that Redis or Valkey wrote an ACL line, and not a person: `ACL SAVE` and `ACL LIST` put at least one of them into
    /// every line.
    private static let generatedLineMarkers: Set<String> = [
        "sanitize-payload", "skip-sanitize-payload", "resetchannels", "alldbs", "&*",
    ]

    /// The user's name for error messages, cut off after the first `>`, `<`, `#` or `!`. These characters begin a password, which a typing
    /// error such as `user bob>secret` makes part of the name.
    var redactedName: String { name.firstIndex { "><#!".contains($0) }.map { "\(name[...$0])…" } ?? name }

    /// Parses a line of the form `user NAME RULE …`.
    init(line: some StringProtocol, read: PasswordSource.Reader = PasswordSource.alwaysFailingReader) throws(ACLRuleError) {
        let words = Self.joiningParenthesizedRules(line.split { $0 == " " || $0 == "\t" }.map { String($0) })
        guard words.first?.lowercased() == "user", words.count > 1 else { throw ACLRuleError("a user's line begins with: user NAME") }
        self.init(name: words[1])
        for index in words.indices.dropFirst(2) {
            do throws(ACLRuleError) { try apply(words[index], readingPasswordWith: read) } catch {
                // Quote the bad rule only if it is clearly about commands, keys or channels. Any other word may be a mistyped password, or
                // the rest of a password with a space, and must not reach the log.
                let isShown: Bool =
                    "+-~%&".contains(words[index].first ?? " ") && !words[index - 1...index].joined().contains { "><".contains($0) }
                let cause = Self.formattingMistakeHint(at: words[index]) ?? error.text
                throw ACLRuleError("user \(redactedName): \(isShown ? "'\(words[index])'" : "rule \(index - 1)"): \(cause)")
            }
        }
        // An enabled user without a password can't log in, so reject the line as a mistake. But accept it if Redis or Valkey generated it,
        // so that their ACL files load unchanged.
        if isEnabled, !acceptsAnyPassword, passwordHashes.isEmpty, Self.generatedLineMarkers.isDisjoint(with: words) {
            throw ACLRuleError("user \(redactedName) is on and has no password: write one as #HASH, or nopass, or off")
        }
    }

    /// Returns a hint if an invalid rule looks like a formatting mistake, such as a comment at the end of a line. Such comments are not
    /// allowed, because a mistyped `#HASH` would then hide the rest of the line, including rules that restrict the user.
    private static func formattingMistakeHint(at word: String) -> String? {
        if word == "user" { return "each user needs a line of its own; in a cluster file, write 'users: |', since '>' joins lines" }
        guard word.first == "#", word.count == 1 || word.count < 32 && !word.dropFirst().allSatisfy(\.isHexDigit) else { return nil }
        return "a comment needs a line of its own: here, # begins a password's hash of 64 digits"
    }

    private mutating func apply(_ rule: String, readingPasswordWith read: PasswordSource.Reader) throws(ACLRuleError) {
        guard let source = try PasswordSource(rule: rule) else { return try apply(rule) }
        let password: String
        do { password = try read(source) } catch { throw ACLRuleError("\(error)") }
        addOrRemovePasswordHash(Array(password.utf8).withUnsafeBytes(passwordHash), adds: true)
    }

    /// Returns the words of a line with each parenthesized selector joined into a single word, so that it can be applied as one rule.
    static func joiningParenthesizedRules(_ parts: [String]) -> [String] {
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

/// The error for an invalid ACL rule.
struct ACLRuleError: Error, Hashable, CustomStringConvertible {
    let text: String
    init(_ text: String) { self.text = text }

    var description: String { text }
}
