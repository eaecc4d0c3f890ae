import Loops
import NIOCore
import Synchronization

extension Gateway {
    /// Lets these users in from now on. Who is connected goes on with the new rights, and is cut off if the user is gone or off.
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
            guard client.hasAuthenticated, let name = client.user?.name else {
                client.user = users.unnamed
                continue
            }
            client.user = users[name]
            if client.user?.isOn != true { handler.closeNow() }
        }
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
