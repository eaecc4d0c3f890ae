/// The users of a cluster.
package struct Users: Sendable {
    private let byName: [String: User]
    /// No users are defined: everybody may do everything.
    package let isOpen: Bool

    /// Everybody is `default`, which needs no password and may do everything.
    package static let everybody: Users = Users(
        ["default": User(UserDefinition(name: "default", isOn: true, hasNoPassword: true, root: .everything))], isOpen: true)

    private init(_ byName: [String: User], isOpen: Bool) {
        self.byName = byName
        self.isOpen = isOpen
    }

    /// Reads lines of the form `user NAME RULE …`, as in Redis's files. Empty lines, and those that begin with `#`, are skipped. Without a
    /// line for `default`, every client has to authenticate.
    package init(text: String) throws(UsersProblem) {
        var users: [String: User] = [:]
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            let words = Self.words(String(line))
            guard let first = words.first, !first.hasPrefix("#") else { continue }
            guard first.lowercased() == "user", words.count > 1 else {
                throw UsersProblem(line: index + 1, text: "a user's line begins with: user NAME")
            }
            var definition = UserDefinition(name: words[1])
            for word in words.dropFirst(2) {
                do throws(RuleProblem) { try definition.apply(word) } catch {
                    // A password does not belong into a log.
                    let shown = "><".contains(word.first ?? " ") ? "\(word.prefix(1))…" : word
                    throw UsersProblem(line: index + 1, text: "user \(words[1]): '\(shown)': \(error.text)")
                }
            }
            if definition.isOn, !definition.hasNoPassword, definition.passwords.isEmpty {
                throw UsersProblem(
                    line: index + 1, text: "user \(words[1]) is on and has no password: write one as #HASH, or nopass, or off")
            }
            guard users.updateValue(User(definition), forKey: words[1]) == nil else {
                throw UsersProblem(line: index + 1, text: "user \(words[1]) has a line already")
            }
        }
        if users["default"] == nil { users["default"] = User(UserDefinition(name: "default")) }
        self.init(users, isOpen: false)
    }

    /// Splits at blanks. A selector in parentheses stays one word.
    private static func words(_ line: String) -> [String] {
        var words: [String] = []
        for word in line.split(whereSeparator: { $0 == " " || $0 == "\t" }) {
            if let last = words.last, last.hasPrefix("("), !last.hasSuffix(")") {
                words[words.count - 1] = last + " " + word
            } else {
                words.append(String(word))
            }
        }
        return words
    }

    /// By name, with `default` first.
    var all: [User] {
        byName.values.sorted { ($0.name != "default" ? 1 : 0, $0.name) < ($1.name != "default" ? 1 : 0, $1.name) }
    }

    subscript(name: String) -> User? { byName[name] }

    /// The user of a client that has not authenticated. Nil if authentication is required.
    var unnamed: User? { byName["default"].flatMap { $0.isOn && $0.hasNoPassword ? $0 : nil } }
}

/// What is wrong with the definition of the users. The line counts from 1.
package struct UsersProblem: Error, Hashable {
    package let line: Int
    package let text: String
}
