import DecreeCommands
import DecreeLoops
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
package import NIOCore

/// One client's connection: handles the events of its channel, and applies backpressure to its requests and replies.
///
///     bytes → RequestReader → ActionDispatcher → CommandSender → CommandService
///                   └→ InlineReadPath ─┐                             │ completions, in any order
///     socket ← ClientOutputBuffer ← ReplyWriter (in order)  ←────────┘
///
/// Requests are started in the order in which they arrive. Consecutive writes are sent to the shards without waiting for each other, and so
/// are consecutive reads. A read sees the pipeline's earlier writes and never its later ones. To achieve that, `PipelineOrder` either sends
/// the read through the log between those writes, or makes it wait for the earlier writes and the later writes wait for it.
package final class ClientHandler: ChannelDuplexHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    let gateway: Gateway
    let reader: RequestReader
    let replies: ReplyWriter
    private(set) lazy var immediateReads = ImmediateReads(gateway, replies: replies) { [unowned self] in
        updateMemoryAccount()
        return hasCapacity(for: $0)
    }
    /// Turns this client's requests into actions. Nil until the gateway has admitted the connection.
    private(set) var interpreter: CommandInterpreter?

    private(set) var connection: ConnectionID = .node
    private(set) var flow: ClientFlow
    var pipelineOrder = PipelineOrder()
    var waitingRequests = WaitingRequests()
    /// Whether the client has sent `DECREE RELAY`, after which all its input is forwarded to another node.
    private(set) var isRelaying: Bool = false
    private var relay: NodeRelay?

    /// The context of the channel. Nil once the connection has released its resources, which is what `isOpen` tests.
    private var context: ChannelHandlerContext?
    private var schedule = ProcessingSchedule()
    private var memoryAccount: MemoryAccount
    /// Whether a read from the socket was skipped because of backpressure. That read is issued once reading is allowed again.
    private var isReadHeldBack: Bool = false
    private let stallWatch = StallWatch()
    private let isOnlyHandler: Bool
    let listenerKind: ListenerKind

    /// `isOnlyChannelHandler` says that the channel has no other handler, such as one for TLS, so replies can be written directly to the
    /// socket.
    package init(gateway: Gateway, listenerKind: ListenerKind = .client, isOnlyHandler: Bool = false) {
        self.listenerKind = listenerKind
        self.gateway = gateway
        self.isOnlyHandler = isOnlyHandler
        reader = RequestReader(gateway)
        replies = ReplyWriter(gateway)
        flow = ClientFlow(outstandingMax: gateway.limits.outstandingMax, waitingInputBytesMax: gateway.limits.waitingInputBytesMax)
        memoryAccount = MemoryAccount(replyEstimate: gateway.replyEstimate)
    }

    var isOpen: Bool { context != nil }
    var client: ClientState? { interpreter?.client }
    var sender: CommandSender { CommandSender(handler: self) }
    private var isBehindBarrier: Bool { replies.barrierSequence != nil || reader.isParsing || isRelaying }

    // MARK: - Events of the NIO channel

    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if isOnlyHandler { replies.output.directSender = DirectSender(context.channel) }
    }

    package func channelActive(context: ChannelHandlerContext) {
        gateway.loop.takePosted()
        if let client = gateway.admit(self, context.channel) {
            interpreter = CommandInterpreter(gateway: gateway, client: client)
            replies.client = client
            connection = client.connectionID
        } else {
            end(with: "ERR max number of clients reached")
            process()
        }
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
            // Treat a half-close as a disconnect if the client is blocked, as in `BLPOP`: it may be gone, and an element popped for it
            // would be lost.
            guard waitingRequests.blockedCommand == nil else {
                flush()
                return context.close(promise: nil)
            }
            flow.inputClosed()
            process()
        }
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        gateway.loop.takePosted()
        var bytes: ByteBuffer = unwrapInboundIn(data)
        gateway.counters.inputBytes += UInt64(bytes.readableBytes)
        guard !flow.hasTakenLastRequest else { return }
        if let relay { return relay.send(bytes) }
        schedule.isReading = true
        stallWatch.hasClientSentInput = true
        flow.inputReceived()
        reader.append(&bytes)
        takeRequests()
        updateMemoryAccount()
        enforceIncompleteRequestLimit()
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        // If no bytes were read, this may be the end of the input, at which NIO forbids a handler to close the channel. Processing could
        // close it, so only schedule that for later.
        guard exchange(&schedule.isReading, with: false) else { return scheduleProcessing() }
        if flow.readCompleted() { gateway.scheduler.throttle(self) }
        // If other connections are active too, postpone sending the replies until the event loop has read from them all. That batches the
        // sends, each of which wakes a client and costs more than answering a `GET`.
        let isAlone: Bool = gateway.scheduler.recordRead(by: self)
        if replies.output.isEmpty || isAlone { process() } else { scheduleProcessing() }
    }

    package func read(context: ChannelHandlerContext) {
        if mayRead { context.read() } else { isReadHeldBack = true }
    }

    package func channelWritabilityChanged(context: ChannelHandlerContext) {
        replies.output.isWritable = context.channel.isWritable
        if replies.output.isWritable {
            if !flow.isClosing { stallWatch.cancel() }
            scheduleProcessing()
        } else {
            watchForStall(context)
        }
    }

    // MARK: - Processing the connection

    /// Starts as many buffered requests as the limits allow, and sends the replies that are ready.
    func process() {
        schedule.beginProcessing()
        guard isOpen else { return }
        takeRequests()
        sender.sendReleasedCommands()
        if waitingRequests.nextAction == nil { pipelineOrder.inputEnded() }
        flush()
        updateMemoryAccount()
        // The flush may have closed the connection.
        guard let context else { return }
        if memoryAccount.isOverLimit { return dropConnection(context) }
        if flow.pauseReason == .replyBacklog { isReplyBacklogTooLarge ? waitForMemory(context) : scheduleProcessing() }
        if flow.pauseReason == .yielding { gateway.scheduler.yieldToOthers(self) }
        closeIfDone(context)
        relay?.followClientState()
        if isReadHeldBack, mayRead {
            isReadHeldBack = false
            context.read()
        }
    }

    func scheduleProcessing() {
        guard isOpen, schedule.markQueuedIfNeeded() else { return }
        gateway.scheduler.schedule(self)
    }

    /// Takes no further request, answers the outstanding ones, and then closes the connection.
    func stop() {
        flow.stopTakingRequests()
        waitingRequests.nextAction = nil
        reader.discardInput()
        updateMemoryAccount()
        scheduleProcessing()
    }

    func endThrottling() {
        flow.endThrottling()
        process()
    }

    func closeNow() { context?.close(promise: nil) }

    private var mayRead: Bool {
        if let relay, !flow.hasTakenLastRequest { return relay.canAcceptInput }
        return flow.mayRead(waitingBytes: reader.bufferedBytes) {
            memory.requestLimit.allowsMore(than: reader.bufferedBytes, clients: gateway.connectedClients)
        }
    }

    // MARK: - Starting the client's requests

    private func takeRequests() {
        // Return early if there is no request to start. That is the usual case, since the connection is mostly processed only to send a
        // reply.
        if reader.bufferedBytes == 0, waitingRequests.nextAction == nil, flow.pauseReason == .awaitingInput { return }
        guard !schedule.isTakingRequests, isOpen, let interpreter else { return }
        schedule.isTakingRequests = true
        defer { schedule.isTakingRequests = false }
        reader.currentRequest.startedAt = gateway.eventLoop.now
        flow.beginBatch()
        let dispatcher = ActionDispatcher(handler: self, client: interpreter.client)
        let reads: ImmediateReads = immediateReads
        reads.forgetLease()
        var isWaiting: Bool = waitingRequests.nextAction != nil
        requests: repeat {
            let limit: ClientFlow.PauseReason? = flow.reasonToPause(
                awaitsOtherKind: isWaiting && pipelineOrder.inFlightCount > 0, owedReplies: replies.ring.count)
            flow.setPauseReason(limit ?? pauseForOtherWork ?? pauseForMemory ?? .awaitingInput)
            guard flow.pauseReason == .awaitingInput else { break }
            let waited: RequestReader.NextRequest? =
                isWaiting ? waitingRequests.nextAction.take().map(RequestReader.NextRequest.action) : nil
            switch waited ?? reader.takeRequest(interpreter, for: self) {
            case .notReady: break requests
            case .empty: isWaiting = false
            case .answeredInline:
                flow.countTakenRequest()
                observeReplySize(reads.lastReplyByteCount, isQuery: true)
            case .action(let action):
                reads.forgetLease()
                // After a half-close, run a blocking command such as `BLPOP` without blocking: the client may be gone, and an element
                // popped for it later would be lost.
                start(flow.isInputClosed ? action.nonBlocking : action, dispatcher)
                isWaiting = waitingRequests.nextAction != nil
            }
        } while !isWaiting
        if isWaiting || isBehindBarrier { flow.pauseForEarlierCommands() }
        if reader.bufferedBytes == 0 || flow.hasTakenLastRequest { reader.discardInput() }
    }

    private func start(_ action: Action, _ dispatcher: ActionDispatcher) {
        guard !gateway.isPaused(action) else {
            waitingRequests.nextAction = action
            return gateway.scheduler.pause(self)
        }
        flow.countTakenRequest()
        replies.beginAction(of: dispatcher.client)
        switch dispatcher.dispatch(action) {
        case .started: break
        case .mustWait: waitingRequests.nextAction = action
        case .lastRequest: flow.stopTakingRequests()
        case .relaying: isRelaying = true
        case .blocked(let command):
            waitingRequests.beginBlocking(command)
            command.begin(for: dispatcher.client)
        }
        replies.endAction(isDeferred: waitingRequests.nextAction != nil)
    }

    func relayOpened(_ opened: NodeRelay) {
        guard isOpen else { return opened.close() }
        relay = opened
        opened.send(reader.takeInput())
    }

    /// Why the next request has to wait for this connection's earlier commands or for an overloaded event loop, or nil if it need not. It
    /// always waits behind a blocked command such as `BLPOP`, because it could be an `AUTH` that changes that command's user.
    private var pauseForOtherWork: ClientFlow.PauseReason? {
        if isBehindBarrier || pipelineOrder.isAtProcedureLimit || waitingRequests.blockedCommand != nil || !replies.admitsCommand {
            return .tooManyOutstanding
        }
        return gateway.loop.all.isAnyBehind ? .yielding : nil
    }

    private var pauseForMemory: ClientFlow.PauseReason? {
        guard isReplyBacklogTooLarge else { return nil }
        // If the limit is reached only by the estimated size of replies that are still to come, the client is not slow. Just wait for those
        // replies: their arrival resumes the connection.
        return replies.heldBytes > SharedBound.uncountedBytes ? .replyBacklog : .tooManyOutstanding
    }

    private var isReplyBacklogTooLarge: Bool {
        let bytes: Int = replies.heldBytes + expectedReplyBytes
        guard bytes > SharedBound.uncountedBytes else { return false }
        updateMemoryAccount()
        return !memory.replyLimit.allowsMore(than: bytes, clients: gateway.connectedClients)
    }

    /// Ends this connection with `-BUSY` if it has a partly received request, and all clients' partly received requests together exceed the
    /// node's limit.
    private func enforceIncompleteRequestLimit() {
        guard memoryAccount.reportedBytes.unfinishedRequest > 0, memory.unfinishedRequestBytes > gateway.limits.incompleteRequestBytesMax,
            !flow.hasTakenLastRequest
        else {
            return
        }
        end(with: "BUSY unfinished requests of all clients take more than \(gateway.limits.incompleteRequestBytesMax) bytes")
        reader.discardInput()
        updateMemoryAccount()
    }

    // MARK: - Accounting for the client's memory

    private var memory: ClientMemory { gateway.shared.memory }

    private func hasCapacity(for byteCount: Int) -> Bool {
        memory.hasCapacity(for: byteCount, besides: replies.heldBytes, clients: gateway.connectedClients)
    }

    /// The estimated size of the replies to commands in flight. A blocked command such as `BLPOP` does not count, so that idle blocked
    /// clients do not use up the memory budget for other clients' replies.
    private var expectedReplyBytes: Int {
        waitingRequests.blockedCommand == nil ? pipelineOrder.inFlightCount * memoryAccount.replyEstimate.bytes : 0
    }

    /// Updates the node-wide memory totals with the current size of this connection's buffered requests and replies.
    private func updateMemoryAccount() {
        var held = HeldBytes()
        if isOpen {
            if replies.heldBytes + expectedReplyBytes > SharedBound.uncountedBytes {
                held.replies = replies.heldBytes
                held.expectedReplies = expectedReplyBytes
            }
            if reader.bufferedBytes > gateway.limits.waitingInputBytesMax {
                if flow.pauseReason == .awaitingInput {
                    held.unfinishedRequest = reader.bufferedBytes
                } else {
                    held.waitingRequests = reader.bufferedBytes
                }
            }
        }
        guard held != memoryAccount.reportedBytes else { return }
        client?.heldBytes = held
        if memoryAccount.report(held, to: memory) { gateway.onEveryLoop { $0.scheduler.memoryFreed() } }
    }

    private func waitForMemory(_ context: ChannelHandlerContext) {
        gateway.scheduler.waitForMemory(self)
        watchForStall(context)
    }

    // MARK: - Completing commands and sending their replies

    /// Records the shard to which a command was sent, for admission control and statistics. `shard` is nil if it went to several shards, or
    /// none.
    func commandRouted(_ sequence: Int, to shard: Int?) {
        if isOpen { replies.commandRouted(sequence, to: shard) }
    }

    func completed(_ sequence: Int, _ reply: ServiceReply, isQuery: Bool) {
        if isQuery, case .outcome(let outcome) = reply { gateway.counters.count(read: outcome) }
        completed(sequence, .service(reply), isQuery: isQuery)
    }

    /// Completes a command with a reply that the gateway has made itself. Such a reply does not update the estimates of reply sizes, since
    /// it says nothing about the size of a shard's answers.
    func completed(_ sequence: Int, withOwnReply reply: Reply) {
        pipelineOrder.commandCompleted()
        storeReply(sequence, .reply(reply), reply.byteCount, isQuery: true)
    }

    func completed(_ sequence: Int, _ answer: ReplyRing.Answer, isQuery: Bool) {
        // Encode a reply with many items on the worker thread, to keep the event loop free. Skip that for a reply above the memory limit:
        // it will be refused anyway, and encoding would copy items that so far share their memory.
        if answer.hasItems(atLeast: gateway.limits.longReplyItems), answer.byteCount <= gateway.limits.outputBytesMax,
            let work = WorkerOffload(gateway),
            let slot = replies.ring.waitingSlot(sequence)
        {
            return work.encode(answer, for: slot) { [self] in completed(sequence, .encoded($0), isQuery: isQuery) }
        }
        if case .service(.failed(.busy)) = answer { flow.countRefusal() }
        pipelineOrder.commandCompleted()
        let byteCount: Int = answer.byteCount
        observeReplySize(byteCount, isQuery: isQuery)
        storeReply(sequence, answer, byteCount, isQuery: isQuery)
    }

    /// Updates the estimates of the next replies' sizes with the size of a shard's answer.
    private func observeReplySize(_ byteCount: Int, isQuery: Bool) {
        memoryAccount.replyEstimate.observe(byteCount)
        gateway.replyEstimate.observe(byteCount)
        if isQuery { pipelineOrder.readEnded(byteCount: byteCount) }
    }

    /// Stores the reply for sending, if the memory limit on replies allows it. If not, a read is answered with an error instead. A write
    /// has already taken effect and can't be reported as failed, so its connection is marked to be closed.
    private func storeReply(_ sequence: Int, _ answer: ReplyRing.Answer, _ byteCount: Int, isQuery: Bool) {
        guard replies.heldBytes + byteCount > SharedBound.uncountedBytes else { return storeReply(sequence, answer) }
        updateMemoryAccount()
        // A small reply is always accepted, since an error in its place would take as much memory.
        if byteCount <= 128 || hasCapacity(for: byteCount) { return storeReply(sequence, answer) }
        guard isQuery else {
            memoryAccount.isOverLimit = true
            return storeReply(sequence, answer)
        }
        // Answer "too large" and not `-BUSY`, which would invite a retry. A reply of this size could fit only if the node had no other
        // client.
        guard byteCount <= memory.replyLimit.bytesMax else {
            let text: String = "a reply of \(byteCount) bytes is over the limit of \(memory.replyLimit.bytesMax): ask for less"
            return storeReply(sequence, .service(.failed(.tooLarge(text))))
        }
        let text: String =
            "a reply of \(byteCount) bytes does not fit: \(gateway.limits.outputBytesMax) bytes of replies may wait for all clients"
        storeReply(sequence, .service(.failed(.busy(text))))
    }

    func storeReply(_ sequence: Int, _ answer: ReplyRing.Answer) {
        guard isOpen else { return sender.sendReleasedCommands() }
        scheduleProcessing()
        replies.fill(sequence, answer)
    }

    /// Takes no further request, and makes this error the connection's last reply.
    private func end(with error: String) {
        flow.stopTakingRequests()
        replies.append(.error(error), client?.protocolVersion ?? .resp2)
    }

    private func flush() {
        guard let context, !replies.output.isEmpty else { return }
        let byteCount: Int = replies.output.flush(context) { [self] in
            updateMemoryAccount()
            if flow.pauseReason == .replyBacklog { scheduleProcessing() }
        }
        gateway.counters.outputBytes += UInt64(byteCount)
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
        guard isOpen, !flow.hasTakenLastRequest, relay == nil else { return }
        if replies.heldBytes + message.readableBytes > SharedBound.uncountedBytes {
            updateMemoryAccount()
            let isWithinLimit: Bool = replies.heldBytes + message.readableBytes <= gateway.limits.subscriberBytesMax
            guard isWithinLimit, hasCapacity(for: message.readableBytes) else { return dropSlowSubscriber() }
        }
        replies.push(message)
        scheduleProcessing()
    }

    private func dropSlowSubscriber() {
        gateway.counters.droppedSlowSubscribers += 1
        dropSubscriber(
            with: "ERR more than \(gateway.limits.subscriberBytesMax) bytes of messages were waiting for this client: it has missed some")
    }

    /// Unsubscribes the client and ends its connection. It still gets the buffered messages, and then an error that says why no more come.
    func dropSubscriber(with error: String) {
        if let client { gateway.unsubscribeFromAll(client) }
        end(with: error)
        scheduleProcessing()
    }

    // MARK: - Closing the connection

    private func closeIfDone(_ context: ChannelHandlerContext) {
        // A connection that is relayed to another node (`DECREE RELAY`) stays open after the client's half-close, since that node still
        // owes replies.
        guard relay == nil || flow.hasTakenLastRequest else { return }
        guard flow.beginClosingIfDone(hasReplies: !replies.ring.isEmpty || !replies.output.isEmpty) else { return }
        watchForStall(context)
        // Close only after all is sent, since closing drops the bytes that the socket has not accepted yet.
        replies.output.afterAllSent(context) { [self] in closeNow() }
    }

    /// Closes a client that reads none of its replies for a while, unless it keeps sending and the gateway keeps reading.
    private func watchForStall(_ context: ChannelHandlerContext) {
        stallWatch.start(context, replies.output, for: gateway.limits.stalledOutputTimeout) { [self] isTaking in
            guard let context = self.context, flow.isClosing || flow.pauseReason == .replyBacklog || !replies.output.isWritable else {
                return
            }
            // Keep a client that reads no replies only if it is still sending. If the gateway itself stopped reading the socket, the client
            // had no chance to send, so it counts as sending. Neither helps if memory is still too short for the gateway to go on with this
            // client.
            let isHeldBack: Bool = flow.pauseReason == .replyBacklog && isReplyBacklogTooLarge && !mayRead
            let isSending: Bool = (stallWatch.hasClientSentInput || isReadHeldBack) && !isHeldBack
            guard isTaking || isSending else { return dropConnection(context) }
            watchForStall(context)
            scheduleProcessing()
        }
    }

    private func dropConnection(_ context: ChannelHandlerContext) {
        gateway.counters.stalledConnections += 1
        // Free the client's memory now, without waiting for the close, because other clients may be about to be closed for lack of memory.
        releaseResources()
        context.close(promise: nil)
    }

    private func releaseResources() {
        waitingRequests.blockedCommand?.clientDisconnected()
        waitingRequests.endBlocking()
        flow.stopTakingRequests()
        if isOpen { replies.releaseAdmission() }
        context = nil
        relay.take()?.close()
        reader.discardInput()
        replies.discardOutput()
        waitingRequests.nextAction = nil
        updateMemoryAccount()
        stallWatch.cancel()
        sender.sendReleasedCommands()
    }
}
