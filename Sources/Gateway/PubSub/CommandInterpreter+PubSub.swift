import KeyValue
import Synchronization

extension CommandInterpreter {
    /// What a client may send in RESP2 after it has subscribed: it could not tell other replies from messages.
    func checkAllowedToSubscriber(_ command: CommandSpecification) throws(RequestError) {
        guard client.version == .resp2, client.isSubscriber else { return }
        switch command.verb {
        case .subscribe, .unsubscribe, .ping, .quit, .reset: return
        default:
            throw RequestError(
                "ERR Can't execute '\(command.name)': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            )
        }
    }

    func subscribe(_ arguments: Arguments, _ kind: SubscriptionKind) throws(RequestError) -> Action {
        .subscription(.subscribe(try names(arguments)), kind)
    }

    func unsubscribe(_ arguments: Arguments, _ kind: SubscriptionKind) throws(RequestError) -> Action {
        .subscription(.unsubscribe(try names(arguments)), kind)
    }

    func publish(_ arguments: Arguments, isSharded: Bool) throws(RequestError) -> Action {
        let byteCount = arguments[1].count + arguments[2].count
        let bound = gateway.limits.commandBytesMax
        guard byteCount <= bound else { throw RequestError("ERR a message of \(byteCount) bytes is over the limit of \(bound)") }
        return .publish(Publication(channel: arguments.copy(1), payload: arguments.copy(2), isSharded: isSharded))
    }

    /// `PUBSUB <CHANNELS | SHARDCHANNELS> [pattern]`
    func activeChannels(_ arguments: Arguments, _ kind: SubscriptionKind) throws(RequestError) -> Action {
        guard arguments.count <= 3 else { throw .syntax }
        let names = gateway.shared.clients.withLock { $0.subscriptions.names(of: kind) }
        guard arguments.count == 3 else { return .reply(.array(names.map { .bulk($0) })) }
        let pattern = Glob(arguments.copy(2))
        return .reply(.array(names.filter(pattern.matches).map { .bulk($0) }))
    }

    /// `PUBSUB <NUMSUB | SHARDNUMSUB> [channel …]`
    func subscriberCounts(_ arguments: Arguments, _ kind: SubscriptionKind) -> Action {
        .reply(
            .array(
                (2..<arguments.count).flatMap { index -> [Reply] in
                    let name = arguments.copy(index)
                    return [
                        .bulk(name), .integer(Int64(gateway.shared.clients.withLock { $0.subscriptions.subscriberCount(of: name, kind) })),
                    ]
                }))
    }

    /// Names of channels are bounded as keys are: every subscription holds one in memory. They are the same in all databases.
    private func names(_ arguments: Arguments) throws(RequestError) -> [[UInt8]] {
        let names = try (1..<arguments.count).map { (index) throws(RequestError) in try gateway.parser.name(arguments, index) }
        guard client.subscriptions.values.reduce(0, { $0 + $1.count }) + names.count <= gateway.limits.subscriptionsMax else {
            throw RequestError("ERR a connection may have \(gateway.limits.subscriptionsMax) subscriptions")
        }
        return names
    }
}
