import DecreeCommands
import DecreeLoops
import DecreeRESP
import NIOCore

enum ClientCommands {
    static let containerCommand = CommandSpecification(
        container: "client", .connection, since: "2.4.0", "A container for client connection commands.", subcommands)

    private static let subcommands: [CommandSpecification] = [
        TrackingCommands.clientCachingSubcommand,
        CommandSpecification(
            "client|getname", arity: 2, .noscriptLoadingStale, .connection, since: "2.6.9", "Returns the name of the connection."
        ) { _, client, _ in .reply(client.name.isEmpty ? .null : .text(client.name)) },
        TrackingCommands.getRedirectCommand,
        .makeHelpSubcommand("client", .connection, categories: [.connection]),
        CommandSpecification(
            "client|kill", arity: -3, .adminCommandFlags, .connection, since: "2.4.0", complexity: "O(N)",
            "Closes connections of this node: one by its address, or all that match.", handler: killClients),
        CommandSpecification(
            "client|id", arity: 2, .noscriptLoadingStale, .connection, since: "5.0.0", "Returns the identifier of the connection."
        ) { _, client, _ in .reply(.integer(Int64(client.id))) },
        CommandSpecification(
            "client|info", arity: 2, .noscriptLoadingStale, .connection, tips: [.anyOutput], since: "6.2.0",
            "Returns information about the connection."
        ) { _, client, gateway in .reply(.verbatim(client.clientListLine(at: gateway.eventLoop.now) + "\n")) },
        CommandSpecification(
            "client|list", arity: -2, .adminCommandFlags, .connection, tips: [.anyOutput], since: "2.4.0", complexity: "O(N)",
            "Lists the open connections of this node, or those of a TYPE, or with an ID.", handler: listClients),
        CommandSpecification(
            "client|no-evict", arity: 3, .adminCommandFlags, .connection, since: "7.0.0", "Accepted; nothing is evicted.",
            handler: validateOnOffAndIgnore),
        CommandSpecification(
            "client|no-touch", arity: 3, .noscriptLoadingStale, .connection, since: "7.2.0", "Accepted; reads touch nothing.",
            handler: validateOnOffAndIgnore),
        // Syntax: `CLIENT PAUSE milliseconds [WRITE | ALL]`.
        CommandSpecification(
            "client|pause", arity: -3, .adminCommandFlags, .connection, since: "2.9.50",
            "Lets the commands of this node's clients wait: all, or only those that may WRITE."
        ) { arguments, _, gateway in
            guard arguments.count <= 4 else { throw RequestError.syntax }
            guard let span = arguments.integer(2) else {
                throw RequestError("ERR timeout is not an integer or out of range")
            }
            guard span >= 0 else { throw RequestError("ERR timeout is negative") }
            guard arguments.count == 3 || arguments.isWord(3, "WRITE") || arguments.isWord(3, "ALL") else {
                throw RequestError("ERR CLIENT PAUSE mode must be WRITE or ALL")
            }
            // Cap the pause at about 70 years, so that its deadline fits the event loop's timers.
            gateway.pauseClients(
                for: .milliseconds(min(span, .max / 4_000_000)), onlyWrites: arguments.count == 4 && arguments.isWord(3, "WRITE"))
            return .reply(.ok)
        },
        // Syntax: `CLIENT REPLY <ON | OFF | SKIP>`.
        CommandSpecification(
            "client|reply", arity: 3, .noscriptLoadingStale, .connection, since: "3.2.0", "Says whether the connection wants replies."
        ) { arguments, client, _ in
            if arguments.isWord(2, "ON") {
                client.replyMode = .on
            } else if arguments.isWord(2, "OFF") {
                client.replyMode = .off
            } else if arguments.isWord(2, "SKIP") {
                // Skip two replies: this command's own, and the next command's.
                if client.replyMode != .off { client.replyMode = .skippingNextReplies(2) }
            } else {
                throw RequestError.syntax
            }
            return .reply(.ok)
        },
        TrackingCommands.clientTrackingSubcommand,
        TrackingCommands.trackingInfoCommand,
        // Syntax: `CLIENT UNBLOCK id [TIMEOUT | ERROR]`.
        CommandSpecification(
            "client|unblock", arity: -3, .adminCommandFlags, .connection, since: "5.0.0", complexity: "O(log(N))",
            "Ends the waiting of a client's command."
        ) { arguments, _, gateway in
            guard arguments.count == 3 || arguments.count == 4 && (arguments.isWord(3, "TIMEOUT") || arguments.isWord(3, "ERROR")) else {
                throw RequestError.syntax
            }
            let id = try arguments.number(at: 2)
            let withError = arguments.count == 4 && arguments.isWord(3, "ERROR")
            return .asyncReply { reply in
                gateway.gather { gateway in
                    gateway.handlersByClientID[UInt64(clamping: id)]?.waitingRequests.blockedCommand?.tryUnblock(withError: withError)
                        ?? false
                } completion: { areUnblocked in
                    reply(.integer(areUnblocked.contains(true) ? 1 : 0))
                }
            }
        },
        CommandSpecification(
            "client|unpause", arity: 2, .adminCommandFlags, .connection, since: "6.2.0", complexity: "O(N)", "Ends a pause."
        ) { _, _, gateway in
            gateway.endClientPause()
            return .reply(.ok)
        },
        // Syntax: `CLIENT SETINFO <LIB-NAME name | LIB-VER version>`.
        CommandSpecification(
            "client|setinfo", arity: 4, .noscriptLoadingStale, .connection, since: "7.2.0",
            "Sets the name or version of the client's library."
        ) { arguments, client, _ in
            if arguments.isWord(2, "LIB-NAME") {
                client.clientLibraryName = try validatedName(arguments, 3, "lib-name")
            } else if arguments.isWord(2, "LIB-VER") {
                client.clientLibraryVersion = try validatedName(arguments, 3, "lib-ver")
            } else {
                throw RequestError("ERR Unrecognized option '\(arguments.text(2))'")
            }
            return .reply(.ok)
        },
        CommandSpecification(
            "client|setname", arity: 3, .noscriptLoadingStale, .connection, since: "2.6.9", "Sets the name of the connection."
        ) { arguments, client, _ in
            client.name = try validatedName(arguments, 2)
            return .reply(.ok)
        },
    ]

    private static func validateOnOffAndIgnore(_ arguments: Arguments, _: ClientState, _: Gateway) throws(RequestError) -> Action {
        guard arguments.isWord(2, "ON") || arguments.isWord(2, "OFF") else { throw .syntax }
        return .reply(.ok)
    }

    /// Validates and returns a client name, or a library's name or version. It must be short, and free of spaces and control characters,
    /// because `CLIENT LIST` prints it within a line.
    static func validatedName(_ arguments: Arguments, _ index: Int, _ noun: String = "Client names") throws(RequestError)
        -> String
    {
        guard arguments[index].allSatisfy({ (UInt8(ascii: "!")...UInt8(ascii: "~")).contains($0) }) else {
            throw RequestError("ERR \(noun) cannot contain spaces, newlines or special characters.")
        }
        guard arguments[index].count <= 256 else { throw RequestError("ERR \(noun) cannot be longer than 256 bytes.") }
        return arguments.text(index)
    }

    /// Handles `CLIENT LIST [TYPE type | ID id [id …]]`.
    private static func listClients(_ arguments: Arguments, _: ClientState, _ gateway: Gateway) throws(RequestError) -> Action {
        if arguments.count == 2 { return listMatchingClients(gateway) { _ in true } }
        if arguments.isWord(2, "TYPE"), arguments.count == 4 {
            return listMatchingClients(gateway, where: try clientFilter(ofType: arguments.text(3)))
        }
        guard arguments.isWord(2, "ID"), arguments.count > 3 else { throw .syntax }
        var ids = Set<UInt64>()
        for index in 3..<arguments.count {
            guard let id = arguments.integer(index), id > 0 else { throw RequestError("ERR Invalid client ID") }
            ids.insert(UInt64(id))
        }
        return listMatchingClients(gateway) { [ids] in ids.contains($0.id) }
    }

    private static func listMatchingClients(_ gateway: Gateway, where isWanted: @escaping ClientFilter) -> Action {
        .asyncReply { reply in
            gateway.gather { gateway in
                gateway.handlersByClientID.values.compactMap(\.client).filter(isWanted).map {
                    (id: $0.id, text: $0.clientListLine(at: gateway.eventLoop.now))
                }
            } completion: { lines in
                reply(.verbatim(lines.joined().sorted { $0.id < $1.id }.map { $0.text + "\n" }.joined()))
            }
        }
    }

    /// Handles `CLIENT KILL address` and `CLIENT KILL <ID id | TYPE type | USER name | ADDR address | LADDR address | SKIPME yes|no> …`.
    private static func killClients(_ arguments: Arguments, _ client: ClientState, _ gateway: Gateway) throws(RequestError) -> Action {
        guard arguments.count > 3 else {
            let address = arguments.text(2)
            return killMatchingClients(
                client, gateway, where: { $0.remoteAddress == address }, reply: { $0 > 0 ? .ok : .error("ERR No such client") })
        }
        var sparesSelf = true
        var isWanted: [ClientFilter] = []
        for index in stride(from: 2, to: arguments.count, by: 2) {
            guard index + 1 < arguments.count else { throw .syntax }
            let value = arguments.text(index + 1)
            if arguments.isWord(index, "ID") {
                guard let id = arguments.integer(index + 1), id > 0 else { throw RequestError("ERR client-id should be greater than 0") }
                isWanted.append { $0.id == UInt64(id) }
            } else if arguments.isWord(index, "MAXAGE") {
                guard let age = arguments.integer(index + 1), age > 0, age < Int64.max / 1_000_000_000 else {
                    throw RequestError("ERR maxage is not an integer or out of range")
                }
                let since = gateway.eventLoop.now - .seconds(age)
                isWanted.append { $0.connectedAt <= since }
            } else if arguments.isWord(index, "TYPE") {
                isWanted.append(try clientFilter(ofType: value))
            } else if arguments.isWord(index, "USER") {
                guard gateway.users[value] != nil else { throw RequestError("ERR No such user '\(value)'") }
                isWanted.append { $0.user?.name == value }
            } else if arguments.isWord(index, "ADDR") {
                isWanted.append { $0.remoteAddress == value }
            } else if arguments.isWord(index, "LADDR") {
                isWanted.append { $0.localAddress == value }
            } else if arguments.isWord(index, "SKIPME"), ["yes", "no"].contains(value.lowercased()) {
                sparesSelf = value.lowercased() == "yes"
            } else {
                throw .syntax
            }
        }
        if sparesSelf { isWanted.append { [own = client.id] in $0.id != own } }
        return killMatchingClients(
            client, gateway, where: { [isWanted] other in isWanted.allSatisfy { $0(other) } }, reply: { .integer(Int64($0)) })
    }

    /// Closes the matching connections on all event loops. `reply` builds the reply from the number of closed connections. A client that
    /// kills itself still gets the reply before its connection closes.
    private static func killMatchingClients(
        _ client: ClientState, _ gateway: Gateway, where isWanted: @escaping ClientFilter, reply: @escaping (Int) -> Reply
    ) -> Action {
        .asyncReply(closesConnection: isWanted(client)) { completion in
            gateway.gather { [own = client.id] gateway -> Int in
                let found = gateway.connections.filter { $0.client.map(isWanted) ?? false }
                for handler in found where handler.client?.id != own { handler.closeNow() }
                return found.count
            } completion: { counts in
                completion(reply(counts.reduce(0, +)))
            }
        }
    }

    private static func clientFilter(ofType text: String) throws(RequestError) -> ClientFilter {
        switch text.lowercased() {
        case "normal": { !$0.isSubscriber }
        case "pubsub": { $0.isSubscriber }
        case "master", "replica", "slave": { _ in false }
        default: throw RequestError("ERR Unknown client type '\(text)'")
        }
    }
}
