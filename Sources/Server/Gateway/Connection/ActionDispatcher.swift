import DecreeCommands
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeScripting
import DecreeShardState
import NIOCore

/// Starts the actions of one client: decides which earlier commands each has to wait for, reserves its reply, and sends it on.
///
/// A completion captures `handler` and not the dispatcher, so that it retains no more than it needs.
struct ActionDispatcher {
    let handler: ClientHandler
    let client: ClientState

    private var gateway: Gateway { handler.gateway }
    private var order: PipelineOrder { handler.order }
    private var replies: ReplyWriter { handler.replies }

    /// Leaves an action that has to wait in `WaitingRequests.next`.
    func dispatch(_ action: Action) {
        guard !gateway.pauses(action) else {
            handler.waiting.next = action
            return gateway.scheduler.pause(handler)
        }
        handler.flow.took()
        replies.beginAction(of: client)
        defer { replies.endAction(isDeferred: handler.waiting.next != nil) }
        switch action {
        case .reply(let reply): replies.append(reply, client.version)
        case .lastReply(let reply):
            handler.flow.takeNoMore()
            replies.append(reply, client.version)
        case .gathered(let gathered, let isLast):
            if isLast { handler.flow.takeNoMore() }
            answer(gathered)
        case .hangUp: handler.flow.takeNoMore()
        case .query(let request, let form, let words): query(request, form, orElse: words, action)
        case .mutation(let mutation, let form): mutate(mutation, form, action)
        case .blocked(let request): block(request, action)
        case .acknowledged(let reply): answer(after: .query, action) { [reply] }
        case .publish(let publication) where handler.flow.kind == .mutation && order.takesOthers:
            guard let sequence = begin(action, .mutation, .value) else { return }
            order.hold(publication, sequence)
        case .publish(let publication):
            let wasHolding: Bool = replies.holdPushes()
            answer(after: .query, action) { [.integer(Int64(gateway.publish(publication)))] }
            if !wasHolding { replies.releasePushes() }
        // In RESP2 a message must not come before the reply to an earlier command.
        case .subscription(let change, let kind): answer(after: .alone, action) { gateway.change(change, kind, of: client) }
        case .watch(let keys): handler.transactions.watch(keys, action, self)
        case .execute(let transaction): handler.transactions.execute(transaction, action, self)
        case .procedure(let request):
            let procedure: Procedure = procedure(request)
            guard let sequence = begin(action, kind(of: procedure), .value) else { return }
            run(procedure, sequence)
        case .loadLibraries(let sources, let policy, let answersName):
            // The libraries are compiled first, so a later write would overtake them.
            guard let sequence = begin(action, .alone, .value) else { return }
            loadLibraries(sources[...], after: [], policy, answersName: answersName, sequence)
        case .administration(let request):
            // The request keeps its order with the writes around it, like a query.
            guard let sequence = begin(action, .query, .value) else { return }
            gateway.service.administer(request) { [handler] in handler.completed(sequence, withOwnReply: Reply($0)) }
        case .relay(let address):
            guard let sequence = begin(action, .alone, .value) else { return }
            NodeRelay.open(to: address, for: handler, sequence)
        case .keys(let pattern, let database): collectKeys(matching: pattern, in: database, action)
        }
    }

    // MARK: - Reads and writes

    private func query(_ request: ServiceRequest, _ form: ReplyForm, orElse words: [Bytes]?, _ action: Action) {
        if case .command(.query(let query)) = request, words == nil, client.tracking == nil, joinWrites(query, form) { return }
        guard let sequence = begin(action, kind(ofRead: request), form) else { return }
        if client.tracking != nil { replies.ring.track(TrackedCommand(reading: request.keys, client, gateway), of: sequence) }
        let fallback: Procedure? = words.map { procedure(ProcedureRequest(words: $0, keys: request.keys)) }
        order.execute(request, sequence) { [handler] reply in
            // Later writes of this client wait for the slot's answer, so the procedure still comes before them.
            if let fallback, reply == .outcome(.failed(.needsProcedure)) { return handler.order.sendFallback(fallback, sequence) }
            handler.completed(sequence, reply, isQuery: true)
        }
    }

    /// Returns false if the read can't join the writes in flight.
    private func joinWrites(_ query: Query, _ form: ReplyForm) -> Bool {
        guard order.logsRead(of: query.keys.all) else { return false }
        order.willJoinWrites()
        guard handler.flow.begin(.mutation) else { return false }
        order.hold(query, reserveReply(.read, form, work: handler.reader.current.work))
        return true
    }

    private func mutate(_ mutation: Mutation, _ form: ReplyForm, _ action: Action) {
        // A change of all shards takes several steps, which no command of this client may overtake.
        let kind: ClientFlow.Kind = mutation.isClusterWide ? .alone : kind(ofWrite: mutation.keys, [.mutation(mutation)])
        guard let sequence = begin(action, kind, form) else { return }
        if client.tracking != nil { replies.ring.track(TrackedCommand(writing: mutation, client, gateway), of: sequence) }
        let ownKey: Key? = client.tracking?.ignoresOwnWrites == true ? gateway.willWrite(mutation, client) : nil
        order.execute(.command(.mutation(mutation)), sequence) { [handler, client] reply in
            if let ownKey { handler.gateway.hasWritten(ownKey, reply, client) }
            handler.completed(sequence, reply, isQuery: false)
        }
    }

    private func block(_ request: BlockedRequest, _ action: Action) {
        guard let sequence = begin(action, .alone, request.formAfterWaiting) else { return }
        let command: BlockedCommand = BlockedCommand(request, gateway: gateway) { [handler] result in
            handler.waiting.endBlocking()
            switch result {
            case .success(let reply): handler.completed(sequence, reply, isQuery: false)
            case .failure(let error): handler.completed(sequence, withOwnReply: .error(error.text))
            }
        }
        handler.waiting.beginBlocking(command)
        command.begin(for: client)
    }

    private func collectKeys(matching pattern: [UInt8], in database: Database, _ action: Action) {
        // A later read would overtake the later pages.
        guard let sequence = begin(action, .alone, .value) else { return }
        let isWanted: () -> Bool = { [handler] in handler.isOpen }
        let collection: KeysCollection = KeysCollection(
            gateway: gateway, pattern: pattern, in: database, isLocal: client.readsLocally, isWanted: isWanted
        ) { [handler] in handler.completed(sequence, ReplyRing.Answer.reply($0), isQuery: true) }
        collection.begin()
    }

    // MARK: - Replies of the gateway itself

    /// Computes the replies as soon as the client's earlier commands of another kind are answered.
    private func answer(after kind: ClientFlow.Kind, _ action: Action, with makeReplies: () -> [Reply]) {
        guard handler.flow.begin(kind) else {
            handler.waiting.next = action
            return
        }
        handler.flow.completed()
        for reply in makeReplies() { replies.append(reply, client.version) }
    }

    private func answer(_ gathered: GatheredReply) {
        let sequence: Int = replies.reserve(client.version)
        handler.barrier = .gatheredReply
        gathered.completion = { [handler] reply in
            handler.barrier = nil
            // The reply is not refused for lack of memory: INFO has to work then.
            handler.fill(sequence, .reply(reply))
        }
    }

    // MARK: - Scripts

    /// Sends a procedure whose reply has been reserved.
    func run(_ procedure: Procedure, _ sequence: Int) {
        var procedure: Procedure = procedure
        if let mode = client.tracking {
            procedure.tracker = mode.tracker
            replies.ring.track(TrackedCommand(running: procedure, client, gateway), of: sequence)
        }
        order.take(procedure, sequence)
    }

    /// The client's ACL rules may have changed while the request waited, so its user is looked up only now.
    private func procedure(_ request: ProcedureRequest) -> Procedure {
        Procedure(
            requests: [request.words], sources: request.source.map { [$0] } ?? [], database: client.database,
            replyVersion: UInt8(client.version.rawValue), keys: request.keys, user: client.restrictedName)
    }

    /// Compiles the libraries one after the other, and then stores them together.
    private func loadLibraries(
        _ sources: ArraySlice<Bytes>, after loaded: [FunctionLibrary], _ policy: LibraryChange.Policy, answersName: Bool, _ sequence: Int
    ) {
        guard let engine = gateway.scripts.engine else {
            return handler.completed(sequence, withOwnReply: .error("ERR this node runs no scripts"))
        }
        guard let source = sources.first else {
            gateway.service.execute(
                .command(.mutation(.changeLibraries(.load(loaded, policy)))), connection: handler.client?.connection ?? .node
            ) { [handler] reply in
                if reply == .outcome(.failed(.libraryExists)) || reply == .outcome(.failed(.functionExists)) {
                    handler.gateway.service.execute(.command(.query(.libraries))) {
                        guard case .outcome(.values(let stored)) = $0,
                            let error = FunctionCommands.conflict(of: loaded, with: stored, policy, isRestore: !answersName)
                        else { return handler.completed(sequence, reply, isQuery: false) }
                        handler.completed(sequence, withOwnReply: .error(error))
                    }
                    return
                }
                guard reply == .outcome(.done) else { return handler.completed(sequence, reply, isQuery: false) }
                handler.completed(sequence, withOwnReply: answersName ? .string(loaded.first?.name) : .ok)
            }
            return
        }
        engine.library(source, on: gateway.eventLoop).assumeIsolated().whenSuccess { [self] in
            switch $0 {
            case .error(let error): handler.completed(sequence, withOwnReply: .written(error))
            case .library(let library):
                loadLibraries(sources.dropFirst(), after: loaded + [library], policy, answersName: answersName, sequence)
            }
        }
    }

    // MARK: - Order in the pipeline

    /// Reserves a command's reply, and returns its sequence. Nil if the command has to wait for commands of another kind.
    func begin(_ action: Action, _ kind: ClientFlow.Kind, _ form: ReplyForm, isReadOnly: Bool = false) -> Int? {
        if kind == .mutation { order.willJoinWrites() }
        guard handler.flow.begin(kind) else {
            handler.waiting.next = action
            return nil
        }
        if kind == .mutation { order.willWrite() }
        let commandKind: CommandKind = CommandKind(action, isReadOnly: isReadOnly)
        // A blocked client gives its shard nothing to do.
        if case .blocked = action { return reserveReply(commandKind, form, work: 0) }
        let scriptWork: Int = commandKind == .script ? Admission.scriptWork : 0
        return reserveReply(commandKind, form, work: handler.reader.current.work + scriptWork)
    }

    private func reserveReply(_ kind: CommandKind, _ form: ReplyForm, work: Int) -> Int {
        order.lastSequence = replies.ring.nextSequence
        let command: CommandUnderway = CommandUnderway(
            startedAt: handler.reader.current.startedAt, kind: kind, ordinal: client.lastCommand?.ordinal ?? 0, shard: nil, work: work,
            request: handler.reader.current.takeCopy())
        return replies.reserve(for: command, form, client.version)
    }

    private func kind(ofRead request: ServiceRequest) -> ClientFlow.Kind {
        switch request {
        case .command, .localQuery, .needsOtherShard, .keyCounts: .query
        // At a leader, these requests wait for prepared transactions.
        case .scan, .count: gateway.service.shardCount > 1 ? .keyspace : .query
        case .randomKey: .keyspace
        }
    }

    func kind(ofWrite keys: @autoclosure () -> CommandKeys, _ commands: @autoclosure () -> [Command]) -> ClientFlow.Kind {
        guard gateway.service.shardCount > 1, case .several(let all) = keys() else { return .mutation }
        guard gateway.service.placement(of: all) == .severalShards else { return .mutation }
        // The coordinator orders writes only by the keys that they name.
        return commands().contains { $0.operation?.hasKeyPatterns == true } ? .alone : .crossShard
    }

    func kind(of procedure: Procedure) -> ClientFlow.Kind {
        if gateway.service.shardCount > 1 {
            guard !procedure.keys.isEmpty, gateway.service.placement(of: procedure.keys) != .severalShards,
                gateway.localScripts.include(procedure)
            else { return .alone }
        }
        let joinsWrites: Bool = handler.flow.kind == .mutation && order.takesOthers && !order.holdsPublications
        return joinsWrites && order.keepsOrder(procedure.keys.first) ? .mutation : .procedure
    }
}

extension ServiceRequest {
    fileprivate var keys: [Key] {
        if case .command(let command) = self { command.keys.all } else if case .localQuery(let query) = self { query.keys.all } else { [] }
    }
}
