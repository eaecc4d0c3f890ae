import DecreeCommands
import DecreeRESP
import DecreeRouting
import DecreeRows
import DecreeScripting
import DecreeSharding

enum ConnectionCommands {
    static let all: [CommandSpecification] = [
        CommandSpecification(
            "echo", arity: 2, .loadingStaleFast, .connection, since: "1.0.0", "Returns the given string.",
            scriptCallKind: .reply({ arguments, _ in echoReply(arguments) }),
            makeTransactionStep: { arguments, _, _ in .reply(echoReply(arguments)) }
        ) { arguments, _, _ in .reply(echoReply(arguments)) },
        CommandSpecification(
            "hello", arity: -1, .allowedBeforeAuthentication, .connection, since: "6.0.0",
            "Handshakes with the node: protocol version and name.",
            handler: handleHello),
        CommandSpecification(
            "ping", arity: -1, [.fast], .connection, tips: [.askAllShards, .allSucceed], since: "1.0.0",
            "Returns the node's liveliness response.", traits: .isAllowedToSubscribers,
            scriptCallKind: .reply({ arguments, _ in pingReply(arguments) }),
            makeTransactionStep: { arguments, client, _ in arguments.count == 1 && !client.isSubscriber ? .reply(pingReply(arguments)) : nil
            }
        ) { arguments, client, _ in
            guard arguments.count <= 2 else { throw RequestError.wrongArity("ping") }
            // A RESP2 subscriber parses every reply as a Pub/Sub message, so its pong has to be an array too.
            if client.protocolVersion == .resp2, client.isSubscriber {
                return .reply(.array([.text("pong"), .bulk(arguments.count == 2 ? arguments.copy(1) : [])]))
            }
            return .reply(pingReply(arguments))
        },
        CommandSpecification(
            "quit", arity: -1, .allowedBeforeAuthentication, .connection, since: "1.0.0",
            "Closes the connection once all replies have gone out.",
            traits: [.bypassesMultiQueue, .isAllowedToSubscribers]
        ) { _, _, _ in .replyAndClose(.ok) },
        CommandSpecification(
            "readonly", arity: 1, .loadingStaleFast, .cluster, categories: [.connection], since: "3.0.0",
            "Lets this connection's queries be answered by the node's own datacenter, with bounded staleness."
        ) { _, client, gateway in setAllowsStaleLocalReads(ClusterEmulation(gateway, client)?.isClientAssignedToThisNode != true, client) },
        CommandSpecification(
            "readwrite", arity: 1, .loadingStaleFast, .cluster, categories: [.connection], since: "3.0.0", "Takes READONLY back."
        ) { _, client, _ in setAllowsStaleLocalReads(false, client) },
        CommandSpecification(
            "reset", arity: 1, .allowedBeforeAuthentication, .connection, since: "6.2.0", "Resets the connection.",
            traits: [.bypassesMultiQueue, .isAllowedToSubscribers]
        ) { _, client, gateway in
            gateway.unsubscribeFromAll(client)
            gateway.stopMonitoring(client)
            if client.tracking != nil { gateway.setTracking(client, nil) }
            // Send the pending Pub/Sub messages now, because the client must not get any after the reply to `RESET`.
            gateway.deliverQueuedPushes()
            client.reset()
            client.user = gateway.users.unauthenticatedClientUser
            return .reply(.simple("RESET"))
        },
        CommandSpecification(
            "select", arity: 2, .loadingStaleFast, .connection, since: "1.0.0", "Changes the selected database.", scriptCallKind: .select
        ) { arguments, client, _ in
            client.database = try Database(selectedBy: arguments)
            return .reply(.ok)
        },
        // Syntax: `WAIT replicas timeout`. The arguments are validated but not used, because a write is already on a majority of replicas
        // when it is acknowledged.
        CommandSpecification(
            "wait", arity: 3, [], .generic, categories: [.connection], tips: [.askAllShards, .minimum], since: "3.0.0",
            "Returns on how many other nodes each write is durable at least when it is answered.", scriptCallKind: .answeredByNode
        ) { arguments, _, gateway in
            try validateWaitArguments(arguments)
            return .replyAfterEarlierWrites(.integer(Int64(gateway.service.guaranteedFollowerAckCount)))
        },
        CommandSpecification(
            "waitaof", arity: 4, [], .generic, categories: [.connection], tips: [.askAllShards, .minimum], since: "7.2.0",
            "Returns 1 for the leader, and on how many other nodes each write is synced at least when it is answered.",
            scriptCallKind: .answeredByNode
        ) { arguments, _, gateway in
            try validateWaitArguments(arguments)
            guard arguments.integer(1) ?? 0 <= 1 else { throw RequestError("ERR value is out of range, value must between 0 and 1") }
            return .replyAfterEarlierWrites(.array([.integer(1), .integer(Int64(gateway.service.guaranteedFollowerAckCount))]))
        },
    ]

    /// Validates the arguments of `WAIT` or `WAITAOF`: the counts and the final timeout must be non-negative integers.
    private static func validateWaitArguments(_ arguments: Arguments) throws(RequestError) {
        for index in 1..<arguments.count - 1 where try arguments.number(at: index) < 0 { throw .notAnInteger }
        guard let timeout = arguments.integer(arguments.count - 1) else {
            throw RequestError("ERR timeout is not an integer or out of range")
        }
        guard timeout >= 0 else { throw RequestError("ERR timeout is negative") }
    }

    private static func echoReply(_ arguments: Arguments) -> Reply { .bulk(arguments.copy(1)) }
    private static func pingReply(_ arguments: Arguments) -> Reply { arguments.count > 1 ? echoReply(arguments) : .simple("PONG") }

    private static func setAllowsStaleLocalReads(_ isLocal: Bool, _ client: ClientState) -> Action {
        client.readsFromLocalReplica = isLocal
        return .reply(.ok)
    }

    /// Returns the reply to `WAIT` or `WAITAOF` inside a script. It always reports 0 replicas, because a script can't block, and its writes
    /// are not replicated until it ends.
    static func replyToWaitCommandInScript(_ arguments: Arguments) -> Reply {
        do { try validateWaitArguments(arguments) } catch { return .error(error.text) }
        return arguments.isWord(0, "WAIT") ? .integer(0) : .array([.integer(0), .integer(0)])
    }

    /// Handles `HELLO [version [AUTH user password] [SETNAME name]]`.
    private static func handleHello(_ arguments: Arguments, _ client: ClientState, _ gateway: Gateway) throws(RequestError) -> Action {
        var version = client.protocolVersion
        var name: String?
        var user = client.user
        var hasAuthenticated = false
        if arguments.count > 1 {
            guard let number = arguments.integer(1) else { throw RequestError("ERR Protocol version is not an integer or out of range") }
            guard let spoken = ProtocolVersion(rawValue: number) else { throw RequestError("NOPROTO unsupported protocol version") }
            version = spoken
        }
        var index = 2
        while index < arguments.count {
            if arguments.isWord(index, "AUTH"), index + 2 < arguments.count {
                user = try gateway.authenticate(client, as: arguments.text(index + 1), password: arguments[index + 2], by: "HELLO")
                hasAuthenticated = true
                index += 3
            } else if arguments.isWord(index, "SETNAME"), index + 1 < arguments.count {
                name = try ClientCommands.validatedName(arguments, index + 1)
                index += 2
            } else {
                throw RequestError("ERR Syntax error in HELLO option '\(arguments.text(index))'")
            }
        }
        guard let user else {
            throw RequestError(
                "NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time"
            )
        }
        if hasAuthenticated { gateway.logIn(client, as: user) }
        client.protocolVersion = version
        if let name { client.name = name }
        return .reply(
            .map([
                .text("server"), .text("redis"),
                .text("version"), .text(Gateway.redisVersion),
                .text("proto"), .integer(version.rawValue),
                .text("id"), .integer(Int64(client.id)),
                .text("mode"), .text(client.listenerKind == .sentinel ? "sentinel" : gateway.settings.clusterMode.redisName),
                .text("role"), .text("master"),
                .text("modules"), .array([]),
            ]))
    }
}
