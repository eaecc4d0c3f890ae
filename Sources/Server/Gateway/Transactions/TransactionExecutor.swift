import DecreeCommands
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeShardState

/// Runs `WATCH` and `EXEC` for one connection. The queued commands on keys go to the shards as one transaction. If there are scripts among
/// them, the leader runs them all together, as one procedure. Requests that need the connection, such as `SELECT`, run here after the
/// commit.
struct TransactionExecutor {
    let handler: ClientHandler

    private var gateway: Gateway { handler.gateway }

    func watch(_ keys: [[UInt8]], _ dispatcher: ActionDispatcher) -> ActionDispatcher.DispatchResult {
        // Later commands wait for `WATCH`. Otherwise a later read could return a value that is older than the version that `WATCH` records.
        dispatcher.reserveReplySlotAndStart(.barrier, as: .read, .ok) { sequence in
            let client = dispatcher.client
            let number = client.watchGeneration
            gateway.service.execute(.command(.query(.modifiedSlots(keys: keys)))) { [handler] reply in
                guard case .outcome(.integers(let slots)) = reply, slots.count == keys.count else {
                    return handler.commandCompleted(sequence, .fromCommandService(reply), isQuery: true)
                }
                client.addWatchedKeys(
                    zip(keys, slots).map { WatchedKey(key: $0, modifiedSlot: UInt64(clamping: $1 ?? 0)) }, generation: number)
                handler.commandCompleted(sequence, .fromCommandService(.outcome(.done)), isQuery: true)
            }
        }
    }

    /// Starts `EXEC`. A transaction that only reads is ordered with the writes around it like any other read.
    func execute(_ queued: QueuedTransaction, _ dispatcher: ActionDispatcher) -> ActionDispatcher.DispatchResult {
        guard let interpreter = handler.interpreter else { return .closeAfterReplies }
        let client = dispatcher.client
        let steps: [QueuedTransaction.ExecStep] =
            queued.mustRunAsProcedure ? [] : queued.requests.map(interpreter.transactionBuilder.makeExecStep)
        let commands = steps.compactMap { if case .command(let command, _) = $0 { command } else { nil } }
        let concernsAllShards = gateway.service.shardCount > 1 && commands.contains(where: \.concernsAllKeys)
        // The leader runs the transaction like a script (as a procedure) if it contains scripts. It also does so if the transaction reads
        // the whole keyspace of several shards, since only a procedure can list the keys of all shards.
        if queued.mustRunAsProcedure || (concernsAllShards && commands.contains { $0.write == nil && $0.concernsAllKeys }) {
            return runAsProcedure(queued, dispatcher)
        }
        let writes = commands.contains { $0.write != nil }
        let isPlain = !steps.contains(where: \.runsAfterCommit)
        let watched = client.watchedKeyVersions
        var keys: [Key] { queued.keys + watched.map(\.key) }
        let isLogged = writes || (isPlain && handler.commandSender.shouldSendReadThroughLog(of: keys))
        // A transaction that subscribes waits for all earlier commands. Otherwise a RESP2 client could mistake a published message for the
        // reply to one of them.
        let mustWait: Bool =
            concernsAllShards || queued.hasSubscribeCommand || (!isPlain && (!writes || handler.pipelineOrder.hasHeldBackPublish))
        var kind: PipelineOrder.OrderingClass =
            mustWait ? .barrier : isLogged ? dispatcher.orderingClass(ofWrite: .several(keys), commands) : .query
        // Cross-shard transactions can complete out of order. So if this transaction has steps to run after its commit, such as `PUBLISH`
        // or `SELECT`, it must not overlap with other commands.
        if kind == .crossShardWrite, !isPlain { kind = .barrier }
        return dispatcher.reserveReplySlotAndStart(kind, as: kind != .barrier && !writes ? .read : .write, .transaction) { sequence in
            if queued.hasSubscribeCommand { handler.replies.holdBackPushes(until: sequence) }
            client.clearWatchedKeys()
            // Hold back later requests until this transaction's keyless commands, such as `SELECT`, have run after the commit. A later
            // `MULTI` or `SELECT` takes effect immediately, and would overtake them.
            if steps.contains(where: \.isKeylessCommand) { handler.replies.holdBackRequests(until: sequence) }
            let transaction = Transaction(conditions: watched, commands: commands)
            if client.tracking != nil {
                let read = interpreter.transactionBuilder.keysRead(by: queued)
                handler.replies.pendingReplies.attachTrackingState(
                    CommandTrackingState(reading: read, writing: .transaction(transaction), client, gateway), of: sequence)
            }
            guard !commands.isEmpty || !watched.isEmpty else {
                return handleTransactionReply(sequence, .outcome(.transaction([])), of: steps, isQuery: true)
            }
            if isLogged, !writes { handler.pipelineOrder.spendLoggedReadCredit() }
            let command: Command = isLogged ? .mutation(.transaction(transaction)) : .query(.transaction(transaction))
            handler.commandSender.execute(.command(command), sequence) {
                handleTransactionReply(sequence, writes ? $0 : $0.withIndeterminateAsUnavailable, of: steps, isQuery: !writes)
            }
        }
    }

    private func runAsProcedure(_ queued: QueuedTransaction, _ dispatcher: ActionDispatcher) -> ActionDispatcher.DispatchResult {
        let client = dispatcher.client
        let requests: [(words: CopiedArguments, own: QueuedTransaction.ExecStep?)] = queued.requests.map(
            TransactionBuilder.splitBetweenLeaderAndGateway)
        let own = requests.map(\.own)
        let keys = queued.keys + client.watchedKeyVersions.map(\.key)
        let isLocal = gateway.service.shardPlacement(of: queued.keys) == .oneShard
        let procedure = Procedure(
            watched: client.watchedKeyVersions, requests: requests.map(\.words),
            sources: queued.scriptSources, database: client.database, isTransaction: true,
            replyVersion: UInt8(client.protocolVersion.rawValue),
            keys: isLocal ? queued.keys.prefix(1) + client.watchedKeyVersions.map(\.key) : keys, user: client.userNameForACLChecks)
        let mustWait = queued.hasSubscribeCommand || gateway.service.shardCount > 1 && queued.hasKeyspaceWideCommand
        return dispatcher.reserveReplySlotAndStart(
            mustWait ? .barrier : dispatcher.orderingClass(of: procedure), as: queued.mustRunAsProcedure ? .script : .write, .transaction
        ) { sequence in
            if queued.hasSubscribeCommand { handler.replies.holdBackPushes(until: sequence) }
            client.clearWatchedKeys()
            let hasGatewaySteps = own.contains { $0 != nil }
            if hasGatewaySteps { handler.replies.holdBackRequests(until: sequence) }
            dispatcher.run(PendingScript(procedure, sequence, stepsAfterCommit: hasGatewaySteps ? own : nil))
        }
    }

    func handleTransactionReply(_ sequence: Int, _ reply: ServiceReply, of steps: [QueuedTransaction.ExecStep], isQuery: Bool) {
        guard case .outcome(.transaction(let outcomes?)) = reply, let interpreter = handler.interpreter else {
            return handler.commandCompleted(sequence, reply, isQuery: isQuery)
        }
        let wasHolding = handler.replies.holdPushesAndGetWasHolding()
        defer { if !wasHolding { handler.replies.releaseHeldPushes() } }
        var missing: [(index: Int, reply: DeferredReply)] = []
        // The requests without keys run now, after the commit.
        let replies: [QueuedCommandReply] = steps.indices.map { index -> QueuedCommandReply in
            switch steps[index] {
            case .command(_, let form): return .nextShardOutcome(form)
            case .reply(let reply): return .gatewayReply(reply)
            case .publication(let publication): return .gatewayReply(.integer(Int64(gateway.publishAndCountReceivers(publication))))
            case .scriptResult(let reply, let publications):
                for publication in publications { _ = gateway.publishAndCountReceivers(publication) }
                return .gatewayReply(reply)
            case .keylessCommand(let request):
                return .gatewayReply(
                    request.with { arguments in interpreter.runQueuedRequest(arguments: arguments) { missing.append((index, $0)) } })
            }
        }
        func finish(_ replies: [QueuedCommandReply]) {
            handler.commandCompleted(sequence, .transaction(outcomes, replies), isQuery: isQuery)
        }
        guard !missing.isEmpty else { return finish(replies) }
        var all = replies
        var missingCount = missing.count
        for (index, gathered) in missing {
            gathered.completion = { reply in
                all[index] = .gatewayReply(reply)
                missingCount -= 1
                if missingCount == 0 { finish(all) }
            }
        }
    }
}
