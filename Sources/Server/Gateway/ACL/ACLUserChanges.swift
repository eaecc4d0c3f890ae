import DecreeHashing
package import DecreeRESP
package import DecreeRouting

/// The changes that `ACL SETUSER` and `ACL DELUSER` have made to the users of the configuration files. They are stored with the cluster's
/// replicated configuration (the *map*), so that all nodes have them.
package struct ACLUserChanges: Codable, Hashable, Sendable {
    /// A counter that is incremented by each change.
    package private(set) var version: Int = 0
    /// The `ACL LIST` line of each changed user, by user name. A deleted user has an empty line.
    private var lines: [String: String] = [:]
    /// Each changed user's *base*: its line in the configuration files at the time of the change. Comparing with the base reveals later
    /// edits to the files. Release 0.7.0 ignores this field, and drops it with its next change.
    private var bases: [String: String]?
    /// For each changed user, the nodes whose configuration files no longer match that user's entry in `bases`. Maps the user's name, and
    /// then the node's name, to the checksum of the user's ACL line in that node's files.
    private var filedLines: [String: [String: String]]?

    /// The limit on the total size of the changed users' ACL lines. It is small because every node polls all of them once a second.
    private static let totalLineBytesMax: Int = 512 << 10

    package init() {}

    package var changedUserNames: [String] { lines.keys.sorted() }

    /// Returns the users in effect: `files`, the users of the configuration files, with these changes applied.
    package func applied(to files: Users) -> Users {
        guard !lines.isEmpty else { return files }
        return files.replacingUsers(Dictionary(uniqueKeysWithValues: lines.keys.map { ($0, definition(of: $0, files).map(User.init)) }))
    }

    /// Whether `ACL SETUSER` has given the user `default` other passwords than it has in the configuration files.
    package func overridesDefaultLogin(of files: Users) -> Bool {
        guard let changed = definition(of: "default", files), let filed = files["default"]?.definition else { return false }
        return !changed.hasSamePasswords(of: filed)
    }

    /// Returns a copy that records how the configuration files of `node` define each changed user, or nil if that is recorded already. Once
    /// all `nodes` have the same new line for a user, that line is stored in `bases`. Without this, deleting the line from the files later
    /// would not delete the user and its passwords.
    package func recordingFileDefinitions(from files: Users, at node: String, of nodes: [String]) -> ACLUserChanges? {
        guard !files.hasNoConfiguredUsers else { return nil }
        var next = self
        for name in lines.filter({ !$0.value.isEmpty }).keys {
            var reports = filedLines?[name] ?? [:]
            reports[node] = files[name].flatMap { $0.aclLine == bases?[name] ? nil : String(Checksum.of(Array($0.aclLine.utf8))) }
            guard let own = reports[node], nodes.allSatisfy({ reports[$0] == own }), let merged = definition(of: name, files) else {
                next.setFileLineChecksums(of: name, to: reports)
                continue
            }
            next.lines[name] = User(merged).aclLine
            next.setBaseLine(of: name, to: files[name])
        }
        guard next != self else { return nil }
        next.version += 1
        return next
    }

    /// Returns a changed user's current definition. Returns nil, so that the user gets no access, if it was deleted by a command or removed
    /// from the files, or if this release can't parse its line.
    private func definition(of name: String, _ files: Users) -> UserDefinition? {
        guard let line = lines[name], let changed = try? UserDefinition(line: line) else { return nil }
        guard let baseLine = bases?[name] else { return changed }
        guard let base = try? UserDefinition(line: baseLine), let filed = files[name]?.definition else { return nil }
        // If the files define no users, `filed` is the built-in `default` user. Do not merge with that one, because it has full access
        // without a password.
        return files.hasNoConfiguredUsers ? changed : changed.merging(editsFrom: base, to: filed)
    }

    private mutating func setBaseLine(of name: String, to user: User?) {
        var all = bases ?? [:]
        all[name] = user?.aclLine
        bases = all.isEmpty ? nil : all
        setFileLineChecksums(of: name, to: [:])
    }

    private mutating func setFileLineChecksums(of name: String, to reports: [String: String]) {
        var all = filedLines ?? [:]
        all[name] = reports.isEmpty ? nil : reports
        filedLines = all.isEmpty ? nil : all
    }

    /// Records the effect of `ACL SETUSER`, `ACL DELUSER` or `ACL LOAD`, and returns the reply for the client. `files` are the users of the
    /// configuration files.
    package mutating func apply(_ request: ACLUserChangeRequest, usersFromFiles files: Users) throws(RequestError) -> Reply {
        let users = applied(to: files)
        var reply: Reply = .ok
        switch request {
        case .reloadFromFiles:
            lines = [:]
            bases = nil
            filedLines = nil
        case .delete(let names):
            guard !names.contains("default") else { throw RequestError("ERR The 'default' user cannot be removed") }
            let found = Set<String>(names.filter { users[$0] != nil })
            for name in names where found.contains(name) || bases?[name] != nil {
                // An empty line marks the user as deleted. The mark is needed if this node's files define the user. It is also needed if
                // the user has an entry in `bases`, since other nodes' files may still define it.
                lines[name] = files[name] == nil && bases?[name] == nil ? nil : ""
                setBaseLine(of: name, to: nil)
            }
            reply = .integer(Int64(found.count))
        case .set(let name, let rules):
            var definition = users[name]?.definition ?? UserDefinition(name: name)
            for rule in UserDefinition.joiningParenthesizedRules(rules) where !rule.isEmpty {
                do throws(ACLRuleError) { try definition.applySetUserRule(rule) } catch {
                    throw RequestError("ERR Error in ACL SETUSER modifier '\(rule.prefix(128))': \(error.text)")
                }
            }
            let line = User(definition).aclLine
            // Check that the line parses back to the same user. Otherwise a name or a pattern with a space could inject rules.
            guard let read = try? UserDefinition(line: line), read.name == name, User(read).aclLine == line,
                !line.contains(where: \.isNewline), !rules.contains(where: { "~%&".contains($0.first ?? " ") && $0.contains(" ") })
            else {
                throw RequestError("ERR Error in ACL SETUSER: a name or a pattern has a space or a parenthesis that an ACL file can't hold")
            }
            lines[name] = line
            setBaseLine(of: name, to: files[name])
            guard lines.reduce(0, { $0 + $1.key.utf8.count + $1.value.utf8.count }) <= Self.totalLineBytesMax else {
                throw RequestError(
                    "ERR the changed users would take more than \(Self.totalLineBytesMax) bytes: move some into the users' file")
            }
        }
        version += 1
        return reply
    }
}
