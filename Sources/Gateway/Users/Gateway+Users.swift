import KeyValue
import Loops
import NIOCore
import Synchronization

extension Gateway {
    /// Lets these users in from now on. Who is connected goes on with the new rights, and is cut off if the user is gone or off, or may
    /// no longer get the messages that the connection has asked for.
    package func use(_ users: Users) {
        let note = NIOLoopBound<(ScriptEngine.Denial) -> Void>(
            { [weak self] in self?.refused($0.right.logged.reason, $0.right.logged.object, nil, user: $0.user, in: .script) },
            eventLoop: eventLoop)
        scriptEngine?.use(users) { denial in note.eventLoop.execute { note.value(denial) } }
        onEveryLoop { $0.follow(users) }
    }

    private func follow(_ users: Users) {
        self.users = users
        for handler in connections {
            guard let client = handler.client else { continue }
            let former = client.user
            if client.hasAuthenticated, let name = former?.name {
                client.user = users[name].flatMap { $0.isOn ? $0 : nil }
                if client.user == nil {
                    handler.revoke()
                    continue
                }
            } else {
                client.user = users.unnamed
            }
            guard client.user?.rights != former?.rights else { continue }
            if mayListen(client) {
                trackedUserChanged(client)
                handler.checkWaitingRequests()
            } else {
                handler.revoke()
            }
        }
    }

    /// Whether the client could still send the commands by which it gets messages.
    private func mayListen(_ client: ClientState) -> Bool {
        var requests: [[[UInt8]]] = []
        for (kind, names) in client.subscriptions { requests += names.map { [Array(kind.names.subscribed.utf8), $0] } }
        if shared.clients.withLock({ $0.monitors.contains(client.id) }) { requests.append([Array("monitor".utf8)]) }
        if client.tracking != nil { requests.append(["client", "tracking", "on"].map { Array($0.utf8) }) }
        return requests.allSatisfy { refusal(of: CopiedArguments($0, in: .first), from: client, in: .alone) == nil }
    }

    /// Nil if the client's user may do this. A refusal is counted and logged.
    func refusal(of command: CommandSpecification, _ arguments: Arguments, from client: ClientState, in context: AccessLog.Context)
        -> RequestError?
    {
        guard let user = client.user else { return command.flags.contains(.noAuth) ? nil : RequestError("NOAUTH Authentication required.") }
        guard let denial = user.denial(of: command, arguments) else { return nil }
        let (reason, object) = denial.logged
        refused(reason, object, client, in: context)
        return denial.error(for: user.name)
    }

    /// The same for a request that was accepted earlier.
    func refusal(of request: CopiedArguments, from client: ClientState, in context: AccessLog.Context) -> RequestError? {
        request.with { arguments in
            (try? CommandTable.command(of: arguments)).flatMap { refusal(of: $0, arguments, from: client, in: context) }
        }
    }

    /// The same for `EXEC`.
    func refusal(of transaction: QueuedTransaction, from client: ClientState) -> RequestError? {
        for request in transaction.sentRequests {
            guard let refusal = refusal(of: request, from: client, in: .transaction) else { continue }
            client.unwatch()
            return RequestError("EXECABORT Transaction discarded because of: \(refusal.text)")
        }
        return nil
    }

    /// The client of a script is not known where the script runs.
    func refused(_ reason: AccessLog.Reason, _ object: String, _ client: ClientState?, user: String? = nil, in context: AccessLog.Context) {
        switch reason {
        case .authentication: counters.refusedAuthentications += 1
        case .command: counters.refusedCommands += 1
        case .key: counters.refusedKeys += 1
        case .channel: counters.refusedChannels += 1
        }
        let (name, line) = (user ?? client?.user?.name ?? "default", client?.line(at: eventLoop.now) ?? "")
        shared.accessLog.withLock { $0.add(reason, context, object, user: name, client: line, at: eventLoop.now) }
    }
}

extension Rights.Denial {
    /// As Redis says it.
    func error(for user: String) -> RequestError {
        switch self {
        case .command(let name): RequestError("NOPERM User \(user) has no permissions to run the '\(name)' command")
        case .key: RequestError("NOPERM No permissions to access a key")
        case .channel: RequestError("NOPERM No permissions to access a channel")
        }
    }

    var logged: (reason: AccessLog.Reason, object: String) {
        switch self {
        case .command(let name): (.command, name)
        case .key(let key): (.key, String(decoding: key.prefix(128), as: UTF8.self))
        case .channel(let name): (.channel, String(decoding: name.prefix(128), as: UTF8.self))
        }
    }
}
