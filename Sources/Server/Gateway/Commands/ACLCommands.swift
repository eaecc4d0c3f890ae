import DecreeCommands
import DecreeEncryption
import DecreeRESP
import DecreeRouting
import NIOCore
import Synchronization

enum ACLCommands {
    static let all: [CommandSpecification] = [
        CommandSpecification(
            "auth", arity: -2, .allowedBeforeAuthentication, .connection, since: "1.0.0",
            "Authenticates the connection as the named user, or as the default one.",
            handler: authenticate),
        CommandSpecification(
            container: "acl", .server, since: "6.0.0", "A container for commands about users and rights.", subcommands),
    ]

    private static let subcommands: [CommandSpecification] = [
        // Syntax: `ACL CAT [category]`.
        CommandSpecification(
            "acl|cat", arity: -2, .noscriptLoadingStale, .server, since: "6.0.0",
            "Lists the categories of commands, or the commands of one."
        ) { arguments, _, _ in
            guard arguments.count <= 3 else { throw RequestError.wrongArity("acl|cat") }
            guard arguments.count == 3 else { return .reply(.array(CommandDescription.Category.allCases.map { .text($0.rawValue) })) }
            guard let category = CommandDescription.Category(rawValue: arguments.text(2).lowercased()) else {
                throw RequestError("ERR Unknown category '\(arguments.prefix(2))'")
            }
            return .reply(.array(CommandTable.allWithSubcommands.filter { $0.categories.contains(category) }.map { .text($0.name) }))
        },
        userChangeCommand("acl|deluser", arity: -3, "Deletes users on all nodes, and closes their connections.") { arguments in
            .delete(names: (2..<arguments.count).map(arguments.text))
        },
        // Syntax: `ACL DRYRUN user command argument …`.
        CommandSpecification(
            "acl|dryrun", arity: -4, .adminCommandFlags, .server, since: "7.0.0", "Says whether a user may do something, without doing it."
        ) { arguments, client, gateway in
            guard let user = gateway.users[arguments.text(2)] else { throw RequestError("ERR User '\(arguments.prefix(2))' not found") }
            let request = arguments.dropFirst(3)
            guard let command = try CommandTable.command(of: request) else {
                throw RequestError("ERR Command '\(arguments.prefix(3))' not found")
            }
            return .reply(user.denial(of: command, request, in: client.database).map { .text($0.denialMessage(for: user.name)) } ?? .ok)
        },
        // Syntax: `ACL GENPASS [bits]`.
        CommandSpecification(
            "acl|genpass", arity: -2, .noscriptLoadingStale, .server, since: "6.0.0", "Makes a random password."
        ) { arguments, _, _ in
            guard arguments.count <= 3 else { throw RequestError.wrongArity("acl|genpass") }
            let bitCount = arguments.count == 3 ? try arguments.number(at: 2) : 256
            guard 1...4096 ~= bitCount else {
                throw RequestError(
                    "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096")
            }
            return .reply(.text((0..<(bitCount + 3) / 4).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined()))
        },
        CommandSpecification(
            "acl|getuser", arity: 3, .adminCommandFlags, .server, since: "6.0.0", "Describes one user."
        ) { arguments, _, gateway in .reply(gateway.users[arguments.text(2)].map(aclGetUserReply) ?? .null) },
        .makeHelpSubcommand("acl", .server, since: "6.0.0"),
        CommandSpecification(
            "acl|list", arity: 2, .adminCommandFlags, .server, since: "6.0.0", "Lists the users with their rules."
        ) { _, _, gateway in .reply(.array(gateway.users.all.map { .text($0.aclLine) })) },
        CommandSpecification(
            "acl|log", arity: -2, .adminCommandFlags, .server, since: "6.0.0", "Lists what this node has refused lately.",
            handler: handleACLLog),
        userChangeCommand("acl|load", arity: 2, "Takes back what SETUSER and DELUSER have done, so that the files hold.") { _ in
            .reloadFromFiles
        },
        CommandSpecification(
            "acl|save", arity: 2, .adminCommandFlags, .server, since: "6.0.0", "Answers OK: changes of users are durable at once."
        ) { _, _, _ in .reply(.ok) },
        userChangeCommand("acl|setuser", arity: -3, "Creates or changes a user on all nodes.") { arguments in
            .set(name: try utf8Argument(arguments, 2), rules: try (3..<arguments.count).map { try ruleWithHashedPassword(arguments, $0) })
        },
        CommandSpecification(
            "acl|users", arity: 2, .adminCommandFlags, .server, since: "6.0.0", "Lists the users' names."
        ) { _, _, gateway in .reply(.array(gateway.users.all.map { .text($0.name) })) },
        CommandSpecification(
            "acl|whoami", arity: 2, .noscriptLoadingStale, .server, since: "6.0.0", "Returns the connection's user."
        ) { _, client, _ in .reply(.text(client.user?.name ?? "default")) },
    ]

    /// Defines an `ACL` subcommand that changes the users. The client's next request waits for the reply, since it may be an `AUTH` that
    /// depends on the change.
    private static func userChangeCommand(
        _ name: String, arity: Int, _ summary: String, request: @escaping @Sendable (Arguments) throws -> ACLUserChangeRequest
    )
        -> CommandSpecification
    {
        CommandSpecification(name, arity: arity, .adminCommandFlags, .server, since: "6.0.0", summary) { arguments, _, gateway in
            guard (0..<arguments.count).reduce(0, { $0 + arguments[$1].count + 1 }) <= 64 << 10 else {
                throw RequestError("ERR a change of users may have 65536 bytes: split it")
            }
            let request = try request(arguments)
            return .asyncReply { reply in gateway.service.administer(.nodeWide(.changeUsers(request))) { reply(Reply($0)) } }
        }
    }

    private static func utf8Argument(_ arguments: Arguments, _ index: Int) throws -> String {
        guard let text = String(validating: arguments[index], as: UTF8.self), !text.utf8.contains(0) else {
            throw RequestError("ERR the names and rules of users are text in UTF-8")
        }
        return text
    }

    /// Returns the ACL rule at `index`, with a plaintext password replaced by its hash. Hashing it this early keeps it from being sent to
    /// other nodes or stored, and allows passwords that are not valid UTF-8.
    private static func ruleWithHashedPassword(_ arguments: Arguments, _ index: Int) throws -> String {
        guard let first = arguments[index].first, "><".utf8.contains(first) else { return try utf8Argument(arguments, index) }
        return (first == UInt8(ascii: ">") ? "#" : "!") + passwordHash(UnsafeRawBufferPointer(rebasing: arguments[index].dropFirst()))
    }

    /// Handles `AUTH [user] password`. If `default` has no password, this behaves as Redis does: `AUTH default password` always succeeds,
    /// and the form without a user fails with Redis's exact error text, which libraries look for.
    private static func authenticate(_ arguments: Arguments, _ client: ClientState, _ gateway: Gateway) throws(RequestError) -> Action {
        guard arguments.count <= 3 else { throw .syntax }
        guard arguments.count == 3 || gateway.users["default"]?.acceptsAnyPassword != true else {
            throw RequestError(
                "ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?"
            )
        }
        let name = arguments.count == 3 ? arguments.text(1) : "default"
        gateway.logIn(client, as: try gateway.authenticate(client, as: name, password: arguments[arguments.count - 1], by: "AUTH"))
        return .reply(.ok)
    }

    private static func aclGetUserReply(of user: User) -> Reply {
        func fields(_ selector: ACLSelector) -> [Reply] {
            ["commands", selector.commandRulesText, "keys", selector.keyRulesText, "channels", selector.channelRulesText].map(Reply.text)
        }
        let login: [Reply] = [
            .text("flags"), .set(user.aclFlagNames.map(Reply.text)), .text("passwords"), .array(user.passwordHashes.map(Reply.text)),
        ]
        let further = Reply.array(user.selectors.dropFirst().map { .map(fields($0)) })
        return .map(login + fields(user.selectors[0]) + [.text("selectors"), further])
    }

    /// Handles `ACL LOG [count | RESET]`.
    private static func handleACLLog(_ arguments: Arguments, _: ClientState, _ gateway: Gateway) throws(RequestError) -> Action {
        guard arguments.count <= 3 else { throw .wrongArity("acl|log") }
        if arguments.count == 3, arguments.isWord(2, "RESET") {
            gateway.shared.aclLog.withLock { $0.removeAll() }
            return .reply(.ok)
        }
        let count = arguments.count == 3 ? try arguments.number(at: 2) : 10
        let entries = gateway.shared.aclLog.withLock { $0.entries }
        let now = gateway.eventLoop.now
        let wallClock = Int64(clamping: gateway.wallClockMicroseconds() / 1000)
        let time = { (instant: NIODeadline) in Reply.integer(wallClock - (now - instant).nanoseconds / 1_000_000) }
        let items = entries.prefix(Int(clamping: max(0, count))).map { entry in
            Reply.map([
                .text("count"), .integer(Int64(entry.denialCount)), .text("reason"), .text(entry.reason.rawValue),
                .text("context"), .text(entry.context.rawValue), .text("object"), .text(entry.deniedObjectName),
                .text("username"), .text(entry.userName),
                .text("age-seconds"), .text(String(Double((now - entry.updatedAt).nanoseconds / 1_000_000) / 1000)),
                .text("client-info"), .text(entry.clientInfo), .text("entry-id"), .integer(Int64(entry.id)),
                .text("timestamp-created"), time(entry.createdAt), .text("timestamp-last-updated"), time(entry.updatedAt),
            ])
        }
        return .reply(.array(items))
    }
}
