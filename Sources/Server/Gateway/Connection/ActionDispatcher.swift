import DecreeCommands
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeScripting
import DecreeShardState
import NIOCore

/// Starts the `Action` for each request of one client. It decides which earlier commands the action has to wait for, reserves a position
/// for its reply, and sends its command to the shards.
///
/// Completion closures in this type capture only `handler`, and not `self`, so that they retain as few objects as possible.
struct ActionDispatcher {
    /// The result of dispatching an action. It tells the connection whether, and when, to go on with its next request.
    enum DispatchResult {
        case started
        /// The action has not begun, because it has to wait for the replies to earlier commands, as a write behind reads does.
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
        // Subscribe only after all earlier commands are answered. Otherwise a RESP2 client could mistake a published message for the reply
        // to one of them.
        case .subscription(let change, let kind): return answer(after: .alone) { gateway.changeSubscriptions(change, kind, of: client) }
        case .watch(let keys): return TransactionExecutor(handler: handler).watch(keys, self)
        case .executeTransaction(let transaction): return TransactionExecutor(handler: handler).execute(transaction, self)
        case .procedure(let request):
            let procedure: Procedure = makeProcedure(request)
            return begin(orderKind(of: procedure), as: .script) { run(PendingScript(procedure, $0)) }
        case .loadLibraries(let sources, let policy, let answersName):
            // Later commands wait for this one, since a write could otherwise overtake it while the libraries are being compiled.
            return begin(.alone, as: .write) { loadLibraries(sources[...], after: [], policy, answersName: answersName, $0) }
        case .administration(let request):
            // An administration request is ordered like a read: it waits for the client's earlier writes, and later writes wait for it.
            return begin(.query, as: .other) { [handler] sequence in
                gateway.service.administer(request) { handler.completed(sequence, withOwnReply: Reply($0)) }
            }
        case .relay(let address):
            guard let sequence = reserveReply(.alone, as: .other, .value) else { return .mustWait }
            NodeRelay.open(to: address, for: handler, sequence)
            return .relaying
        // Later commands wait for `KEYS`, because it scans in several round trips, and a later read could otherwise overtake it.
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
        // Some costly reads, such as `LCS`, can't be sent through the log like other reads behind a write. They are sent as a procedure
        // instead, which the leader runs like a script. That keeps their order without waiting for the writes.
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
        // Later commands wait for a mutation that affects every shard, because it takes several steps and they could otherwise overtake it.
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
        // A blocked command does not count against the admission control limit, since it puts no load on its shard while it waits.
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

    // MARK: - Replies that the gateway makes without asking a shard

    /// Computes the replies and queues them for the client now. Returns `.mustWaitForEarlierCommands` instead if a command of the ordering
    /// class `kind` has to wait for those in flight.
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

    /// Sends a script to its shard, and sets up `CLIENT TRACKING` for it. The position of its reply is already reserved.
    func run(_ script: PendingScript) {
        if let mode = client.tracking {
            script.procedure.tracker = mode.scriptToken
            replies.ring.track(TrackedCommand(running: script.procedure, client, gateway), of: script.sequence)
        }
        sender.run(script)
    }

    /// Builds the `Procedure` that asks the shard's leader to run this request. The client's ACL user is looked up only now, since its
    /// rules may have changed while the request waited.
    private func makeProcedure(_ request: ProcedureRequest) -> Procedure {
        Procedure(
            requests: [request.arguments], sources: request.source.map { [$0] } ?? [], database: client.database,
            replyVersion: UInt8(client.protocolVersion.rawValue), keys: request.keys, user: client.restrictedUserName)
    }

    /// Compiles the libraries of `FUNCTION LOAD` or `FUNCTION RESTORE` one after the other, and then stores them all with one command.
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

    // MARK: - Ordering of commands within the client's pipeline

    /// Reserves the next position in the order of replies, and calls `start` with its sequence number. Does nothing, and returns
    /// `.mustWaitForEarlierCommands`, if the command can't start yet.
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
        // With several shards, `SCAN` and `DBSIZE` can be delayed at a leader by cross-shard transactions that are not yet decided. They
        // get an ordering class of their own, so that a later `GET` can't overtake them.
        case .scan, .count: gateway.service.shardCount > 1 ? .keyspace : .query
        case .randomKey: .keyspace
        }
    }

    func orderKind(ofWrite keys: @autoclosure () -> CommandKeys, _ commands: @autoclosure () -> [Command]) -> PipelineOrder.Kind {
        guard gateway.service.shardCount > 1, case .several(let all) = keys() else { return .mutation }
        guard gateway.service.placement(of: all) == .severalShards else { return .mutation }
        // A write that reads keys by pattern (`SORT … BY`) can't overlap with other commands, because cross-shard writes are ordered only
        // by the keys that they name explicitly.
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
