package import DecreeRESP
package import DecreeRouting

/// What `ACL SETUSER` and `ACL DELUSER` have made of the users in the files. The cluster's map holds it.
package struct UserChanges: Codable, Hashable, Sendable {
    /// Grows with each change.
    package private(set) var version: Int = 0
    /// Each changed user as `ACL LIST` shows it, by its name. The line of a deleted user is empty.
    private var lines: [String: String] = [:]

    /// Every node reads all of it each second.
    private static let bytesMax: Int = 512 << 10

    package init() {}

    package var names: [String] { lines.keys.sorted() }

    /// A rule of the changed user, such as `+select|0`, that releases below feature level 4 can't read.
    package func fourthLevelRule(for name: String) -> String? {
        guard let line = lines[name], let definition = try? UserDefinition(line: line) else { return nil }
        return User(definition).selectors.compactMap(\.fourthLevelRule).first
    }

    /// A user whose line this release can't read may do nothing.
    package func applied(to files: Users) -> Users {
        lines.isEmpty ? files : files.replacing(lines.mapValues { (try? UserDefinition(line: $0)).map(User.init) })
    }

    /// Returns the reply to the request.
    package mutating func apply(_ request: UsersRequest, files: Users) throws(RequestError) -> Reply {
        let users: Users = applied(to: files)
        var reply: Reply = .ok
        switch request {
        case .reload: lines = [:]
        case .delete(let names):
            guard !names.contains("default") else { throw RequestError("ERR The 'default' user cannot be removed") }
            let found = Set<String>(names.filter { users[$0] != nil })
            for name in found { lines[name] = files[name] == nil ? nil : "" }
            reply = .integer(Int64(found.count))
        case .set(let name, let rules):
            var definition: UserDefinition = users[name]?.definition ?? UserDefinition(name: name)
            for rule in UserDefinition.joiningSelectors(rules) where !rule.isEmpty {
                do throws(RuleProblem) { try definition.apply(requested: rule) } catch {
                    throw RequestError("ERR Error in ACL SETUSER modifier '\(rule.prefix(128))': \(error.text)")
                }
            }
            let line: String = User(definition).text
            // Otherwise a name or a pattern could smuggle rules into the line.
            guard let read = try? UserDefinition(line: line), read.name == name, User(read).text == line,
                !line.contains(where: \.isNewline), !rules.contains(where: { "~%&".contains($0.first ?? " ") && $0.contains(" ") })
            else {
                throw RequestError("ERR Error in ACL SETUSER: a name or a pattern has a space or a parenthesis that an ACL file can't hold")
            }
            lines[name] = line
            guard lines.reduce(0, { $0 + $1.key.utf8.count + $1.value.utf8.count }) <= Self.bytesMax else {
                throw RequestError("ERR the changed users would take more than \(Self.bytesMax) bytes: move some into the users' file")
            }
        }
        version += 1
        return reply
    }
}
