import DecreeCommands
import DecreeRESP

enum TrackingCommands {
    static let clientTrackingSubcommand = CommandSpecification(
        "client|tracking", arity: -3, .noscriptLoadingStale, .connection, since: "6.0.0",
        "Tells the client when a key changes that it has read.",
        handler: handleTracking)

    /// `CLIENT CACHING <YES | NO>` turns tracking on or off for the keys of the client's next command.
    static let clientCachingSubcommand = CommandSpecification(
        "client|caching", arity: 3, .noscriptLoadingStale, .connection, since: "6.0.0",
        "Says whether the client keeps what the next command reads."
    ) { arguments, client, _ in
        guard var mode = client.tracking, mode.kind == .optIn || mode.kind == .optOut else {
            throw RequestError(
                "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled")
        }
        let isCached = arguments.isWord(2, "YES")
        guard isCached || arguments.isWord(2, "NO") else { throw RequestError.syntax }
        guard isCached == (mode.kind == .optIn) else {
            let (word, needed) = isCached ? ("YES", "OPTIN") : ("NO", "OPTOUT")
            throw RequestError("ERR CLIENT CACHING \(word) is only valid when tracking is enabled in \(needed) mode.")
        }
        mode.cachesNextCommandKeys = isCached
        mode.resetsCachingOnNextCommand = false
        client.tracking = mode
        return .reply(.ok)
    }

    static let getRedirectCommand = CommandSpecification(
        "client|getredir", arity: 2, .noscriptLoadingStale, .connection, since: "6.0.0",
        "Returns which client is told of changed keys instead of this one."
    ) { _, client, _ in .reply(redirectIDReply(of: client)) }

    static let trackingInfoCommand = CommandSpecification(
        "client|trackinginfo", arity: 2, .noscriptLoadingStale, .connection, since: "6.2.0",
        "Returns what the connection has said about tracking."
    ) { _, client, gateway in
        var flags: [String] = []
        var prefixes: [[UInt8]] = []
        switch client.tracking?.kind {
        case nil: flags = ["off"]
        case .everyKeyRead: flags = ["on"]
        case .optIn: flags = ["on", "optin"]
        case .optOut: flags = ["on", "optout"]
        case .broadcast(let tracked):
            flags = ["on", "bcast"]
            prefixes = tracked.all
        }
        if let next = client.tracking?.cachesNextCommandKeys { flags.append(next ? "caching-yes" : "caching-no") }
        if client.tracking?.ignoresOwnWrites == true { flags.append("noloop") }
        if let redirect = client.tracking?.redirectClientID, !gateway.isClientConnected(redirect) { flags.append("broken_redirect") }
        return .reply(
            .map([
                .text("flags"), .set(flags.map { .text($0) }), .text("redirect"), redirectIDReply(of: client),
                .text("prefixes"), .array(prefixes.map { .bulk($0) }),
            ]))
    }

    /// Returns the id of the client that gets this client's invalidations: 0 if they are not redirected, and -1 if tracking is off.
    private static func redirectIDReply(of client: ClientState) -> Reply {
        .integer(client.tracking.map { Int64($0.redirectClientID ?? 0) } ?? -1)
    }

    /// Handles `CLIENT TRACKING <ON | OFF> [REDIRECT id] [PREFIX prefix …] [BCAST] [OPTIN] [OPTOUT] [NOLOOP]`.
    private static func handleTracking(_ arguments: Arguments, _ client: ClientState, _ gateway: Gateway) throws(RequestError) -> Action {
        if arguments.isWord(2, "OFF") {
            gateway.setTracking(client, nil)
            return .reply(.ok)
        }
        guard arguments.isWord(2, "ON") else { throw .syntax }
        var prefixes = [[UInt8]]()
        var redirect = UInt64?.none
        var isBroadcast = false
        var isOptIn = false
        var isOptOut = false
        var ignoresOwnWrites = false
        var index = 3
        while index < arguments.count {
            if arguments.isWord(index, "REDIRECT"), index + 1 < arguments.count {
                index += 1
                guard redirect == nil else { throw RequestError("ERR A client can only redirect to a single other client") }
                guard let id = arguments.integer(index), id > 0, gateway.isClientConnected(UInt64(id)) else {
                    throw RequestError("ERR The client ID you want redirect to does not exist")
                }
                redirect = UInt64(id)
            } else if arguments.isWord(index, "PREFIX"), index + 1 < arguments.count {
                index += 1
                prefixes.append(arguments.copy(index))
            } else if arguments.isWord(index, "BCAST") {
                isBroadcast = true
            } else if arguments.isWord(index, "OPTIN") {
                isOptIn = true
            } else if arguments.isWord(index, "OPTOUT") {
                isOptOut = true
            } else if arguments.isWord(index, "NOLOOP") {
                ignoresOwnWrites = true
            } else {
                throw .syntax
            }
            index += 1
        }
        guard isBroadcast || prefixes.isEmpty else { throw RequestError("ERR PREFIX option requires BCAST mode to be enabled") }
        guard !isOptIn || !isOptOut else { throw RequestError("ERR You can't specify both OPTIN mode and OPTOUT mode") }
        guard !isBroadcast || !(isOptIn || isOptOut) else { throw RequestError("ERR OPTIN and OPTOUT are not compatible with BCAST") }
        let before = client.tracking?.kind
        let kind: ClientTracking.Mode.Kind
        if isBroadcast {
            var tracked = if case .broadcast(let earlier)? = before { earlier } else { BroadcastPrefixes() }
            try tracked.add(prefixes)
            kind = .broadcast(tracked)
        } else {
            kind = isOptIn ? .optIn : isOptOut ? .optOut : .everyKeyRead
        }
        let switchesBroadcast = client.tracking.map { $0.isBroadcast != isBroadcast } ?? false
        if switchesBroadcast || isOptIn && before == .optOut || isOptOut && before == .optIn {
            let what = switchesBroadcast ? "BCAST mode on/off" : "OPTIN/OPTOUT mode"
            throw RequestError(
                "ERR You can't switch \(what) before disabling tracking for this client, and then re-enabling it with a different mode.")
        }
        gateway.setTracking(
            client,
            ClientTracking.Mode(
                kind: kind, redirectClientID: redirect, ignoresOwnWrites: ignoresOwnWrites, noLoopScriptToken: gateway.parser.random()))
        return .reply(.ok)
    }
}
