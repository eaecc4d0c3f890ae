import DecreeCommands
import DecreePaxos
import DecreeInvariants
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeRows
import DecreeScripting
import DecreeShardState
import DequeModule
import Synchronization

/// Sends one connection's commands to the shards when `PipelineOrder` says that they are due, and passes the answers to the
/// `ClientHandler`.
struct CommandSender {
    let handler: ClientHandler

    private var gateway: Gateway { handler.gateway }
    private var service: any CommandService { handler.gateway.service }
    private var connection: ConnectionID { handler.connection }

    /// Whether a read of these keys should be sent through the Paxos log, like a write. It then stays ordered behind the connection's
    /// earlier writes without waiting for their replies. `query` is nil for a read-only transaction.
    func shouldSendReadThroughLog(_ query: Query? = nil, of keys: @autoclosure () -> [Key]) -> Bool {
        guard handler.pipelineOrder.mayInterleaveReadsWithWrites, case let keys = keys(), let first = keys.first else { return false }
        let hasCredit =
            service.hasLocalTable(for: first)
            || handler.pipelineOrder.hasLoggedReadCredit(commandOrdinal: handler.client?.lastCommand?.statisticsIndex ?? 0)
        guard hasCredit, query?.isExpensive != true else { return false }
        return service.shardPlacement(of: keys) == .oneShard
    }

    /// Sends a read or a write, whose reply will have the position `sequence`. A command that spans shards, or follows one that does, is
    /// held back until all earlier commands are answered.
    func execute(_ request: ServiceRequest, _ sequence: Int, completion: @escaping (ServiceReply) -> Void) {
        if case .command(let command) = request, holdBackIfCrossShard(command, sequence, completion: completion) { return }
        handler.recordCommandShard(sequence, to: service.execute(request, connection: connection, completion: completion))
    }

    private func holdBackIfCrossShard(_ command: Command, _ sequence: Int, completion: @escaping (ServiceReply) -> Void) -> Bool {
        guard handler.pipelineOrder.holdBackIfCrossShard((command, completion), isPlainRead: { service.isSingleShardRead($0) }) else {
            return false
        }
        handler.recordCommandShard(sequence, to: nil)
        return true
    }

    func sendHeldReadsAndScripts() { while let step = handler.pipelineOrder.takeInstructionBeforeWrite() { perform(step) } }

    /// Sends the held-back commands that no longer have to wait for earlier ones. Scripts and cross-shard commands are sent even if the
    /// connection has closed, since a client may disconnect right after sending its writes and still expect them to run.
    func sendHeldCommandsIfReady() {
        guard handler.pipelineOrder.inFlightCommandCount > 0 else { return }
        if let commands = handler.pipelineOrder.takeReadyCrossShardCommands(isPlainRead: { service.isSingleShardRead($0) }) {
            service.execute(inOrder: commands, connection: connection)
        }
        while let step = handler.pipelineOrder.takeNextScriptInstruction() { perform(step) }
        while handler.isOpen,
            let step = handler.pipelineOrder.takeReadyInstruction(oldestPendingReply: handler.replies.pendingReplies.oldestSequence)
        { perform(step) }
    }

    private func perform(_ step: PipelineOrder.SenderInstruction) {
        switch step {
        case .sendReadsThroughLog(let reads): sendReadsThroughLog(reads[...])
        case .sendReadsBypassingLog(let reads):
            for (query, sequence) in reads {
                execute(.command(.query(query)), sequence) { handler.commandCompleted(sequence, $0, isQuery: true) }
            }
            sendHeldCommandsIfReady()
        case .sendScriptThroughLog(let script, let position):
            script.procedure.position = position
            send(.command(.mutation(.procedure(script.procedure))), for: script)
        case .tryScriptAsReadOnly(let script): tryAsReadOnly(script)
        case .deliverScriptReply(let script, let reply): handleReply(reply, for: script)
        case .runAcrossShards(let script):
            script.runsAcrossShards = true
            send(.crossShardProcedure(script.procedure), for: script)
        case .publish(let publication, let sequence):
            handler.commandCompleted(sequence, withGatewayReply: .integer(Int64(gateway.publishAndCountReceivers(publication))))
        }
    }

    private func sendReadsThroughLog(_ all: ArraySlice<PipelineOrder.HeldRead>) {
        var rest = all
        while let first = rest.first?.query.keys.first {
            let group = rest.prefix(PipelineOrder.readsPerLogEntryMax).prefix {
                service.shardPlacement(of: [first] + $0.query.keys.all) == .oneShard
            }
            // `group` is empty if the first read's own keys now lie in several shards, because the shard boundaries have changed. Send that
            // read alone, so that it fails with the appropriate error.
            let reads = Array(group.isEmpty ? rest.prefix(1) : group)
            rest = rest.dropFirst(reads.count)
            let transaction = Transaction(conditions: [], commands: reads.map { .query($0.query) })
            let shard = service.execute(.command(.mutation(.transaction(transaction))), connection: connection) { finish(reads, with: $0) }
            for read in reads { handler.recordCommandShard(read.sequence, to: shard) }
        }
    }

    private func finish(_ reads: [PipelineOrder.HeldRead], with reply: ServiceReply) {
        handler.pipelineOrder.loggedReadsCompleted(count: reads.count)
        for (index, read) in reads.enumerated() {
            var readReply = reply.withIndeterminateAsUnavailable
            if case .outcome(.transaction(let outcomes?)) = reply, index < outcomes.count { readReply = .outcome(outcomes[index]) }
            handler.commandCompleted(read.sequence, readReply, isQuery: true)
        }
    }

    // MARK: Inline reads that wait for a round

    /// Passes the confirmed replies of inline reads to the output. If a round has failed, discards all replies from there on.
    func releaseHeldReplies() {
        let held = handler.replies.heldReplies
        while let run = held.firstRun, run.confirmation?.state != .pending {
            guard run.confirmation?.state != .failed else { return held.discardReplies() }
            held.releaseFirstRun(to: handler.replies.output)
            gateway.latencyRecorder.recordHeldReads(of: run)
        }
    }

    /// Sends the reads whose held replies were discarded to the shards, like any others. Those find the leader, and keep their order with
    /// the reads that follow.
    func repeatDiscardedReads(ignoringAdmissionControl: Bool = false) {
        let replies = handler.replies
        while ignoringAdmissionControl || replies.passesAdmissionControl, let read = replies.heldReplies.readsToRepeat.popFirst() {
            let command = CommandInFlight(
                startedAt: read.startedAt, kind: .read, statisticsIndex: nil, shardIndex: nil, admissionWorkUnits: 1,
                requestCopyForSlowLog: nil)
            let sequence = replies.reserveReplySlot(for: command, read.form, read.version)
            let hasBegun = handler.pipelineOrder.tryBeginCommand(.query, sequence: sequence)
            invariant(hasBegun, "only repeated reads are in flight while others wait to be repeated")
            func complete(_ reply: ServiceReply) { handler.commandCompleted(sequence, .fromCommandService(reply), isQuery: true) }
            // A split may have divided the read's keys. It must then not time out here, since `PipelineOrder` counts the commands that it
            // holds back as unanswered.
            if holdBackIfCrossShard(.query(read.query), sequence, completion: complete) { continue }
            handler.heldReadTimeout.addRepeatedRead(sequence, startedAt: read.startedAt)
            execute(.command(.query(read.query)), sequence) { if handler.heldReadTimeout.removeRepeatedRead(sequence) { complete($0) } }
        }
    }

    /// Makes sure that the oldest held or repeated read fails at the request timeout.
    func watchForOverdueReads() {
        let timeout = handler.heldReadTimeout
        guard !timeout.isTimerSet, let oldest = timeout.oldestRepeatedReadStartedAt ?? handler.replies.heldReplies.firstRun?.startedAt
        else { return }
        timeout.setTimer(forReadFrom: oldest, check: failOverdueReads)
    }

    private func failOverdueReads() {
        let (timeout, held) = (handler.heldReadTimeout, handler.replies.heldReplies)
        releaseHeldReplies()
        if let run = held.firstRun, timeout.isOverdue(since: run.startedAt) { held.discardReplies() }
        repeatDiscardedReads()
        while let sequence = timeout.takeOverdueRead() {
            handler.commandCompleted(sequence, .fromCommandService(.failed(timeout.failure)), isQuery: true)
        }
        handler.scheduleProcessing()
    }

    // MARK: Scripts

    /// Starts a script. If it is known to be read-only and follows only scripts that have run inline, it runs inline where possible. Behind
    /// writes in flight, it is sent immediately. Otherwise it is held back until `PipelineOrder` has seen what follows it.
    func run(_ script: PendingScript) {
        let record = gateway.scripts.runHistory[script.procedure.name]
        script.procedure.notes = gateway.procedureNotesToRequest
        script.hasNeverRunBefore =
            record.runsUntilPresumedReadOnly == nil && !script.procedure.isTransaction
            && !script.procedure.scriptHashesAndFunctionNames.isEmpty
        script.runsAcrossShards =
            handler.pipelineOrder.orderingOfCommandsInFlight == .barrier && service.shardPlacement(of: script.procedure.keys) != .oneShard
        if !script.runsAcrossShards, record.isPresumedReadOnly || script.hasNeverRunBefore { script.state = .probablyReadOnly }
        handler.pipelineOrder.recordScriptStarted(script)

        if handler.pipelineOrder.orderingOfCommandsInFlight == .mutation {
            perform(.sendScriptThroughLog(script, at: .amongCommands))
        } else if record.isPresumedReadOnly, !script.runsAcrossShards, handler.pipelineOrder.mayRunScriptInline,
            let (answer, shard) = service.answerInline(script.procedure)
        {
            handler.recordCommandShard(script.replySequence, to: shard)
            handle(answer, for: script)
        } else {
            handler.pipelineOrder.holdBack(script)
        }
    }

    /// Replies with the answer of a script that has run inline, once its round has confirmed it and the scripts before it are answered.
    private func handle(_ answer: InlineAnswer, for script: PendingScript) {
        let reply = ServiceReply.outcome(answer.outcome)
        if answer.confirmation == nil, handler.pipelineOrder.inFlightCommandCount == 1 { return handleReply(reply, for: script) }
        handler.pipelineOrder.recordRunInline(script)
        guard let confirmation = answer.confirmation else { return readOnlyAttemptEnded(script, with: reply) }
        confirmation.whenSettled { [unowned confirmation] in
            readOnlyAttemptEnded(script, with: confirmation.state == .confirmed ? reply : nil)
        }
    }

    private func readOnlyAttemptEnded(_ script: PendingScript, with reply: ServiceReply?) {
        handler.pipelineOrder.readOnlyAttemptEnded(script, with: reply)
        if handler.isOpen { handler.scheduleProcessing() } else { sendHeldCommandsIfReady() }
    }

    /// Resends a read that was too costly for the normal path, as a procedure that the leader runs like a script. The connection's later
    /// writes wait for its answer.
    func resendRead(asProcedure script: PendingScript) {
        handler.pipelineOrder.recordScriptStarted(script)
        perform(.sendScriptThroughLog(script, at: nil))
    }

    private func tryAsReadOnly(_ script: PendingScript) {
        var procedure = script.procedure
        procedure.position = .amongProcedures
        if !script.hasNeverRunBefore { procedure.dropScriptTexts() }
        let shard = service.execute(.command(.query(.script(ScriptRead(procedure)))), connection: connection) { reply in
            switch reply {
            // Do not retry through the log if the shard is unavailable: that attempt would only wait for the same timeout again.
            case .outcome(.value), .failed(.unavailable): readOnlyAttemptEnded(script, with: reply)
            default: readOnlyAttemptEnded(script, with: nil)
            }
        }
        handler.recordCommandShard(script.replySequence, to: shard)
    }

    private func send(_ request: ServiceRequest, for script: PendingScript) {
        gateway.shared.inFlightScriptCount.add(1, ordering: .relaxed)
        let shard = service.execute(request, connection: connection) { reply in
            gateway.shared.inFlightScriptCount.subtract(1, ordering: .relaxed)
            handleReply(reply, for: script)
        }
        handler.recordCommandShard(script.replySequence, to: shard)
    }

    private func handleReply(_ reply: ServiceReply, for script: PendingScript) {
        let hasStrayed = reply == .procedureNeedsOtherShard
        if service.shardCount > 1, case .outcome = reply {
            for name in script.procedure.scriptHashesAndFunctionNames {
                gateway.scripts.runHistory.update(name) { $0.usesOnlyOneShard = $0.usesOnlyOneShard != false && !hasStrayed }
            }
        }
        guard hasStrayed else { return finish(script, with: reply) }
        if handler.pipelineOrder.tryHoldForCrossShardRetry(script: script) { return handler.scheduleProcessing() }
        let text = "the script has needed another shard for the first time, with later commands behind it: nothing happened, send it again"
        finish(script, with: .failed(.unavailable(text)))
    }

    private func finish(_ script: PendingScript, with reply: ServiceReply) {
        handler.pipelineOrder.recordScriptFinished(script)
        guard case .outcome(.value(let bytes?)) = reply, let answer = try? ProcedureReply(bytes: bytes) else {
            if case .failed = reply, let client = handler.client { gateway.flushClientCacheAfterFailedScript(client) }
            return handler.commandCompleted(script.replySequence, reply, isQuery: false)
        }
        // Remember whether this run was read-only, to choose how the script is sent next time. For a run across shards, the transaction's
        // coordinator records that instead.
        if !script.runsAcrossShards {
            gateway.scripts.runHistory.update(script.procedure.name) { $0.recordRun(isRead: answer.couldBeRead) }
        }
        gateway.sendScriptCommandsToMonitors(from: answer)
        if let reads = answer.reads {
            handler.replies.pendingReplies.unansweredSlot(script.replySequence)?.trackingState?.keysReadByScript = reads.keys
        }
        let wasHolding = handler.replies.holdPushesAndGetWasHolding()
        defer { if !wasHolding { handler.replies.releaseHeldPushes() } }
        handler.pipelineOrder.readReplySizeEstimate.recordReplySize(answer.reply.count)
        let steps = script.execSteps(of: answer)
        if steps == nil || answer.publishingRequestIndexes.isEmpty {
            for publication in answer.publications { _ = gateway.publishAndCountReceivers(publication) }
        }
        guard let steps else { return handler.commandCompleted(script.replySequence, .fromGateway(.encoded(answer.reply)), isQuery: false) }
        TransactionExecutor(handler: handler).handleTransactionReply(
            script.replySequence, .outcome(.transaction([])), of: steps, isQuery: false)
    }
}
