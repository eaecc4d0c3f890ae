import DecreeCommands
import DecreeLoops
import DecreePaxos
import DecreeRESP
import DecreeRows
import DecreeSharding
import NIOCore
import Synchronization

extension Gateway {
    /// Replaces the ACL users on all event loops. Connected clients continue under the new rules. A client is disconnected if its user is
    /// deleted or disabled, or if the new rules forbid its subscriptions, monitoring or tracking. If `endsWait` is true, the commands that
    /// have been waiting for the users to load (`holdCommandsUntilUsersLoad`) resume.
    package func setUsers(_ users: Users, releasesHeldCommands endsWait: Bool = true) {
        let log = NIOLoopBound<(ACLDenial, String) -> Void>(
            { [weak self] in self?.recordACLDenial($0.aclLogFields.reason, $0.aclLogFields.object, nil, user: $1, in: .script) },
            eventLoop: eventLoop)
        scripts.engine?.setACLUsers(users, of: shared) { denial, user in log.eventLoop.execute { log.value(denial, user) } }
        onEveryLoop { $0.recheckClientACLs(users) }
        guard endsWait, shared.options.withLock({ exchange(&$0.awaitsACLUsersFromCluster, with: false) }) else { return }
        sharedStateChanged()
    }

    /// Whether the node can't serve keys because it has not loaded the cluster's ACL users yet, or its configuration files lack them.
    package var isWaitingForUsersToLoad: Bool { options.awaitsACLUsersFromCluster || users.lockOutReason != nil }

    /// Makes commands on keys and channels wait until `setUsers` supplies the cluster's ACL users, which a starting node may not know yet. A waiting
    /// command is then checked against those users. It fails if they do not arrive within `request-timeout`.
    package func holdCommandsUntilUsersLoad() {
        shared.options.withLock { $0.awaitsACLUsersFromCluster = true }
        sharedStateChanged()
        onEveryLoop { $0.expireCommandsAwaitingUsers() }
    }

    private func expireCommandsAwaitingUsers() {
        guard options.awaitsACLUsersFromCluster else { return }
        let time = eventLoop.now - .nanoseconds(settings.requestTimeout.nanoseconds)
        for handler in handlersByClientID.values { handler.failCommandAwaitingUsers(ifReceivedBy: time) }
        eventLoop.assumeIsolated().scheduleTask(in: .milliseconds(100)) { [weak self] in self?.expireCommandsAwaitingUsers() }
    }

    private func recheckClientACLs(_ users: Users) {
        self.users = users
        for handler in connections {
            guard let client = handler.client else { continue }
            let former = client.user
            if client.hasAuthenticated, let name = former?.name {
                client.user = users[name].flatMap { $0.isEnabled ? $0 : nil }
                if client.user == nil {
                    handler.closeAndDropRequests()
                    continue
                }
            } else {
                client.user = users.unauthenticatedClientUser
            }
            guard client.user?.selectors != former?.selectors else { continue }
            if aclAllowsPushes(client) {
                updateTrackingAfterACLChange(client)
                handler.reauthorizeWaitingRequests()
            } else {
                handler.closeAndDropRequests()
            }
        }
    }

    /// Returns the named user if the password is correct. Otherwise records the failure for `ACL LOG`, and throws.
    func authenticate(_ client: ClientState, as name: String, password: UnsafeRawBufferPointer, by command: String) throws(RequestError)
        -> User
    {
        if let user = users[name], user.acceptsPassword(password) { return user }
        if let reason = users.lockOutReason { throw RequestError("NOAUTH \(reason)") }
        recordACLDenial(.authentication, command, client, user: String(name.prefix(128)), in: .topLevel)
        throw RequestError("WRONGPASS invalid username-password pair or user is disabled.")
    }

    func logIn(_ client: ClientState, as user: User) {
        let isOther = client.user !== user
        client.user = user
        if isOther { updateTrackingAfterACLChange(client) }
        // While no users are defined, any password is accepted. Do not count that as authentication, so that the client has to log in again
        // once users are defined.
        client.hasAuthenticated = !users.hasNoConfiguredUsers
    }

    /// Whether the client's current ACL rules still allow everything that pushes messages to it: its subscriptions, `MONITOR` and
    /// `CLIENT TRACKING`.
    private func aclAllowsPushes(_ client: ClientState) -> Bool {
        var requests: [[[UInt8]]] = []
        for (kind, names) in client.subscriptions { requests += names.map { [Array(kind.subscribeCommandNames.subscribed.utf8), $0] } }
        if shared.clients.withLock({ $0.monitorClientIDs.contains(client.id) }) { requests.append([Array("monitor".utf8)]) }
        if client.tracking != nil { requests.append(["client", "tracking", "on"].map { Array($0.utf8) }) }
        return requests.allSatisfy { checkACLAndLogDenial(of: CopiedArguments($0), from: client, in: .topLevel) == nil }
    }

    /// Checks a request against the ACL rules of the client's user. Returns the error for the client, or nil if the request is allowed. A
    /// denial is counted, and recorded for `ACL LOG`.
    func checkACLAndLogDenial(
        of command: CommandSpecification, _ arguments: Arguments, from client: ClientState, in context: ACLLog.CommandContext,
        database: Database? = nil
    )
        -> RequestError?
    {
        guard let user = client.user else {
            return command.flags.contains(.noAuth) ? nil : RequestError("NOAUTH \(users.lockOutReason ?? "Authentication required.")")
        }
        guard let denial = user.denial(of: command, arguments, in: database ?? client.databaseForNextRequest) else { return nil }
        let (reason, object) = denial.aclLogFields
        recordACLDenial(reason, object, client, in: context)
        return denial.error(for: user.name)
    }

    /// Checks a request that was accepted earlier against the present ACL rules. Returns the error, or nil if it is still allowed.
    func checkACLAndLogDenial(
        of request: CopiedArguments, from client: ClientState, in context: ACLLog.CommandContext, database: Database? = nil
    )
        -> RequestError?
    {
        request.with { arguments in
            (try? CommandTable.command(of: arguments)).flatMap {
                checkACLAndLogDenial(of: $0, arguments, from: client, in: context, database: database)
            }
        }
    }

    /// Checks each queued request of a transaction against the present ACL rules. At the first denial, clears the client's watched keys and
    /// returns the error for `EXEC`.
    func checkACLAndLogDenial(of transaction: QueuedTransaction, from client: ClientState) -> RequestError? {
        for request in transaction.requests {
            guard
                let refusal = checkACLAndLogDenial(
                    of: request.originalArguments, from: client, in: .transaction, database: request.database)
            else { continue }
            client.clearWatchedKeys()
            return RequestError("EXECABORT Transaction discarded because of: \(refusal.text)")
        }
        return nil
    }

    /// Counts an ACL denial for `INFO`, and adds it to `ACL LOG`. `client` is nil for a command inside a script, because the script engine
    /// does not know the calling client.
    func recordACLDenial(
        _ reason: ACLLog.DenialReason, _ object: String, _ client: ClientState?, user: String? = nil, in context: ACLLog.CommandContext
    ) {
        switch reason {
        case .authentication: counters.failedAuthentications += 1
        case .command: counters.aclCommandDenials += 1
        case .key, .database: counters.aclKeyDenials += 1
        case .channel: counters.aclChannelDenials += 1
        }
        let name = user ?? client?.user?.name ?? "default"
        let line = client?.clientListLine(at: eventLoop.now) ?? ""
        shared.aclLog.withLock { $0.add(reason, context, object, user: name, client: line, at: eventLoop.now) }
    }
}
