/// The ACL users of a cluster, by name.
///
/// Users are defined in files with Redis's ACL syntax, and `ACLUserChanges` adds what clients have changed at run time. Each `User` has one or
/// more selectors (`ACLSelector`), which are sets of allowed commands, keys and channels. The value is immutable, so each event loop checks
/// requests against its own copy without a lock.
package struct Users: Sendable {
    private let byName: [String: User]
    /// Whether no users are defined, in which case every client may do everything.
    package let hasNoConfiguredUsers: Bool
    /// Why the node refuses every client, whatever its password. Nil for users that come from files and commands.
    private(set) var lockOutReason: String?

    /// The users of a cluster that defines none: every client is `default`, which needs no password and may do everything.
    package static let unrestricted = Users(
        ["default": User(UserDefinition(name: "default", isEnabled: true, acceptsAnyPassword: true, rootSelector: .unrestricted))],
        hasNoConfiguredUsers: true)

    /// Returns a set of users with which no client can log in. Clients get `reason` in their error.
    package static func rejectingAllLogins(because reason: String) -> Users {
        var users = Users(["default": User(UserDefinition(name: "default"))], hasNoConfiguredUsers: false)
        users.lockOutReason = reason
        return users
    }

    private init(_ byName: [String: User], hasNoConfiguredUsers: Bool) {
        self.byName = byName
        self.hasNoConfiguredUsers = hasNoConfiguredUsers
    }

    /// Parses the text of an ACL file, whose lines have Redis's form `user NAME RULE …`. Empty lines, and those that begin with `#`, are
    /// skipped. Without a line for `default`, every client has to authenticate.
    package init(
        text: String, read: PasswordSource.Reader = PasswordSource.alwaysFailingReader
    ) throws(UsersFileError) {
        var users: [String: User] = [:]
        for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline).enumerated() {
            guard let first = line.first(where: { !$0.isWhitespace }), first != "#" else { continue }
            let definition: UserDefinition
            do throws(ACLRuleError) { definition = try UserDefinition(line: line, read: read) } catch {
                throw UsersFileError(lineNumber: index + 1, message: error.text)
            }
            guard users.updateValue(User(definition), forKey: definition.name) == nil else {
                throw UsersFileError(lineNumber: index + 1, message: "user \(definition.redactedName) has a line already")
            }
        }
        if users["default"] == nil { users["default"] = User(UserDefinition(name: "default")) }
        self.init(users, hasNoConfiguredUsers: false)
    }

    /// Validates the text of an ACL file, and returns the environment variables and files from which it takes passwords. It does not read
    /// them.
    package static func passwordSources(in text: String) throws(UsersFileError) -> [PasswordSource] {
        var sources: [PasswordSource] = []
        _ = try Users(text: text) { source in
            sources.append(source)
            return ""
        }
        return sources
    }

    /// Returns a copy in which the given users are added or replaced. A nil value deletes the user of that name.
    func replacingUsers(_ changed: [String: User?]) -> Users {
        var users = byName
        for (name, user) in changed { users[name] = user }
        return Users(users, hasNoConfiguredUsers: false)
    }

    /// All users, sorted by name, with `default` first.
    var all: [User] {
        byName.values.sorted { ($0.name != "default" ? 1 : 0, $0.name) < ($1.name != "default" ? 1 : 0, $1.name) }
    }

    /// Whether the credentials are valid and their user may run `DECREE STATUS`. A nil `login` stands for a client that has not
    /// authenticated.
    package func allowsStatusCommand(to login: (name: String, password: [UInt8])?) -> Bool {
        let named: User? = login.flatMap { login in
            byName[login.name].flatMap { login.password.withUnsafeBytes($0.acceptsPassword) ? $0 : nil }
        }
        guard let user = login == nil ? unauthenticatedClientUser : named, let status = CommandTable.findByFullName("decree|status") else {
            return false
        }
        return user.selectors.contains { $0.allowedCommandIDs.contains(ObjectIdentifier(status)) }
    }

    subscript(name: String) -> User? { byName[name] }

    package var needsLogin: Bool { unauthenticatedClientUser == nil }

    package var allowsAnonymousFullAccess: Bool { unauthenticatedClientUser?.isUnrestricted == true }

    /// Whether no user can log in, because each is `off` or has no password.
    package var locksEverybodyOut: Bool {
        !byName.values.contains { $0.isEnabled && ($0.acceptsAnyPassword || !$0.passwordHashes.isEmpty) }
    }

    /// Whether ACLs can deny anything. False only if the sole user is `default` with all rights and no password, as when no users are
    /// defined.
    package var hasAnyAccessRestriction: Bool { byName.count > 1 || !allowsAnonymousFullAccess }

    /// The user of a client that has not authenticated. Nil if authentication is required.
    var unauthenticatedClientUser: User? { byName["default"].flatMap { $0.isEnabled && $0.acceptsAnyPassword ? $0 : nil } }
}

/// An error in the text of an ACL file. `lineNumber` counts from 1.
package struct UsersFileError: Error, Hashable {
    package let lineNumber: Int
    package let message: String
}
