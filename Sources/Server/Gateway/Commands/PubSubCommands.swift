import DecreeCommands
import DecreeRESP
import DecreeRows
import DecreeScripting
import DecreeShardState
import Synchronization

enum PubSubCommands {
    static let all: [CommandSpecification] = [
        makeSubscribeCommand(.channel, since: "2.0.0", "Listens for messages published to the given channels."),
        makeSubscribeCommand(.pattern, since: "2.0.0", "Listens for messages published to channels that match one of the given patterns."),
        makeSubscribeCommand(.shardChannel, since: "7.0.0", "Listens for messages published to the given shard channels."),
        makeUnsubscribeCommand(.channel, since: "2.0.0", "Stops listening for messages to the given channels, or to all."),
        makeUnsubscribeCommand(.pattern, since: "2.0.0", "Stops listening for messages to the given patterns, or to all."),
        makeUnsubscribeCommand(.shardChannel, since: "7.0.0", "Stops listening for messages to the given shard channels, or to all."),
        makePublishCommand(
            "publish", isSharded: false, since: "2.0.0", complexity: "O(N+M)",
            "Sends a message to the subscribers of a channel on all nodes, and returns how many there are."),
        makePublishCommand(
            "spublish", isSharded: true, since: "7.0.0", complexity: "O(N)",
            "Sends a message to the subscribers of a shard channel on all nodes, and returns how many there are."),
        CommandSpecification(
            container: "pubsub", .pubsub, since: "2.8.0", "A container for Pub/Sub commands.", subcommands),
    ]

    private static let pubSubSubcommandFlags: [CommandDescription.Flag] = [.pubsub, .loading, .stale]

    private static let subcommands: [CommandSpecification] = [
        pubSubSubcommand("pubsub|channels", since: "2.8.0", "Returns the channels that have subscribers on any node."),
        .makeHelpSubcommand("pubsub", .pubsub, since: "6.2.0"),
        pubSubSubcommand("pubsub|numpat", arity: 2, since: "2.8.0", "Returns how many patterns have subscribers on any node."),
        pubSubSubcommand("pubsub|numsub", since: "2.8.0", "Returns how many subscribers each channel has on all nodes."),
        pubSubSubcommand("pubsub|shardchannels", since: "7.0.0", "Returns the shard channels that have subscribers on any node."),
        pubSubSubcommand("pubsub|shardnumsub", since: "7.0.0", "Returns how many subscribers each shard channel has on all nodes."),
    ]

    private static func makeSubscribeCommand(_ kind: SubscriptionKind, since: String, _ summary: String) -> CommandSpecification {
        CommandSpecification(
            kind.subscribeCommandNames.subscribed, arity: -2, [.pubsub] + .noscriptLoadingStale,
            keys: kind == .shardChannel ? .all(.notKey) : .none, .pubsub,
            since: since, complexity: "O(N)", summary,
            traits: [.isAllowedToSubscribers, kind == .pattern ? .argumentsAreChannelPatterns : .argumentsAreChannels],
            makeTransactionStep: { _, client, _ in
                client.transaction?.hasSubscribeCommand = true
                return nil
            },
            handler: { arguments, client, gateway in
                let names = try channelsOrPatterns(arguments, gateway)
                try checkSubscriptionLimit(adding: names, kind, to: client, gateway)
                return .changeSubscriptions(.subscribe(names), kind)
            })
    }

    private static func makeUnsubscribeCommand(_ kind: SubscriptionKind, since: String, _ summary: String) -> CommandSpecification {
        CommandSpecification(
            kind.subscribeCommandNames.unsubscribed, arity: -1, [.pubsub] + .noscriptLoadingStale,
            keys: kind == .shardChannel ? .all(.notKey) : .none, .pubsub,
            since: since, complexity: "O(N)", summary, traits: .isAllowedToSubscribers
        ) { arguments, _, gateway in
            .changeSubscriptions(.unsubscribe(try channelsOrPatterns(arguments, gateway)), kind)
        }
    }

    private static func makePublishCommand(_ name: String, isSharded: Bool, since: String, complexity: String, _ summary: String)
        -> CommandSpecification
    {
        @Sendable func publication(_ arguments: Arguments, _ gateway: Gateway) throws(RequestError) -> Publication {
            let byteCount = arguments[1].count + arguments[2].count
            let bound = gateway.limits.publishedMessageBytesMax
            guard byteCount <= bound else { throw RequestError("ERR a message of \(byteCount) bytes is over the limit of \(bound)") }
            return try Publication(request: arguments, isSharded: isSharded)
        }
        return CommandSpecification(
            name, arity: 3, [.pubsub] + .loadingStaleFast, keys: isSharded ? .one(.notKey) : .none, .pubsub, since: since,
            complexity: complexity,
            summary, traits: .firstArgumentIsChannel, scriptCallKind: .publish(isSharded: isSharded),
            makeTransactionStep: { arguments, _, gateway in (try? publication(arguments, gateway)).map { .publication($0) } },
            handler: { arguments, _, gateway in .publish(try publication(arguments, gateway)) })
    }

    private static func pubSubSubcommand(_ name: String, arity: Int = -2, since: String, _ summary: String) -> CommandSpecification {
        CommandSpecification(
            name, arity: arity, pubSubSubcommandFlags, .pubsub, since: since, complexity: arity < 0 ? "O(N)" : "O(1)", summary,
            scriptCallKind: .answeredByNode
        ) {
            arguments, client, gateway in
            // In cluster mode, `PUBSUB NUMSUB` reports 0 on a connection that uses this node as a replica. The Socket.IO library adds up
            // the counts of all nodes, and the primary's count already covers the whole cluster.
            guard name.hasSuffix("numsub"), client.readsFromLocalReplica,
                ClusterEmulation(gateway, client)?.isClientAssignedToThisNode == false
            else {
                return .reply(pubSubSubcommandReply(to: arguments, gateway.shared))
            }
            return .reply(.array((2..<arguments.count).flatMap { index -> [Reply] in [.bulk(arguments.copy(index)), .integer(0)] }))
        }
    }

    /// Returns the reply to `PUBSUB <CHANNELS | SHARDCHANNELS> [pattern]`, `PUBSUB <NUMSUB | SHARDNUMSUB> [channel …]` or `PUBSUB NUMPAT`.
    static func pubSubSubcommandReply(to arguments: Arguments, _ shared: SharedGatewayState) -> Reply {
        let name = arguments.text(1).lowercased()
        let kind: SubscriptionKind = name.hasPrefix("shard") ? .shardChannel : .channel
        if name == "numpat" { return .integer(Int64(shared.clients.withLock { $0.subscriptions.topicCount(of: .pattern) })) }
        if name.hasSuffix("numsub") {
            return .array(
                (2..<arguments.count).map(arguments.copy).flatMap { name -> [Reply] in
                    [.bulk(name), .integer(Int64(shared.clients.withLock { $0.subscriptions.subscriberCount(of: name, kind) }))]
                })
        }
        guard arguments.count <= 3 else { return .error(RequestError.syntax.text) }
        let names = shared.clients.withLock { $0.subscriptions.subscribedTopicNames(of: kind) }
        return .array((arguments.count == 3 ? names.filter(Glob(arguments.copy(2)).matches) : names).map { .bulk($0) })
    }

    /// Returns the channels or patterns that a request names. Throws if a name exceeds the length limit for keys, since each name stays in
    /// memory. Unlike keys, channels are shared by all databases.
    private static func channelsOrPatterns(_ arguments: Arguments, _ gateway: Gateway) throws(RequestError) -> [[UInt8]] {
        try (1..<arguments.count).map { (index) throws(RequestError) in try gateway.parser.name(arguments, index) }
    }

    /// Throws if the client would have too many subscriptions. A name that is repeated, or that it has already, adds none.
    private static func checkSubscriptionLimit(
        adding names: [[UInt8]], _ kind: SubscriptionKind, to client: ClientState, _ gateway: Gateway
    )
        throws(RequestError)
    {
        let addedCount = Set(names).count { client.subscriptions[kind]?.contains($0) != true }
        guard client.subscriptions.values.reduce(addedCount, { $0 + $1.count }) <= gateway.limits.subscriptionsPerClientMax else {
            throw RequestError("ERR a connection may have \(gateway.limits.subscriptionsPerClientMax) subscriptions")
        }
    }
}
