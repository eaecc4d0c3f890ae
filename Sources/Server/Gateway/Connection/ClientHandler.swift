import DecreeCommands
import DecreeLoops
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
package import NIOCore

/// One client's connection: handles the events of its channel, and applies backpressure to its requests and replies.
///
///     bytes → RequestReader → ActionDispatcher → CommandSender → CommandService
///                   └→ InlineReadPath → HeldReplies ─┐               │ completions, in any order
///     socket ← ClientOutputBuffer ← ReplyWriter (in order)  ←────────┘
///
/// Requests are started in the order in which they arrive. Consecutive writes are sent to the shards without waiting for each other, and so
/// are consecutive reads. A read sees the pipeline's earlier writes and never its later ones. To achieve that, `PipelineOrder` either sends
/// the read through the log between those writes, or runs it as a barrier: after the earlier writes are answered, and before the later ones
/// are sent.
package final class ClientHandler: ChannelDuplexHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    let gateway: Gateway
    let requestReader: RequestReader
    let replies: ReplyWriter
    let heldReadTimeout: HeldReadTimeout
    private(set) lazy var inlineReadPath = InlineReadPath(gateway, replies: replies) { [unowned self] in
        updateMemoryAccount()
        return hasMemoryForReply(byteCount: $0)
    }
    /// Turns this client's requests into actions. Nil until the gateway has admitted the connection.
    private(set) var interpreter: CommandInterpreter?

    private(set) var connection: ConnectionID = .nodeInternal
    private(set) var flowControl: ClientFlowControl
    var pipelineOrder = PipelineOrder()
    var waitingRequests = WaitingRequests()
    /// Whether the client has sent `DECREE RELAY`, after which all its input is forwarded to another node.
    private(set) var isRelaying: Bool = false
    private var relay: NodeRelay?

    /// The context of the channel. Nil once the connection has released its resources, which is what `isOpen` tests.
    private var context: ChannelHandlerContext?
    private var processingState = ConnectionProcessingState()
    private var memoryAccount: ConnectionMemoryAccount
    /// Whether a read from the socket was skipped because of backpressure. That read is issued once reading is allowed again.
    private var isSocketReadDeferred: Bool = false
    private let stalledClientTimer = StalledClientTimer()
    /// Set once the socket has accepted the connection's last reply.
    private var lingeringClose: LingeringClose?
    /// When input was last received and discarded because the connection had stopped accepting requests.
    private var lastIgnoredInputAt = NIODeadline.distantPast
    /// When replies or pushes were last handed to the channel.
    private var lastOutputAt = NIODeadline.distantPast
    private let isOnlyChannelHandler: Bool
    let listenerKind: ListenerKind

    /// `isOnlyChannelHandler` says that the channel has no other handler, such as one for TLS, so replies can be written directly to the
    /// socket.
    package init(gateway: Gateway, listenerKind: ListenerKind = .client, isOnlyChannelHandler: Bool = false) {
        self.listenerKind = listenerKind
        self.gateway = gateway
        self.isOnlyChannelHandler = isOnlyChannelHandler
        requestReader = RequestReader(gateway)
        replies = ReplyWriter(gateway)
        heldReadTimeout = HeldReadTimeout(gateway)
        flowControl = ClientFlowControl(
            unansweredCommandsMax: gateway.limits.inFlightCommandsPerClientMax,
            pausedInputBytesMax: gateway.limits.pausedClientInputBytesMax)
        memoryAccount = ConnectionMemoryAccount(replySizeEstimate: gateway.replySizeEstimate)
    }

    var isOpen: Bool { context != nil }
    var client: ClientState? { interpreter?.client }
    var commandSender: CommandSender { CommandSender(handler: self) }
    private var areRequestsHeldBack: Bool { replies.requestsHeldUntilReplySequence != nil || requestReader.isParsingOnWorker || isRelaying }

    /// When the connection last had traffic, for the idle `timeout` setting. Nil if the timeout does not apply. It does not apply to
    /// subscribers, nor to clients that wait for the node, as in `BLPOP`. Nor does it apply after a `DECREE` command, since the backup tool
    /// is silent while it verifies what it has read.
    var idleSince: NIODeadline? {
        guard let client, !client.isSubscriber, !isRelaying, !flowControl.hasStoppedTakingRequests else { return nil }
        guard replies.owedReplyCount == 0, replies.output.isEmpty, flowControl.pauseReason == .awaitingInput else { return nil }
        guard waitingRequests.actionWaitingToStart == nil, waitingRequests.blockedCommand == nil else { return nil }
        guard client.lastCommand?.name.hasPrefix("decree|") != true else { return nil }
        return max(client.connectedAt, requestReader.currentRequest.startedAt, lastOutputAt)
    }

    // MARK: - Events of the NIO channel

    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if isOnlyChannelHandler { replies.output.directSocketWriter = DirectSocketWriter(context.channel) }
    }

    package func channelActive(context: ChannelHandlerContext) {
        gateway.loop.runPostedWork()
        if let client = gateway.admitClient(self, context.channel) {
            interpreter = CommandInterpreter(gateway: gateway, client: client)
            replies.client = client
            connection = client.connectionID
            guard client.isOnReservedConnection else { return }
            context.eventLoop.assumeIsolated().scheduleTask(in: gateway.limits.reservedConnectionTimeout) { [weak self] in
                self?.closeIfReservedConnectionIsUnclaimed()
            }
        } else {
            closeAfterReplies(withError: Gateway.tooManyClientsError)
            processRequestsAndReplies()
        }
    }

    func closeIfReservedConnectionIsUnclaimed() {
        guard client?.hasClaimedReservedConnection == false, !flowControl.hasStoppedTakingRequests else { return }
        gateway.counters.connectionsOverClientLimit += 1
        closeAfterReplies(withError: Gateway.tooManyClientsError)
        processRequestsAndReplies()
        // Close without waiting for the error to be sent. Otherwise a client that never finishes its TLS handshake would keep the
        // connection open.
        closeNow()
    }

    package func channelInactive(context: ChannelHandlerContext) {
        releaseResources()
        if let client { gateway.remove(client) }
    }

    package func errorCaught(context: ChannelHandlerContext, error: any Error) {
        // The socket has failed, so no reply can reach the client.
        context.close(promise: nil)
    }

    package func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        if case ChannelEvent.inputClosed? = event as? ChannelEvent {
            // Treat a half-close as a disconnect if the client is blocked, as in `BLPOP`: the client may be gone, and an element popped for
            // it would be lost. Also close now during a `LingeringClose`, which only waits for the client to stop sending.
            guard waitingRequests.blockedCommand == nil, lingeringClose == nil else {
                flush()
                return context.close(promise: nil)
            }
            flowControl.inputClosed()
            processRequestsAndReplies()
        }
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        gateway.loop.runPostedWork()
        var bytes = unwrapInboundIn(data)
        gateway.counters.inputBytes += UInt64(bytes.readableBytes)
        guard !flowControl.hasStoppedTakingRequests else { return recordIgnoredInput() }
        if let relay { return relay.send(bytes) }
        processingState.isReadingFromSocket = true
        stalledClientTimer.hasClientSentInput = true
        flowControl.recordSocketRead()
        requestReader.append(&bytes)
        dispatchBufferedRequests()
        updateMemoryAccount()
        enforceIncompleteRequestLimit()
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        // A read of no bytes may be the end of the input, during which NIO does not allow a handler to close the channel. Processing could
        // close the channel, so schedule it for later.
        guard exchange(&processingState.isReadingFromSocket, with: false) else { return scheduleProcessing() }
        if flowControl.throttleIfAllRepliesWereBusy() { gateway.scheduler.throttle(self) }
        // If other connections are active too, postpone sending the replies until the event loop has read from them all. That batches the
        // sends, each of which wakes a client and costs more than answering a `GET`.
        let isAlone = gateway.scheduler.recordReadAndCheckIfConsecutive(by: self)
        if replies.output.isEmpty || isAlone { processRequestsAndReplies() } else { scheduleProcessing() }
    }

    package func read(context: ChannelHandlerContext) {
        if mayReadFromSocket { context.read() } else { isSocketReadDeferred = true }
    }

    package func channelWritabilityChanged(context: ChannelHandlerContext) {
        replies.output.isChannelWritable = context.channel.isWritable
        if replies.output.isChannelWritable {
            if !flowControl.isClosing { stalledClientTimer.cancel() }
            scheduleProcessing()
        } else {
            startStalledClientTimer(context)
        }
    }

    // MARK: - Processing the connection

    /// Starts as many buffered requests as the limits allow, and sends the replies that are ready.
    func processRequestsAndReplies() {
        processingState.markDequeued()
        guard isOpen else { return }
        if !replies.heldReplies.isEmpty { commandSender.releaseHeldReplies() }
        if !replies.heldReplies.readsToRepeat.isEmpty { commandSender.repeatDiscardedReads() }
        dispatchBufferedRequests()
        if !replies.heldReplies.isEmpty { replies.heldReplies.whenFirstRunSettles { [self] in scheduleProcessing() } }
        if isOpen { commandSender.watchForOverdueReads() }
        commandSender.sendHeldCommandsIfReady()
        if waitingRequests.actionWaitingToStart == nil { pipelineOrder.resetReadCreditsIfIdle() }
        flush()
        updateMemoryAccount()
        // The flush may have closed the connection.
        guard let context else { return }
        if memoryAccount.hasExceededReplyLimit { return disconnectForUnreadReplies(context) }
        if flowControl.pauseReason == .tooManyUnsentReplyBytes { isReplyBacklogTooLarge ? waitForMemory(context) : scheduleProcessing() }
        if flowControl.pauseReason == .yieldingToOtherClients { gateway.scheduler.yieldToOthers(self) }
        closeIfDone(context)
        relay?.forwardHalfCloseAndResumeReading()
        if isSocketReadDeferred, mayReadFromSocket {
            isSocketReadDeferred = false
            context.read()
        }
    }

    func scheduleProcessing() {
        guard isOpen, processingState.tryMarkQueued() else { return }
        gateway.scheduler.schedule(self)
    }

    /// Takes no further request, answers the outstanding ones, and then closes the connection.
    func closeGracefully() {
        flowControl.stopTakingRequests()
        waitingRequests.actionWaitingToStart = nil
        requestReader.discardInput()
        updateMemoryAccount()
        scheduleProcessing()
    }

    /// Closes the connection gracefully for the node's shutdown, and aborts a blocked command such as `BLPOP`.
    func closeForShutdown() {
        closeGracefully()
        waitingRequests.blockedCommand?.abortWait(BlockedCommand.nodeStoppingError)
    }

    func endThrottling() {
        flowControl.endThrottling()
        processRequestsAndReplies()
    }

    func closeNow() { context?.close(promise: nil) }

    private var mayReadFromSocket: Bool {
        if let relay, !flowControl.hasStoppedTakingRequests { return relay.canForwardClientInput }
        return flowControl.mayReadFromSocket(bufferedBytes: requestReader.bufferedBytes) {
            nodeMemoryTotals.requestMemoryLimit.mayClientBufferMore(
                bufferedBytes: requestReader.bufferedBytes, clientCount: gateway.connectedClientCount)
        }
    }

    // MARK: - Starting the client's requests

    private func dispatchBufferedRequests() {
        // Return early if there is no request to start. That is the usual case, since the connection is mostly processed only to send a
        // reply.
        if requestReader.bufferedBytes == 0, waitingRequests.actionWaitingToStart == nil, flowControl.pauseReason == .awaitingInput {
            return
        }
        guard !processingState.isDispatchingRequests, isOpen, let interpreter else { return }
        processingState.isDispatchingRequests = true
        defer { processingState.isDispatchingRequests = false }
        requestReader.currentRequest.startedAt = gateway.eventLoop.now
        flowControl.beginRequestBatch()
        let dispatcher = ActionDispatcher(handler: self, client: interpreter.client)
        let reads = inlineReadPath
        reads.discardPermitCheck()
        var isWaiting = waitingRequests.actionWaitingToStart != nil
        requests: repeat {
            let limit: ClientFlowControl.PauseReason? = flowControl.reasonToPause(
                awaitsEarlierCommands: isWaiting && pipelineOrder.inFlightCommandCount > 0, pendingReplies: replies.owedReplyCount)
            flowControl.setPauseReason(limit ?? overloadPauseReason ?? replyMemoryPauseReason ?? .awaitingInput)
            guard flowControl.pauseReason == .awaitingInput else { break }
            let waited: RequestReader.NextRequest? =
                isWaiting ? waitingRequests.actionWaitingToStart.take().map(RequestReader.NextRequest.action) : nil
            switch waited ?? requestReader.parseNextRequest(interpreter, for: self) {
            case .incompleteOrBeingParsed: break requests
            case .emptyRequest: isWaiting = false
            case .answeredInline:
                flowControl.recordRequestStarted()
                updateReplySizeEstimates(reads.lastReplyByteCount, isQuery: true)
            case .action(let action):
                reads.discardPermitCheck()
                // After a half-close, run a blocking command such as `BLPOP` without blocking: the client may be gone, and an element
                // popped for it later would be lost.
                start(flowControl.isInputClosed ? action.nonBlockingVariant : action, dispatcher)
                isWaiting = waitingRequests.actionWaitingToStart != nil
            }
        } while !isWaiting
        if isWaiting || areRequestsHeldBack { flowControl.pauseForEarlierCommands() }
        if requestReader.bufferedBytes == 0 || flowControl.hasStoppedTakingRequests { requestReader.discardInput() }
    }

    private func start(_ action: Action, _ dispatcher: ActionDispatcher) {
        guard !gateway.shouldPause(action) else {
            waitingRequests.actionWaitingToStart = action
            return gateway.scheduler.pause(self)
        }
        if !replies.heldReplies.isEmpty {
            // A write waits for the reads before it in any case. Any other request would wait for a second round if it waited here.
            if action.alwaysWaitsForEarlierReads { return waitingRequests.actionWaitingToStart = action }
            replies.heldReplies.discardReplies()
            commandSender.repeatDiscardedReads()
        }
        guard replies.heldReplies.readsToRepeat.isEmpty else { return waitingRequests.actionWaitingToStart = action }
        flowControl.recordRequestStarted()
        replies.decideReplySuppression(of: dispatcher.client)
        switch dispatcher.dispatch(action) {
        case .started: break
        case .mustWaitForEarlierCommands: waitingRequests.actionWaitingToStart = action
        case .closeAfterReplies: flowControl.stopTakingRequests()
        case .relayingToOtherNode: isRelaying = true
        case .blocked(let command):
            waitingRequests.setBlockedCommand(command)
            command.begin(for: dispatcher.client)
        }
        replies.requestDispatchEnded(wasDeferred: waitingRequests.actionWaitingToStart != nil)
    }

    func handleRelayOpened(_ opened: NodeRelay) {
        guard isOpen else { return opened.close() }
        relay = opened
        opened.send(requestReader.takeBufferedInput())
    }

    /// The reason to delay the next request because of unanswered commands or an overloaded event loop. Nil if there is no such reason. A
    /// blocked command such as `BLPOP` always delays the next request, which could be an `AUTH` that changes the client's user.
    private var overloadPauseReason: ClientFlowControl.PauseReason? {
        if areRequestsHeldBack || pipelineOrder.isAtProcedureLimit || waitingRequests.blockedCommand != nil
            || !replies.passesAdmissionControl
        {
            return .tooManyUnansweredCommands
        }
        return gateway.loop.all.isAnyBehind ? .yieldingToOtherClients : nil
    }

    private var replyMemoryPauseReason: ClientFlowControl.PauseReason? {
        guard isReplyBacklogTooLarge else { return nil }
        // If the limit is reached only by the estimated size of replies that are still to come, the client is not slow. Just wait for those
        // replies: their arrival resumes the connection.
        return replies.unsentBytes > NodeWideMemoryLimit.exemptBytesPerClient ? .tooManyUnsentReplyBytes : .tooManyUnansweredCommands
    }

    private var isReplyBacklogTooLarge: Bool {
        let bytes = replies.unsentBytes + expectedReplyBytes
        guard bytes > NodeWideMemoryLimit.exemptBytesPerClient else { return false }
        updateMemoryAccount()
        return !nodeMemoryTotals.replyMemoryLimit.mayClientBufferMore(bufferedBytes: bytes, clientCount: gateway.connectedClientCount)
    }

    /// Ends this connection with `-BUSY` if it has a partly received request, and all clients' partly received requests together exceed the
    /// node's limit.
    private func enforceIncompleteRequestLimit() {
        guard memoryAccount.lastReportedUsage.incompleteRequestBytes > 0,
            nodeMemoryTotals.incompleteRequestBytes > gateway.limits.incompleteRequestBytesMax,
            !flowControl.hasStoppedTakingRequests
        else {
            return
        }
        closeAfterReplies(
            withError: "BUSY unfinished requests of all clients take more than \(gateway.limits.incompleteRequestBytesMax) bytes")
        requestReader.discardInput()
        updateMemoryAccount()
    }

    // MARK: - Accounting for the client's memory

    private var nodeMemoryTotals: ClientMemoryTotals { gateway.shared.clientMemoryTotals }

    private func hasMemoryForReply(byteCount: Int) -> Bool {
        nodeMemoryTotals.hasCapacityForReply(
            of: byteCount, clientBufferedBytes: replies.unsentBytes, clientCount: gateway.connectedClientCount)
    }

    /// The estimated size of the replies to commands in flight. A blocked command such as `BLPOP` does not count, so that idle blocked
    /// clients do not use up the memory budget for other clients' replies.
    private var expectedReplyBytes: Int {
        waitingRequests.blockedCommand == nil ? pipelineOrder.inFlightCommandCount * memoryAccount.replySizeEstimate.nextReplyBytes : 0
    }

    /// Updates the node-wide memory totals with the current size of this connection's buffered requests and replies.
    private func updateMemoryAccount() {
        var held = ClientMemoryUsage()
        if isOpen {
            if replies.unsentBytes + expectedReplyBytes > NodeWideMemoryLimit.exemptBytesPerClient {
                held.unsentReplyBytes = replies.unsentBytes
                held.expectedReplyBytes = expectedReplyBytes
            }
            if requestReader.bufferedBytes > gateway.limits.pausedClientInputBytesMax {
                if flowControl.pauseReason == .awaitingInput {
                    held.incompleteRequestBytes = requestReader.bufferedBytes
                } else {
                    held.bufferedRequestBytes = requestReader.bufferedBytes
                }
            }
        }
        guard held != memoryAccount.lastReportedUsage else { return }
        client?.memoryUsage = held
        if memoryAccount.reportAndCheckIfFreed(held, to: nodeMemoryTotals) {
            gateway.onEveryLoop { $0.scheduler.wakeConnectionsAwaitingMemory() }
        }
    }

    private func waitForMemory(_ context: ChannelHandlerContext) {
        gateway.scheduler.waitForMemory(self)
        startStalledClientTimer(context)
    }

    // MARK: - Completing commands and sending their replies

    /// Records the shard to which a command was sent, for admission control and statistics. `shard` is nil if it went to several shards, or
    /// none.
    func recordCommandShard(_ sequence: Int, to shard: Int?) {
        if isOpen { replies.recordCommandShard(sequence, to: shard) }
    }

    func commandCompleted(_ sequence: Int, _ reply: ServiceReply, isQuery: Bool) {
        if isQuery, case .outcome(let outcome) = reply { gateway.counters.countHitOrMiss(of: outcome) }
        commandCompleted(sequence, .fromCommandService(reply), isQuery: isQuery)
    }

    /// Completes a command with a reply that the gateway has made itself. Such a reply does not update the estimates of reply sizes, since
    /// it says nothing about the size of a shard's answers.
    func commandCompleted(_ sequence: Int, withGatewayReply reply: Reply) {
        pipelineOrder.commandCompleted()
        storeReply(sequence, .fromGateway(reply), reply.byteCount, isQuery: true)
    }

    func commandCompleted(_ sequence: Int, _ answer: PendingReplyRing.Answer, isQuery: Bool) {
        // Encode a reply with many items on the worker thread, to keep the event loop free. Skip that for a reply above the memory limit:
        // it will be refused anyway, and encoding would copy items that so far share their memory.
        if answer.hasItemCount(atLeast: gateway.limits.replyItemsMinForOffload),
            answer.byteCount <= gateway.limits.totalUnsentReplyBytesMax,
            let work = WorkerOffload(gateway),
            let slot = replies.pendingReplies.unansweredSlot(sequence)
        {
            return work.encode(answer, for: slot) { [self] in commandCompleted(sequence, .encodedRESP($0), isQuery: isQuery) }
        }
        if case .fromCommandService(.failed(.busy)) = answer { flowControl.countBusyReply() }
        pipelineOrder.commandCompleted()
        let byteCount = answer.byteCount
        updateReplySizeEstimates(byteCount, isQuery: isQuery)
        storeReply(sequence, answer, byteCount, isQuery: isQuery)
    }

    /// Updates the estimates of the next replies' sizes with the size of a shard's answer.
    private func updateReplySizeEstimates(_ byteCount: Int, isQuery: Bool) {
        memoryAccount.replySizeEstimate.recordReplySize(byteCount)
        gateway.replySizeEstimate.recordReplySize(byteCount)
        if isQuery { pipelineOrder.recordReadReplySize(byteCount: byteCount) }
    }

    /// Stores the reply for sending, if the memory limit on replies allows it. If not, a read is answered with an error instead. A write
    /// has already taken effect and can't be reported as failed, so its connection is marked to be closed.
    private func storeReply(_ sequence: Int, _ answer: PendingReplyRing.Answer, _ byteCount: Int, isQuery: Bool) {
        guard replies.unsentBytes + byteCount > NodeWideMemoryLimit.exemptBytesPerClient else { return storeReply(sequence, answer) }
        updateMemoryAccount()
        // A small reply is always accepted, since an error in its place would take as much memory.
        if byteCount <= 128 || hasMemoryForReply(byteCount: byteCount) { return storeReply(sequence, answer) }
        guard isQuery else {
            memoryAccount.hasExceededReplyLimit = true
            return storeReply(sequence, answer)
        }
        // If the reply alone exceeds `replyMemoryLimit`, it could fit only while the node has no other client. So answer "too large", and not
        // `-BUSY`, which would invite a retry.
        guard byteCount <= nodeMemoryTotals.replyMemoryLimit.bytesMax else {
            let text = "a reply of \(byteCount) bytes is over the limit of \(nodeMemoryTotals.replyMemoryLimit.bytesMax): ask for less"
            return storeReply(sequence, .fromCommandService(.failed(.tooLarge(text))))
        }
        let text: String =
            "a reply of \(byteCount) bytes does not fit: \(gateway.limits.totalUnsentReplyBytesMax) bytes of replies may wait for all clients"
        storeReply(sequence, .fromCommandService(.failed(.busy(text))))
    }

    func storeReply(_ sequence: Int, _ answer: PendingReplyRing.Answer) {
        guard isOpen else { return commandSender.sendHeldCommandsIfReady() }
        scheduleProcessing()
        replies.fillReplySlot(sequence, answer)
    }

    /// Takes no further request, and makes this error the connection's last reply.
    private func closeAfterReplies(withError error: String) {
        flowControl.stopTakingRequests()
        replies.heldReplies.discardReplies()
        commandSender.repeatDiscardedReads(ignoringAdmissionControl: true)
        replies.append(.error(error), client?.protocolVersion ?? .resp2)
    }

    private func flush() {
        guard let context, !replies.output.isEmpty else { return }
        let byteCount: Int = replies.output.flush(context) { [self] in
            updateMemoryAccount()
            if flowControl.pauseReason == .tooManyUnsentReplyBytes { scheduleProcessing() }
        }
        gateway.counters.outputBytes += UInt64(byteCount)
        if gateway.options.idleTimeoutSeconds > 0 { lastOutputAt = gateway.eventLoop.now }
    }

    // MARK: - Pub/Sub messages and other pushes

    func push(_ message: Reply) {
        var bytes = ByteBuffer()
        bytes.write(message, as: client?.protocolVersion ?? .resp2)
        push(bytes)
    }

    /// Sends the client an encoded push, such as a Pub/Sub message, between two of its replies. A client with too large a backlog is
    /// disconnected instead.
    func push(_ message: ByteBuffer) {
        guard isOpen, !flowControl.hasStoppedTakingRequests, relay == nil else { return }
        if replies.unsentBytes + message.readableBytes > NodeWideMemoryLimit.exemptBytesPerClient {
            updateMemoryAccount()
            let isWithinLimit = replies.unsentBytes + message.readableBytes <= gateway.limits.subscriberBacklogBytesMax
            guard isWithinLimit, hasMemoryForReply(byteCount: message.readableBytes) else { return disconnectSlowSubscriber() }
        }
        replies.push(message)
        scheduleProcessing()
    }

    private func disconnectSlowSubscriber() {
        gateway.counters.disconnectsForUnreadMessages += 1
        disconnectSubscriber(
            withError:
                "ERR more than \(gateway.limits.subscriberBacklogBytesMax) bytes of messages were waiting for this client: it has missed some"
        )
    }

    /// Unsubscribes the client and ends its connection. It still gets the buffered messages, and then an error that says why no more come.
    func disconnectSubscriber(withError error: String) {
        if let client { gateway.unsubscribeFromAll(client) }
        closeAfterReplies(withError: error)
        scheduleProcessing()
    }

    // MARK: - Closing the connection

    private func closeIfDone(_ context: ChannelHandlerContext) {
        // A connection that is relayed to another node (`DECREE RELAY`) stays open after the client's half-close, since that node still
        // owes replies.
        guard relay == nil || flowControl.hasStoppedTakingRequests else { return }
        guard flowControl.beginClosingIfDone(hasReplies: replies.owedReplyCount > 0 || !replies.output.isEmpty) else { return }
        startStalledClientTimer(context)
        // Close only after all is sent, since closing drops the bytes that the socket has not accepted yet.
        replies.output.afterAllSent(context) { [self] in beginLingeringClose() }
    }

    private func beginLingeringClose() {
        // A lingering close prevents a TCP reset caused by late input. It is unnecessary if the client has half-closed, and is also skipped
        // for a connection that was never admitted.
        guard let context, client != nil, !flowControl.isInputClosed else { return closeNow() }
        let lastInputAt = max(requestReader.currentRequest.startedAt, lastIgnoredInputAt)
        lingeringClose = LingeringClose(context.channel, lastInputAt: lastInputAt, timeout: gateway.limits.shutdownTimeout)
        if let lingeringClose { lingeringClose.begin() } else { closeNow() }
    }

    private func recordIgnoredInput() {
        lastIgnoredInputAt = gateway.eventLoop.now
        lingeringClose?.lastInputAt = lastIgnoredInputAt
    }

    /// Closes a client that reads none of its replies for a while, unless it keeps sending and the gateway keeps reading.
    private func startStalledClientTimer(_ context: ChannelHandlerContext) {
        stalledClientTimer.start(context, replies.output, for: gateway.limits.stalledClientTimeout) { [self] isTaking in
            guard let context = self.context,
                flowControl.isClosing || flowControl.pauseReason == .tooManyUnsentReplyBytes || !replies.output.isChannelWritable
            else {
                return
            }
            // Disconnect a client that neither reads replies nor sends requests. A client whose socket the gateway has stopped reading gets
            // the benefit of the doubt, and counts as sending, unless lack of memory still prevents that read.
            let isHeldBack = flowControl.pauseReason == .tooManyUnsentReplyBytes && isReplyBacklogTooLarge && !mayReadFromSocket
            let isSending = (stalledClientTimer.hasClientSentInput || isSocketReadDeferred) && !isHeldBack
            guard isTaking || isSending else { return disconnectForUnreadReplies(context) }
            startStalledClientTimer(context)
            scheduleProcessing()
        }
    }

    private func disconnectForUnreadReplies(_ context: ChannelHandlerContext) {
        gateway.counters.disconnectsForUnreadReplies += 1
        // Free the client's memory now, without waiting for the close, because other clients may be about to be closed for lack of memory.
        releaseResources()
        context.close(promise: nil)
    }

    private func releaseResources() {
        waitingRequests.blockedCommand?.clientDisconnected()
        waitingRequests.clearBlockedCommand()
        flowControl.stopTakingRequests()
        if isOpen { replies.releaseAdmissionControlLoad() }
        context = nil
        relay.take()?.close()
        requestReader.discardInput()
        replies.discardOutput()
        waitingRequests.actionWaitingToStart = nil
        updateMemoryAccount()
        stalledClientTimer.cancel()
        heldReadTimeout.cancelTimer()
        commandSender.sendHeldCommandsIfReady()
    }
}
