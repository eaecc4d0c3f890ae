import NIOCore
import Synchronization

/// Who the client is, and what it may do.
extension CommandInterpreter {
    private static let wrongPassword = RequestError("WRONGPASS invalid username-password pair or user is disabled.")

    /// `AUTH [user] password`. While nobody needs a password, any is accepted with the user's name, as in a Redis without one: a client with
    /// a password in its settings is served. Without the name, the client is told that its settings and the node's differ, in the words
    /// that libraries look for.
    func authenticate(_ arguments: Arguments) throws(RequestError) -> Action {
        switch arguments.count {
        case 2:
            guard gateway.users["default"]?.hasNoPassword != true else {
                throw RequestError(
                    "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
                )
            }
            logIn(try user(named: "default", password: arguments[1], by: "AUTH"))
        case 3: logIn(try user(named: arguments.text(1), password: arguments[2], by: "AUTH"))
        default: throw .syntax
        }
        return .reply(.ok)
    }

    func user(named name: String, password: UnsafeRawBufferPointer, by command: String) throws(RequestError) -> User {
        guard let user = gateway.users[name], user.accepts(password) else {
            gateway.refused(.authentication, command, client, user: String(name.prefix(128)), in: .alone)
            throw Self.wrongPassword
        }
        return user
    }

    func logIn(_ user: User) {
        let isOther = client.user !== user
        client.user = user
        if isOther { gateway.trackedUserChanged(client) }
        // While no users are defined any password is accepted. It must not count once there are some.
        client.hasAuthenticated = !gateway.users.isOpen
    }

    /// Throws if the client's user may not do this. What is refused behind `MULTI` ends the transaction.
    func checkRights(_ command: CommandSpecification, _ arguments: Arguments) throws(RequestError) {
        let context: AccessLog.Context = client.transaction == nil ? .alone : .transaction
        guard let refusal = gateway.refusal(of: command, arguments, from: client, in: context) else { return }
        client.transaction?.isAborted = true
        throw refusal
    }

    // MARK: - ACL

    func describeUser(_ arguments: Arguments) -> Action {
        guard let user = gateway.users[arguments.text(2)] else { return .reply(.null) }
        let flags = [user.isOn ? "on" : "off"] + (user.hasNoPassword ? ["nopass"] : [])
        return .reply(
            .map(
                [
                    .text("flags"), .set(flags.map { .text($0) }), .text("passwords"), .array(user.passwords.map { .text($0) }),
                ] + Self.description(user.rights[0]) + [
                    .text("selectors"), .array(user.rights.dropFirst().map { .map(Self.description($0)) }),
                ]))
    }

    private static func description(_ rights: Rights) -> [Reply] {
        [
            .text("commands"), .text(rights.commandText), .text("keys"), .text(rights.keyText),
            .text("channels"), .text(rights.channelText),
        ]
    }

    /// `ACL CAT [category]`
    func listCategories(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count <= 3 else { throw .wrongArity("acl|cat") }
        guard arguments.count == 3 else { return .reply(.array(CommandSpecification.Category.allCases.map { .text($0.rawValue) })) }
        guard let category = CommandSpecification.Category(rawValue: arguments.text(2).lowercased()) else {
            throw RequestError("ERR Unknown category '\(arguments.prefix(2))'")
        }
        return .reply(.array(CommandTable.withSubcommands.filter { $0.categories.contains(category) }.map { .text($0.name) }))
    }

    /// `ACL DRYRUN user command argument …`
    func tryOut(_ arguments: Arguments) throws(RequestError) -> Action {
        guard let user = gateway.users[arguments.text(2)] else { throw RequestError("ERR User '\(arguments.prefix(2))' not found") }
        let request = arguments.dropFirst(3)
        guard let command = try CommandTable.command(of: request) else {
            throw RequestError("ERR Command '\(arguments.prefix(3))' not found")
        }
        switch user.denial(of: command, request) {
        case nil: return .reply(.ok)
        case .command(let name): return .reply(.text("User \(user.name) has no permissions to run the '\(name)' command"))
        case .key(let key):
            return .reply(.text("User \(user.name) has no permissions to access the '\(String(decoding: key, as: UTF8.self))' key"))
        case .channel(let channel):
            return .reply(.text("User \(user.name) has no permissions to access the '\(String(decoding: channel, as: UTF8.self))' channel"))
        }
    }

    /// `ACL GENPASS [bits]`
    func makePassword(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count <= 3 else { throw .wrongArity("acl|genpass") }
        let bitCount = arguments.count == 3 ? try arguments.number(at: 2) : 256
        guard 1...4096 ~= bitCount else {
            throw RequestError("ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
        }
        var generator = SystemRandomNumberGenerator()
        return .reply(.text((0..<(bitCount + 3) / 4).map { _ in String(Int.random(in: 0..<16, using: &generator), radix: 16) }.joined()))
    }

    /// `ACL LOG [count | RESET]`
    func accessLog(_ arguments: Arguments) throws(RequestError) -> Action {
        guard arguments.count <= 3 else { throw .wrongArity("acl|log") }
        if arguments.count == 3, arguments.isWord(2, "RESET") {
            gateway.shared.accessLog.withLock { $0.removeAll() }
            return .reply(.ok)
        }
        let count = arguments.count == 3 ? try arguments.number(at: 2) : 10
        let entries = gateway.shared.accessLog.withLock { $0.entries }
        let now = gateway.eventLoop.now
        let wallClock = Int64(clamping: gateway.wallClockMicroseconds() / 1000)
        let time = { (instant: NIODeadline) in Reply.integer(wallClock - (now - instant).nanoseconds / 1_000_000) }
        return .reply(
            .array(
                entries.prefix(Int(clamping: max(0, count))).map { entry in
                    .map([
                        .text("count"), .integer(Int64(entry.count)), .text("reason"), .text(entry.reason.rawValue),
                        .text("context"), .text(entry.context.rawValue), .text("object"), .text(entry.object),
                        .text("username"), .text(entry.user),
                        .text("age-seconds"), .text(String(Double((now - entry.updatedAt).nanoseconds / 1_000_000) / 1000)),
                        .text("client-info"), .text(entry.client), .text("entry-id"), .integer(Int64(entry.id)),
                        .text("timestamp-created"), time(entry.begunAt), .text("timestamp-last-updated"), time(entry.updatedAt),
                    ])
                }))
    }
}
