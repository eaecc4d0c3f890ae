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
/// The completion closures here capture `handler` and not the dispatcher, so that they retain no more than they need.
struct ActionDispatcher {
    /// What an action means for the connection's later requests.
    enum DispatchResult {
        case started
        /// The action has not begun, since commands of another kind have to be answered first.
        case mustWait
        /// The connection takes no further request, and closes after its replies.
        case lastRequest
        /// The connection's further input is forwarded to another node.
        case relaying
        /// The connection takes no further request until this command has ended.
        case blocked(BlockedCommand)
    }

    let handler: ClientHandler
    let client: ClientState

    private var gateway: Gateway { handler.gateway }
    private var sender: CommandSender { handler.sender }
    private var replies: ReplyWriter { handler.replies }

    func dispatch(_ action: Action) -> DispatchResult {
        switch action {
        case .reply(let reply): replies.append(reply, client.protocolVersion)
        case .lastReply(let reply):
            replies.append(reply, client.protocolVersion)
            return .lastRequest
        case .gatheredReply(let gathered, let isLast):
            answer(gathered)
            if isLast { return .lastRequest }
        case .hangUp: return .lastRequest
        case .query(let request, let form, let words): return startQuery(request, form, orElse: words)
        case .mutation(let mutation, let form): return startMutation(mutation, form)
        case .blocked(let request): return makeBlockedCommand(request)
        case .replyAfterWrites(let reply): return answer(after: .query) { [reply] }
        case .publish(let publication)
        where handler.pipelineOrder.currentKind == .mutation && handler.pipelineOrder.allowsOthersAmongWrites:
            return begin(.mutation, as: .other) { _ in handler.pipelineOrder.hold(publication) }
        case .publish(let publication):
            let wasHolding: Bool = replies.holdPushes()
            defer { if !wasHolding { replies.releasePushes() } }
            return answer(after: .query) { [.integer(Int64(gateway.publish(publication)))] }
        // Subscribe only after all earlier commands are answered: a RESP2 client would take a message for the reply to one of them.
        case .subscription(let change, let kind): return answer(after: .alone) { gateway.changeSubscriptions(change, kind, of: client) }
        case .watch(let keys): return TransactionExecutor(handler: handler).watch(keys, self)
        case .executeTransaction(let transaction): return TransactionExecutor(handler: handler).execute(transaction, self)
        case .procedure(let request):
            let procedure: Procedure = makeProcedure(request)
            return begin(orderKind(of: procedure), as: .script) { run(PendingScript(procedure, $0)) }
        case .loadLibraries(let sources, let policy, let answersName):
            // This runs alone, since a later write could overtake it while the libraries are being compiled.
            return begin(.alone, as: .write) { loadLibraries(sources[...], after: [], policy, answersName: answersName, $0) }
        case .administration(let request):
            // The request keeps its order with the writes around it, like a query.
            return begin(.query, as: .other) { [handler] sequence in
                gateway.service.administer(request) { handler.completed(sequence, withOwnReply: Reply($0)) }
            }
        case .relay(let address):
            guard let sequence = reserveReply(.alone, as: .other, .value) else { return .mustWait }
            NodeRelay.open(to: address, for: handler, sequence)
            return .relaying
        // `KEYS` runs alone, since it reads page after page, and a later read could overtake its remaining pages.
        case .keys(let pattern, let database): return begin(.alone, as: .read) { collectKeys(matching: pattern, in: database, $0) }
        }
        return .started
    }

    // MARK: - Reads and writes

    private func startQuery(_ request: ServiceRequest, _ form: ReplyForm, orElse words: CopiedArguments?) -> DispatchResult {
        if case .command(.query(let query)) = request, words == nil, client.tracking == nil,
            sender.sendsReadThroughLog(query, of: query.keys.all),
            reserveReply(.mutation, as: .read, form) != nil
        {
            handler.pipelineOrder.hold(query)
            return .started
        }
        // A read with a procedure fallback can't go through the log. Behind writes it runs as a procedure, which keeps its order without
        // waiting for them.
        if let words, case .command = request, client.tracking == nil, handler.pipelineOrder.hasPlainWrites {
            let procedure = makeProcedure(ProcedureRequest(arguments: words, keys: request.keys))
            if orderKind(of: procedure) == .mutation { return begin(.mutation, as: .read) { run(PendingScript(procedure, $0)) } }
        }
        return begin(orderKind(ofRead: request), as: .read, form) { sequence in
            if client.tracking != nil { replies.ring.track(TrackedCommand(reading: request.keys, client, gateway), of: sequence) }
            let fallback = words.map { PendingScript(makeProcedure(ProcedureRequest(arguments: $0, keys: request.keys)), sequence) }
            sender.execute(request, sequence) { [handler] reply in
                if let fallback, reply == .outcome(.failed(.needsProcedure)) { return handler.sender.run(fallback: fallback) }
                handler.completed(sequence, reply, isQuery: true)
            }
        }
    }

    private func startMutation(_ mutation: Mutation, _ form: ReplyForm) -> DispatchResult {
        // A change of all shards runs alone: it takes several steps, which no later command of this client may overtake.
        begin(mutation.isClusterWide ? .alone : orderKind(ofWrite: mutation.keys, [.mutation(mutation)]), as: .write, form) { sequence in
            if client.tracking != nil { replies.ring.track(TrackedCommand(writing: mutation, client, gateway), of: sequence) }
            let ownKey: Key? = client.tracking?.ignoresOwnWrites == true ? gateway.recordOwnWrite(mutation, client) : nil
            sender.execute(.command(.mutation(mutation)), sequence) { [handler] reply in
                if let ownKey, let client = handler.client { handler.gateway.ownWriteEnded(ownKey, reply, client) }
                handler.completed(sequence, reply, isQuery: false)
            }
        }
    }

    private func makeBlockedCommand(_ request: BlockedRequest) -> DispatchResult {
        // A blocked command does not count as work for admission control, since it gives its shard nothing to do.
        guard let sequence = reserveReply(.alone, as: .other, request.formAfterWaiting, isWork: false) else { return .mustWait }
        let command = BlockedCommand(request, gateway: gateway) { [handler] result in
            handler.waitingRequests.endBlocking()
            switch result {
            case .success(let reply): handler.completed(sequence, reply, isQuery: false)
            case .failure(let error): handler.completed(sequence, withOwnReply: .error(error.text))
            }
        }
        return .blocked(command)
    }

    private func collectKeys(matching pattern: [UInt8], in database: Database, _ sequence: Int) {
        let isWanted: () -> Bool = { [handler] in handler.isOpen }
        let collection = KeysCommandScan(
            gateway: gateway, pattern: pattern, in: database, readsLocally: client.readsLocally, isStillWanted: isWanted
        ) { [handler] in handler.completed(sequence, ReplyRing.Answer.reply($0), isQuery: true) }
        collection.begin()
    }

    // MARK: - Replies of the gateway itself

    /// Computes and appends the replies now, unless a command of this kind would have to wait for the client's earlier commands.
    private func answer(after kind: PipelineOrder.Kind, with makeReplies: () -> [Reply]) -> DispatchResult {
        guard handler.pipelineOrder.admits(kind) else { return .mustWait }
        for reply in makeReplies() { replies.append(reply, client.protocolVersion) }
        return .started
    }

    private func answer(_ gathered: GatheredReply) {
        let sequence: Int = replies.reserve(client.protocolVersion)
        replies.holdRequests(until: sequence)
        // This bypasses the memory limit on replies, since `INFO` has to work when memory is short.
        gathered.completion = { [handler] in handler.storeReply(sequence, .reply($0)) }
    }

    // MARK: - Scripts

    /// Sends a procedure whose reply has been reserved.
    func run(_ script: PendingScript) {
        if let mode = client.tracking {
            script.procedure.tracker = mode.scriptToken
            replies.ring.track(TrackedCommand(running: script.procedure, client, gateway), of: script.sequence)
        }
        sender.run(script)
    }

    /// Builds the procedure for a request. The client's user is looked up only now, since its ACL rules may have changed while the request
    /// waited.
    private func makeProcedure(_ request: ProcedureRequest) -> Procedure {
        Procedure(
            requests: [request.arguments], sources: request.source.map { [$0] } ?? [], database: client.database,
            replyVersion: UInt8(client.protocolVersion.rawValue), keys: request.keys, user: client.restrictedUserName)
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
                .command(.mutation(.changeLibraries(.load(loaded, policy)))), connection: client.connectionID
            ) { [handler] reply in
                if reply == .outcome(.failed(.libraryExists)) || reply == .outcome(.failed(.functionExists)) {
                    handler.gateway.service.execute(.command(.query(.libraries))) {
                        guard case .outcome(.values(let stored)) = $0,
                            let error = FunctionCommands.conflictError(of: loaded, with: stored, policy, isRestore: !answersName)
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

    /// Reserves the command's reply and calls `start` with that reply's sequence number, unless the command has to wait for earlier ones.
    func begin(_ kind: PipelineOrder.Kind, as counted: CommandKind, _ form: ReplyForm = .value, start: (Int) -> Void) -> DispatchResult {
        guard let sequence = reserveReply(kind, as: counted, form) else { return .mustWait }
        if kind == .mutation { sender.sendHeldBeforeWrite() }
        start(sequence)
        return .started
    }

    private func reserveReply(_ order: PipelineOrder.Kind, as kind: CommandKind, _ form: ReplyForm, isWork: Bool = true) -> Int? {
        guard handler.pipelineOrder.begin(order, sequence: replies.ring.nextSequence) else { return nil }
        let work: Int = isWork ? handler.reader.currentRequest.work + (kind == .script ? Admission.scriptWork : 0) : 0
        let command = CommandInFlight(
            startedAt: handler.reader.currentRequest.startedAt, kind: kind, commandOrdinal: client.lastCommand?.ordinal ?? 0, shard: nil,
            work: work,
            request: handler.reader.currentRequest.takeSlowLogCopy())
        if kind == .read { handler.pipelineOrder.readBegan(ordinal: command.commandOrdinal) }
        return replies.reserve(for: command, form, client.protocolVersion)
    }

    private func orderKind(ofRead request: ServiceRequest) -> PipelineOrder.Kind {
        switch request {
        case .command, .localQuery, .needsOtherShard, .keyCounts: .query
        // With several shards, these requests may wait at a leader for prepared transactions, and a later read of named keys could overtake
        // them.
        case .scan, .count: gateway.service.shardCount > 1 ? .keyspace : .query
        case .randomKey: .keyspace
        }
    }

    func orderKind(ofWrite keys: @autoclosure () -> CommandKeys, _ commands: @autoclosure () -> [Command]) -> PipelineOrder.Kind {
        guard gateway.service.shardCount > 1, case .several(let all) = keys() else { return .mutation }
        guard gateway.service.placement(of: all) == .severalShards else { return .mutation }
        // A write that reads keys by pattern runs alone, since the coordinator orders writes only by the keys that they name.
        return commands().contains { $0.operation?.hasKeyPatterns == true } ? .alone : .crossShard
    }

    func orderKind(of procedure: Procedure) -> PipelineOrder.Kind {
        if gateway.service.shardCount > 1 {
            guard !procedure.keys.isEmpty, gateway.service.placement(of: procedure.keys) != .severalShards,
                procedure.scriptNames.allSatisfy({ gateway.scripts.history[$0].staysInShard == true })
            else { return .alone }
        }
        let joinsWrites: Bool =
            handler.pipelineOrder.currentKind == .mutation && handler.pipelineOrder.allowsOthersAmongWrites
            && !handler.pipelineOrder.holdsPublications
        return joinsWrites && sender.shardKeepsOrder(of: procedure) ? .mutation : .procedure
    }
}

extension ServiceRequest {
    var keys: [Key] {
        if case .command(let command) = self { command.keys.all } else if case .localQuery(let query) = self { query.keys.all } else { [] }
    }
}
