import DecreeCommands
import DecreeRESP
import DecreeScripting
import Synchronization

/// Redis's commands about the server itself, such as `INFO`, `ROLE`, `TIME` and `SLOWLOG`.
enum ServerCommands {
    static let all: [CommandSpecification] = [
        CommandSpecification(
            "info", arity: -1, [.loading, .stale], .server, categories: [.dangerous],
            tips: [.anyOutput, .askAllShards, .answerSpecially], since: "1.0.0", "Returns information and statistics about the node.",
            scriptCallKind: .answeredByNode
        ) { arguments, client, gateway in
            let sections = Set((1..<arguments.count).map { arguments.text($0).lowercased() })
            return ClientRoleReporter(gateway, client).handleInfoCommand(sections)
        },
        noOpSaveCommand("bgrewriteaof", arity: 1),
        noOpSaveCommand("bgsave", arity: -1),
        CommandSpecification(
            "lastsave", arity: 1, .loadingStaleFast, .server, categories: [.admin, .dangerous], tips: [.anyOutput], since: "1.0.0",
            "Returns the time: everything up to now is durable."
        ) { _, _, gateway in .replyAfterEarlierWrites(.integer(Int64(gateway.wallClockMicroseconds() / 1_000_000))) },
        CommandSpecification(
            container: "module", .server, since: "4.0.0", "A container for commands about modules.",
            [
                .makeHelpSubcommand("module", .server),
                CommandSpecification(
                    "module|list", arity: 2, [.admin, .noscript], .server, tips: [.anyOrder], since: "4.0.0",
                    "Returns an empty list: there are no modules."
                ) { _, _, _ in .reply(.array([])) },
            ]),
        CommandSpecification(
            "monitor", arity: 1, .adminCommandFlags, .server, since: "1.0.0", "Shows each command of this node's clients as it comes."
        ) { _, client, gateway in
            gateway.startMonitoring(client)
            return .reply(.ok)
        },
        CommandSpecification(
            "role", arity: 1, .noscriptLoadingStale + [.fast], .server, categories: [.admin, .dangerous], since: "2.8.12",
            "Returns the role that this node has for the client. Every node takes writes."
        ) { _, client, gateway in ClientRoleReporter(gateway, client).handleRoleCommand() },
        noOpSaveCommand("save", arity: 1, [.noMulti]),
        CommandSpecification(
            "shutdown", arity: -1, [.admin, .noscript, .loading, .stale, .noMulti, .allowBusy], .server, since: "1.0.0",
            "Is refused: a node ends when its process gets SIGTERM."
        ) { _, _, _ in throw RequestError("ERR clients can't stop a node: send SIGTERM to its process") },
        CommandSpecification(
            "time", arity: 1, .loadingStaleFast, .server, tips: [.anyOutput], since: "2.6.0", "Returns the node's wall clock.",
            scriptCallKind: .reply({ _, parser in timeCommandReply(parser.wallClockMicroseconds()) })
        ) { _, _, gateway in .reply(timeCommandReply(gateway.wallClockMicroseconds())) },
        CommandSpecification(
            container: "slowlog", .server, since: "2.2.12", "A container for commands about slow commands.", slowLogSubcommands),
    ]

    private static let slowLogSubcommands: [CommandSpecification] = [
        // Syntax: `SLOWLOG GET [count]`. A count of -1 returns all entries.
        CommandSpecification(
            "slowlog|get", arity: -2, [.admin, .loading, .stale], .server, tips: [.askAllNodes, .anyOutput], since: "2.2.12",
            complexity: "O(N)", "Returns the latest commands that took long, the newest first."
        ) { arguments, _, gateway in
            guard arguments.count <= 3 else { throw RequestError.wrongArity("slowlog|get") }
            let count = arguments.count == 3 ? try arguments.number(at: 2) : 10
            guard count >= -1 else { throw RequestError("ERR count should be greater than or equal to -1") }
            let entries = gateway.shared.slowLog.withLock { $0.entries }
            return .reply(.array(entries.prefix(count < 0 ? entries.count : Int(clamping: count)).map(\.reply)))
        },
        .makeHelpSubcommand("slowlog", .server, since: "6.2.0"),
        CommandSpecification(
            "slowlog|len", arity: 2, [.admin, .loading, .stale], .server, tips: [.askAllNodes, .sum, .anyOutput], since: "2.2.12",
            "Returns how many commands are in the slow log."
        ) { _, _, gateway in .reply(.integer(Int64(gateway.shared.slowLog.withLock { $0.entries.count }))) },
        CommandSpecification(
            "slowlog|reset", arity: 2, [.admin, .loading, .stale], .server, tips: [.askAllNodes, .allSucceed], since: "2.2.12",
            complexity: "O(N)", "Forgets the commands in the slow log."
        ) { _, _, gateway in
            gateway.shared.slowLog.withLock { $0.reset() }
            return .reply(.ok)
        },
    ]

    private static func noOpSaveCommand(_ name: String, arity: Int, _ flags: [CommandDescription.Flag] = []) -> CommandSpecification {
        CommandSpecification(
            name, arity: arity, [.admin, .noscript, .noAsyncLoading] + flags, .server, since: "1.0.0",
            "Answers OK: what has been acknowledged is durable."
        ) { _, _, _ in .replyAfterEarlierWrites(.ok) }
    }

    private static func timeCommandReply(_ microseconds: UInt64) -> Reply {
        .array([.text(String(microseconds / 1_000_000)), .text(String(microseconds % 1_000_000))])
    }
}
