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
        case mustWaitForEarlierCommands
        /// The connection takes no further request, and closes after its replies.
        case closeAfterReplies
        /// The connection's further input is forwarded to another node.
        case relayingToOtherNode
        /// The connection takes no further request until this command has ended.
        case blocked(BlockedCommand)
    }

    let handler: ClientHandler
    let client: ClientState

    private var gateway: Gateway { handler.gateway }
    private var commandSender: CommandSender { handler.commandSender }
    private var replies: ReplyWriter { handler.replies }

    func dispatch(_ action: Action) -> DispatchResult {
        switch action {
        case .reply(let reply): replies.append(reply, client.protocolVersion)
        case .replyAndClose(let reply):
            replies.append(reply, client.protocolVersion)
            return .closeAfterReplies
        case .deferredReply(let gathered, let isLast):
            deferReplyUntilGathered(gathered)
            if isLast { return .closeAfterReplies }
        case .closeWithoutReply: return .closeAfterReplies
        case .query(let request, let form, let words): return startQuery(request, form, procedureFallback: words)
        case .mutation(let mutation, let form): return startMutation(mutation, form)
        case .blockingCommand(let request): return dispatchBlockingRequest(request)
        case .replyAfterEarlierWrites(let reply): return replyNowIfOrderAllows(orderedAs: .query) { [reply] }
        case .publish(let publication)
        where handler.pipelineOrder.orderingOfCommandsInFlight == .mutation && handler.pipelineOrder.mayInterleaveReadsWithWrites:
            return reserveReplySlotAndStart(.mutation, as: .other) { _ in handler.pipelineOrder.holdBack(publication) }
        case .publish(let publication):
            let wasHolding = replies.holdPushesAndGetWasHolding()
            defer { if !wasHolding { replies.releaseHeldPushes() } }
            return replyNowIfOrderAllows(orderedAs: .query) { [.integer(Int64(gateway.publishAndCountReceivers(publication)))] }
        // Subscribe only after all earlier commands are answered. Otherwise a RESP2 client could mistake a published message for the reply
        // to one of them.
        case .changeSubscriptions(let change, let kind):
            return replyNowIfOrderAllows(orderedAs: .barrier) { gateway.changeSubscriptions(change, kind, of: client) }
        case .watch(let keys): return TransactionExecutor(handler: handler).watch(keys, self)
        case .executeTransaction(let transaction): return TransactionExecutor(handler: handler).execute(transaction, self)
        case .procedure(let request):
            let procedure = makeProcedure(request)
            return reserveReplySlotAndStart(orderingClass(of: procedure), as: .script) { run(PendingScript(procedure, $0)) }
        case .loadLibraries(let sources, let policy, let answersName):
            // Later commands wait for this one, since a write could otherwise overtake it while the libraries are being compiled.
            return reserveReplySlotAndStart(.barrier, as: .write) {
                loadLibraries(sources[...], alreadyCompiled: [], policy, repliesWithName: answersName, $0)
            }
        case .administration(let request):
            // An administration request is ordered like a read: it waits for the client's earlier writes, and later writes wait for it.
            return reserveReplySlotAndStart(.query, as: .other) { [handler] sequence in
                gateway.service.administer(request) { handler.commandCompleted(sequence, withGatewayReply: Reply($0)) }
            }
        case .relayConnection(let address):
            guard let sequence = tryReserveReplySlot(.barrier, as: .other, .value) else { return .mustWaitForEarlierCommands }
            NodeRelay.open(to: address, for: handler, sequence)
            return .relayingToOtherNode
        // Later commands wait for `KEYS`, because it scans in several round trips, and a later read could otherwise overtake it.
        case .listMatchingKeys(let pattern, let database):
            return reserveReplySlotAndStart(.barrier, as: .read) { startKeysCommand(matching: pattern, in: database, $0) }
        }
        return .started
    }

    // MARK: - Reads and writes

    private func startQuery(_ request: ServiceRequest, _ form: ReplyForm, procedureFallback words: CopiedArguments?) -> DispatchResult {
        if case .command(.query(let query)) = request, words == nil, client.tracking == nil,
            commandSender.shouldSendReadThroughLog(query, of: query.keys.all),
            tryReserveReplySlot(.mutation, as: .read, form) != nil
        {
            handler.pipelineOrder.holdBack(query)
            return .started
        }
        // A read that follows a write is normally sent through the log, to keep its order without waiting. Costly reads such as `LCS` can't
        // be. Send them as a procedure instead, which the leader runs like a script. That keeps the order too.
        if let words, case .command = request, client.tracking == nil, handler.pipelineOrder.hasWriteCommandInFlight {
            let procedure = makeProcedure(ProcedureRequest(arguments: words, keys: request.keys))
            if orderingClass(of: procedure) == .mutation {
                return reserveReplySlotAndStart(.mutation, as: .read) { run(PendingScript(procedure, $0)) }
            }
        }
        return reserveReplySlotAndStart(orderingClass(ofRead: request), as: .read, form) { sequence in
            if client.tracking != nil {
                replies.pendingReplies.attachTrackingState(CommandTrackingState(reading: request.keys, client, gateway), of: sequence)
            }
            let fallback = words.map { PendingScript(makeProcedure(ProcedureRequest(arguments: $0, keys: request.keys)), sequence) }
            commandSender.execute(request, sequence) { [handler] reply in
                if let fallback, reply == .outcome(.failed(.needsProcedure)) {
                    return handler.commandSender.resendRead(asProcedure: fallback)
                }
                handler.commandCompleted(sequence, reply, isQuery: true)
            }
        }
    }

    private func startMutation(_ mutation: Mutation, _ form: ReplyForm) -> DispatchResult {
        // Later commands wait for a mutation that affects every shard, because it takes several steps and they could otherwise overtake it.
        reserveReplySlotAndStart(
            mutation.isClusterWide ? .barrier : orderingClass(ofWrite: mutation.keys, [.mutation(mutation)]), as: .write, form
        ) { sequence in
            if client.tracking != nil {
                replies.pendingReplies.attachTrackingState(CommandTrackingState(writing: mutation, client, gateway), of: sequence)
            }
            let ownKey = client.tracking?.ignoresOwnWrites == true ? gateway.recordNoLoopWrite(mutation, client) : nil
            commandSender.execute(.command(.mutation(mutation)), sequence) { [handler] reply in
                if let ownKey, let client = handler.client { handler.gateway.noLoopWriteEnded(ownKey, reply, client) }
                handler.commandCompleted(sequence, reply, isQuery: false)
            }
        }
    }

    private func dispatchBlockingRequest(_ request: BlockingRequest) -> DispatchResult {
        // A blocked command does not count against the admission control limit, since it puts no load on its shard while it waits.
        guard let sequence = tryReserveReplySlot(.barrier, as: .other, request.replyFormAfterWaiting, countsAsLoad: false) else {
            return .mustWaitForEarlierCommands
        }
        let command = BlockedCommand(request, gateway: gateway) { [handler] result in
            handler.waitingRequests.clearBlockedCommand()
            switch result {
            case .success(let reply): handler.commandCompleted(sequence, reply, isQuery: false)
            // At shutdown, close without a reply, as Redis does. Job-queue workers reconnect after a close, but many exit on an error.
            case .failure(let error) where error.text == BlockedCommand.nodeStoppingError.text:
                handler.commandCompleted(sequence, withGatewayReply: .encoded([]))
            case .failure(let error): handler.commandCompleted(sequence, withGatewayReply: .error(error.text))
            }
        }
        return .blocked(command)
    }

    private func startKeysCommand(matching pattern: [UInt8], in database: Database, _ sequence: Int) {
        let isWanted = { [handler] in handler.isOpen }
        let collection = KeysCommandScan(
            gateway: gateway, pattern: pattern, in: database, allowsStaleLocalReads: client.readsFromLocalReplica,
            isReplyStillWanted: isWanted
        ) { [handler] in handler.commandCompleted(sequence, PendingReplyRing.Answer.fromGateway($0), isQuery: true) }
        collection.begin()
    }

    // MARK: - Replies that the gateway makes without asking a shard

    /// Computes the replies and queues them for the client now. Returns `.mustWaitForEarlierCommands` instead if a command of the ordering
    /// class `kind` has to wait for those in flight.
    private func replyNowIfOrderAllows(orderedAs kind: PipelineOrder.OrderingClass, with makeReplies: () -> [Reply]) -> DispatchResult {
        guard handler.pipelineOrder.canStartWithoutWaiting(kind) else { return .mustWaitForEarlierCommands }
        for reply in makeReplies() { replies.append(reply, client.protocolVersion) }
        return .started
    }

    private func deferReplyUntilGathered(_ gathered: DeferredReply) {
        let sequence = replies.reserveReplySlot(client.protocolVersion)
        replies.holdBackRequests(until: sequence)
        // This bypasses the memory limit on replies, since `INFO` has to work when memory is short.
        gathered.completion = { [handler] in handler.storeReply(sequence, .fromGateway($0)) }
    }

    // MARK: - Scripts

    /// Sends a script to its shard, and sets up `CLIENT TRACKING` for it. The position of its reply is already reserved.
    func run(_ script: PendingScript) {
        if let mode = client.tracking {
            script.procedure.tracker = mode.noLoopScriptToken
            replies.pendingReplies.attachTrackingState(
                CommandTrackingState(running: script.procedure, client, gateway), of: script.replySequence)
        }
        commandSender.run(script)
    }

    /// Builds the `Procedure` that asks the shard's leader to run this request. The client's ACL user is looked up only now, since its
    /// rules may have changed while the request waited.
    private func makeProcedure(_ request: ProcedureRequest) -> Procedure {
        Procedure(
            requests: [request.arguments], sources: request.scriptSource.map { [$0] } ?? [], database: client.database,
            replyVersion: UInt8(client.protocolVersion.rawValue), keys: request.keys, user: client.userNameForACLChecks)
    }

    /// Compiles the libraries of `FUNCTION LOAD` or `FUNCTION RESTORE` one after the other, and then stores them all with one command.
    private func loadLibraries(
        _ sources: ArraySlice<Bytes>, alreadyCompiled loaded: [FunctionLibrary], _ policy: LibraryChange.Policy,
        repliesWithName answersName: Bool, _ sequence: Int
    ) {
        guard let engine = gateway.scripts.engine else {
            return handler.commandCompleted(sequence, withGatewayReply: .error("ERR this node runs no scripts"))
        }
        guard let source = sources.first else {
            gateway.service.execute(
                .command(.mutation(.changeLibraries(.load(loaded, policy)))), connection: client.connectionID
            ) { [handler] reply in
                if reply == .outcome(.failed(.libraryExists)) || reply == .outcome(.failed(.functionExists)) {
                    handler.gateway.service.execute(.command(.query(.libraries))) {
                        guard case .outcome(.values(let stored)) = $0,
                            let error = FunctionCommands.nameConflictError(of: loaded, with: Array(stored), policy, isRestore: !answersName)
                        else { return handler.commandCompleted(sequence, reply, isQuery: false) }
                        handler.commandCompleted(sequence, withGatewayReply: .error(error))
                    }
                    return
                }
                guard reply == .outcome(.done) else { return handler.commandCompleted(sequence, reply, isQuery: false) }
                handler.commandCompleted(sequence, withGatewayReply: answersName ? .string(loaded.first?.name) : .ok)
            }
            return
        }
        engine.library(source, on: gateway.eventLoop).assumeIsolated().whenSuccess { [self] in
            switch $0 {
            case .error(let error): handler.commandCompleted(sequence, withGatewayReply: .encoded(error))
            case .library(let library):
                loadLibraries(sources.dropFirst(), alreadyCompiled: loaded + [library], policy, repliesWithName: answersName, sequence)
            }
        }
    }

    // MARK: - Ordering of commands within the client's pipeline

    /// Reserves the next position in the order of replies, and calls `start` with its sequence number. Does nothing, and returns
    /// `.mustWaitForEarlierCommands`, if the command can't start yet.
    func reserveReplySlotAndStart(
        _ kind: PipelineOrder.OrderingClass, as counted: CommandLatencyClass, _ form: ReplyForm = .value, start: (Int) -> Void
    ) -> DispatchResult {
        guard let sequence = tryReserveReplySlot(kind, as: counted, form) else { return .mustWaitForEarlierCommands }
        if kind == .mutation { commandSender.sendHeldReadsAndScripts() }
        start(sequence)
        return .started
    }

    private func tryReserveReplySlot(
        _ order: PipelineOrder.OrderingClass, as kind: CommandLatencyClass, _ form: ReplyForm, countsAsLoad isWork: Bool = true
    )
        -> Int?
    {
        guard handler.pipelineOrder.tryBeginCommand(order, sequence: replies.pendingReplies.nextSequence) else { return nil }
        let work: Int =
            isWork
            ? handler.requestReader.currentRequest.admissionWorkUnits + (kind == .script ? AdmissionControl.extraWorkUnitsPerScript : 0) : 0
        let statisticsIndex = client.lastCommand?.statisticsIndex ?? 0
        let command = CommandInFlight(
            startedAt: handler.requestReader.currentRequest.startedAt, kind: kind, statisticsIndex: statisticsIndex,
            shardIndex: nil,
            admissionWorkUnits: work,
            requestCopyForSlowLog: handler.requestReader.currentRequest.takeArgumentsForSlowLog())
        if kind == .read { handler.pipelineOrder.markReadCommandSeen(commandOrdinal: statisticsIndex) }
        return replies.reserveReplySlot(for: command, form, client.protocolVersion)
    }

    private func orderingClass(ofRead request: ServiceRequest) -> PipelineOrder.OrderingClass {
        switch request {
        case .command, .localReplicaQuery, .crossShardProcedure, .keyspaceStatistics: .query
        // With several shards, `SCAN` and `DBSIZE` can be delayed at a leader by cross-shard transactions that are not yet decided. They
        // get an ordering class of their own, so that a later `GET` can't overtake them.
        case .scan, .totalKeyCount: gateway.service.shardCount > 1 ? .keyspaceWideRead : .query
        case .randomKey: .keyspaceWideRead
        }
    }

    func orderingClass(ofWrite keys: @autoclosure () -> CommandKeys, _ commands: @autoclosure () -> [Command])
        -> PipelineOrder.OrderingClass
    {
        guard gateway.service.shardCount > 1, case .several(let all) = keys() else { return .mutation }
        guard gateway.service.shardPlacement(of: all) == .severalShards else { return .mutation }
        // A write that reads keys by pattern (`SORT … BY`) can't overlap with other commands, because cross-shard writes are ordered only
        // by the keys that they name explicitly.
        return commands().contains { $0.operation?.hasKeyPatterns == true } ? .barrier : .crossShardWrite
    }

    func orderingClass(of procedure: Procedure) -> PipelineOrder.OrderingClass {
        if gateway.service.shardCount > 1 {
            guard !procedure.keys.isEmpty, gateway.service.shardPlacement(of: procedure.keys) != .severalShards,
                procedure.scriptHashesAndFunctionNames.allSatisfy({ gateway.scripts.runHistory[$0].usesOnlyOneShard == true })
            else { return .barrier }
        }
        let joinsWrites: Bool =
            handler.pipelineOrder.orderingOfCommandsInFlight == .mutation && handler.pipelineOrder.mayInterleaveReadsWithWrites
            && !handler.pipelineOrder.hasHeldBackPublish
        return joinsWrites ? .mutation : .procedure
    }
}

extension ServiceRequest {
    var keys: [Key] {
        if case .command(let command) = self {
            command.keys.all
        } else if case .localReplicaQuery(let query) = self {
            query.keys.all
        } else {
            []
        }
    }
}
