import Commands
import Loops
package import NIOCore
import Paxos
import RESP
import Replica

/// One client's connection.
///
///     bytes → RequestScanner → CommandInterpreter → CommandService
///                                                        │ completions, in any order
///     socket ← reply buffer  ←  ReplyRing (in order)  ←──┘
///
/// Requests are taken one after the other. Neighbouring mutations are handed to the service without waiting for each
/// other, neighbouring queries likewise. A pipeline reads its own writes and never its later ones: either `PipelineOrder`
/// sends a query along with the writes, or all commands of the other kind are answered first.
package final class ClientHandler: ChannelDuplexHandler {
    package typealias InboundIn = ByteBuffer
    package typealias OutboundIn = ByteBuffer
    package typealias OutboundOut = ByteBuffer

    let gateway: Gateway
    var context: ChannelHandlerContext?
    var interpreter: CommandInterpreter?

    private var input = ByteBuffer()
    private var scanner: RequestScanner
    /// The whole request that the input begins with, once the worker has parsed it.
    private var parsed: ParsedRequest?
    var flow: ClientFlow
    /// Taken from the input, and waiting for commands of the other kind.
    var next: Action?

    private(set) lazy var order: PipelineOrder = PipelineOrder(self)

    var ring = ReplyRing()
    /// When the request that is being taken was taken, and a copy of it for as long as it is not answered.
    var takenAt = NIODeadline.uptimeNanoseconds(0)
    var copies = RequestCopies()
    var copy: RequestCopies.Handle?
    /// The work of that request. For `EXEC`, that of its whole transaction.
    private(set) var takenWork: Int = 0
    var share: Admission.Share = Admission.Share()
    /// The client wants no reply to the command that is being taken.
    var isSilent = false
    /// The same for `next`, once it has had to wait.
    var isNextSilent: Bool?
    private var estimate: ReplyEstimate
    var output: ReplyOutput
    /// The command with which the client is blocked.
    var blocked: BlockedCommand?
    var waiting = WaitingRequests()
    /// Work on a request goes on elsewhere, and later ones have to see its effects. They are not taken meanwhile.
    var isGathering = false
    /// Those of the transaction that runs as a procedure. Nil for each request that its leader carries out.
    var connectionRequests: (sequence: Int, requests: [CopiedArguments?])?

    private var isReading = false
    private var isTaking = false
    private var isScheduled = false
    private var isReadHeldBack = false
    /// A reply that must reach the client has found no room.
    private var isOverBound = false
    /// What the gateway's sums count of this client.
    private var counted = HeldBytes()
    private let stall: StallWatch = StallWatch()

    private let isAlone: Bool

    /// `isAlone`: the channel has no other handler.
    package init(gateway: Gateway, isAlone: Bool = false) {
        self.isAlone = isAlone
        self.gateway = gateway
        scanner = RequestScanner(limits: gateway.limits.request)
        flow = ClientFlow(outstandingMax: gateway.limits.outstandingMax, waitingInputBytesMax: gateway.limits.waitingInputBytesMax)
        output = ReplyOutput(pieceBytesMax: gateway.limits.heldOutputBytes)
        estimate = gateway.replyEstimate
    }

    var client: ClientState? { interpreter?.client }

    // MARK: - Events of the channel

    package func handlerAdded(context: ChannelHandlerContext) {
        self.context = context
        if isAlone { output.direct = DirectSender(context.channel) }
    }

    package func channelActive(context: ChannelHandlerContext) {
        gateway.loop.takePosted()
        if let client = gateway.admit(self, context.channel) {
            interpreter = CommandInterpreter(gateway: gateway, client: client)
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
            // Treat a blocked client's half-close as a disconnect.
            guard blocked == nil else {
                flush()
                return context.close(promise: nil)
            }
            flow.inputClosed()
            process()
        }
    }

    package func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        gateway.loop.takePosted()
        var bytes = unwrapInboundIn(data)
        gateway.counters.inputBytes += UInt64(bytes.readableBytes)
        guard !flow.isLastTaken else { return }
        isReading = true
        stall.hasSent = true
        flow.received()
        if input.readableBytes == 0 {
            input = bytes
        } else {
            if input.readerIndex > input.readableBytes { input.discardReadBytes() }
            input.writeBuffer(&bytes)
        }
        takeRequests()
        countHeld()
        boundUnfinished()
    }

    package func channelReadComplete(context: ChannelHandlerContext) {
        isReading = false
        if flow.readCompleted() { gateway.scheduler.throttle(self) }
        // Replies that leave one after the other find their clients awake. Waking a client costs the sender more than a read.
        if output.isEmpty { process() } else { scheduleProcessing() }
    }

    package func read(context: ChannelHandlerContext) {
        if mayRead { context.read() } else { isReadHeldBack = true }
    }

    package func channelWritabilityChanged(context: ChannelHandlerContext) {
        output.isWritable = context.channel.isWritable
        if output.isWritable {
            if !flow.isClosing { stall.cancel() }
            scheduleProcessing()
        } else {
            watchForStall(context)
        }
    }

    // MARK: - Processing

    /// Takes as many requests as the limits allow, and sends the replies that are ready.
    func process() {
        isScheduled = false
        guard context != nil else { return }
        takeRequests()
        order.release()
        flush()
        countHeld()
        // A flush may have ended it.
        guard let context else { return }
        if isOverBound { return abandon(context) }
        if flow.pause == .output { isOutputBehind ? waitForRoom(context) : scheduleProcessing() }
        if flow.pause == .yielding { gateway.scheduler.yieldToOthers(self) }
        closeIfDone(context)
        if isReadHeldBack, mayRead {
            isReadHeldBack = false
            context.read()
        }
    }

    func scheduleProcessing() {
        guard !isScheduled, !isReading, !isTaking, context != nil else { return }
        isScheduled = true
        gateway.scheduler.schedule(self)
    }

    /// No further request is taken; what is outstanding is still answered, and then the connection is closed.
    func stop() {
        flow.takeNoMore()
        next = nil
        input = ByteBuffer()
        countHeld()
        scheduleProcessing()
    }

    func hasWaited() {
        flow.hasWaited()
        process()
    }

    func closeNow() { context?.close(promise: nil) }

    private var mayRead: Bool {
        flow.mayRead(waitingBytes: input.readableBytes) {
            memory.requests.allowsMore(than: input.readableBytes, clients: gateway.connectedClients)
        }
    }

    // MARK: - Requests

    private func takeRequests() {
        // Most calls only send a reply.
        if input.readableBytes == 0, next == nil, flow.pause == .input { return }
        guard !isTaking, context != nil, let interpreter else { return }
        isTaking = true
        defer { isTaking = false }
        takenAt = gateway.eventLoop.now
        flow.beginBatch()
        repeat {
            flow.pauses(for: flow.reasonToPause(hasNext: next != nil, owedReplies: ring.count) ?? waitForOthers ?? lackOfRoom ?? .input)
            guard flow.pause == .input else { break }
            guard let action = next ?? nextAction(interpreter) else { break }
            next = nil
            // A client that has closed its side may be gone, and would lose the next element that comes.
            perform(flow.isInputClosed ? action.withoutWaiting : action, interpreter.client)
        } while next == nil
        if next != nil || isGathering { flow.waitsForOtherKind() }
        if input.readableBytes == 0 || flow.isLastTaken { input = ByteBuffer() }
    }

    /// No request is taken after a blocked command: AUTH would change the user for whom that command waits.
    private var waitForOthers: ClientFlow.Pause? {
        if isGathering || blocked != nil || !gateway.admission.admits(share) { return .outstanding }
        return gateway.loop.all.isAnyBehind ? .yielding : nil
    }

    private var lackOfRoom: ClientFlow.Pause? {
        guard isOutputBehind else { return nil }
        // Replies that are only expected come by themselves.
        return replyBytes > SharedBound.uncountedBytes ? .output : .outstanding
    }

    private var isOutputBehind: Bool {
        let bytes = replyBytes + expectedBytes
        guard bytes > SharedBound.uncountedBytes else { return false }
        countHeld()
        return !memory.replies.allowsMore(than: bytes, clients: gateway.connectedClients)
    }

    /// Nil where there is no whole request.
    private func nextAction(_ interpreter: CommandInterpreter) -> Action? {
        while input.readableBytes > 0 {
            var progress = RequestScanner.Progress.incomplete
            var action: Action?
            var failure: ProtocolError?
            scanner.isRestricted = interpreter.client.user == nil
            input.withUnsafeReadableBytes { bytes in
                do throws(ProtocolError) {
                    progress = try scanner.scan(bytes)
                    guard case .request = progress else { return }
                    let byteCount: Int = scanner.position
                    if byteCount >= gateway.limits.longRequestBytes, beginParsing(for: interpreter.client) { return progress = .incomplete }
                    action = scanner.withArguments(in: bytes) { take($0, byteCount: byteCount, interpreter) }
                } catch {
                    failure = error
                }
            }
            if let failure {
                gateway.counters.protocolErrors += 1
                return .lastReply(.error("ERR Protocol error: \(failure.text)"))
            }
            if case .incomplete = progress { return nil }
            input.moveReaderIndex(forwardBy: scanner.position)
            scanner.reset()
            if let action { return action }
        }
        return nil
    }

    /// The request stays in the input meanwhile. So it is checked and counted only when it is taken.
    private func beginParsing(for client: ClientState) -> Bool {
        guard parsed == nil, let work: LongWork = LongWork(gateway) else { return false }
        isGathering = work.parse(input, scanner, of: client) { [self] in
            (parsed, isGathering) = ($0, false)
            scheduleProcessing()
        }
        return isGathering
    }

    private func take(_ arguments: Arguments, byteCount: Int, _ interpreter: CommandInterpreter) -> Action {
        takenWork = (interpreter.client.transaction == nil ? 0 : takenWork) + Admission.work(of: arguments, byteCount: byteCount)
        interpreter.client.lastRequestAt = takenAt
        let action = interpreter.interpret(arguments, parsed: parsed.take())
        keepIfWaiting(arguments, action)
        if gateway.hasMonitors, interpreter.client.lastCommand?.flags.contains(.admin) == false {
            gateway.show(arguments, of: interpreter.client)
        }
        if case .reply(.error(let text)) = action { gateway.clock.countError(text.utf8, command: interpreter.client.lastCommand?.ordinal) }
        if action.isAnswered {
            takenAt = gateway.clock.answeredAtOnce(arguments, since: takenAt, interpreter.client)
        } else if gateway.clock.slowLog.thresholdMicroseconds != nil {
            if ring.isEmpty { copies.forget() } else if copies.isFull { copies = RequestCopies() }
            copy = copies.copy(arguments)
        }
        return action
    }

    /// A request that is half here takes memory: the gateway bounds the sum over its clients.
    private func boundUnfinished() {
        guard counted.unfinishedRequest > 0, memory.unfinishedRequestBytes > gateway.limits.unfinishedBytesMax, !flow.isLastTaken else {
            return
        }
        end(with: "BUSY unfinished requests of all clients take more than \(gateway.limits.unfinishedBytesMax) bytes")
        input = ByteBuffer()
        countHeld()
    }

    // MARK: - What is held

    private var memory: ClientMemory { gateway.shared.memory }

    func hasRoom(for byteCount: Int) -> Bool { memory.hasRoom(for: byteCount, besides: replyBytes, clients: gateway.connectedClients) }

    /// Replies that the client has not taken.
    var replyBytes: Int { output.heldBytes + ring.heldBytes }

    /// The estimated size of the replies to commands in flight. Idle workers must not use up the room of other clients, so a blocked
    /// command does not count.
    private var expectedBytes: Int { blocked == nil ? flow.underway * estimate.bytes : 0 }

    /// Brings the gateway's sums up to date.
    func countHeld() {
        var held = HeldBytes()
        if context != nil {
            if replyBytes + expectedBytes > SharedBound.uncountedBytes {
                held.replies = replyBytes
                held.expectedReplies = expectedBytes
            }
            if input.readableBytes > gateway.limits.waitingInputBytesMax {
                if flow.pause == .input { held.unfinishedRequest = input.readableBytes } else { held.waitingRequests = input.readableBytes }
            }
        }
        guard held != counted else { return }
        let earlier = counted
        counted = held
        client?.heldBytes = held
        if memory.count(held, insteadOf: earlier) { gateway.onEveryLoop { $0.scheduler.memoryFreed() } }
    }

    private func waitForRoom(_ context: ChannelHandlerContext) {
        gateway.scheduler.waitForMemory(self)
        watchForStall(context)
    }

    // MARK: - Replies

    /// The command has gone to this shard; nil stands for several, or none.
    func routed(_ sequence: Int, to shard: Int?) {
        if context != nil, let work = ring.set(shard: shard, of: sequence) { gateway.admission.routed(work, to: shard, &share) }
    }

    func completed(_ sequence: Int, _ answer: ReplyRing.Answer, isQuery: Bool) {
        if answer.hasItems(atLeast: gateway.limits.longReplyItems), let work = LongWork(gateway), let slot = ring.waitingSlot(sequence) {
            return work.encode(answer, for: slot) { [self] in completed(sequence, .encoded($0), isQuery: isQuery) }
        }
        if case .service(.failed(.busy)) = answer { flow.completed(isRefused: true) } else { flow.completed() }
        answered(sequence, answer, answer.byteCount, isQuery: isQuery)
    }

    /// The size of a shard's answer says how large the next ones may be.
    func answered(_ sequence: Int, _ answer: ReplyRing.Answer, _ byteCount: Int, isQuery: Bool) {
        estimate.observe(byteCount)
        gateway.replyEstimate.observe(byteCount)
        if isQuery { order.estimate.observe(byteCount) }
        fill(sequence, answer, byteCount, isQuery: isQuery)
    }

    /// Nothing is lost with a query's reply where there is no room for it; a mutation's must reach the client, or the connection ends.
    func fill(_ sequence: Int, _ answer: ReplyRing.Answer, _ byteCount: Int, isQuery: Bool) {
        guard replyBytes + byteCount > SharedBound.uncountedBytes else { return fill(sequence, answer) }
        countHeld()
        // A refusal would take as much as a small reply.
        if byteCount <= 128 || hasRoom(for: byteCount) { return fill(sequence, answer) }
        guard isQuery else {
            isOverBound = true
            return fill(sequence, answer)
        }
        let text = "a reply of \(byteCount) bytes does not fit: \(gateway.limits.outputBytesMax) bytes of replies may wait for all clients"
        fill(sequence, .service(.failed(.busy(text))))
    }

    func fill(_ sequence: Int, _ answer: ReplyRing.Answer) {
        guard context != nil else { return order.releaseCrossShard() }
        scheduleProcessing()
        if case .service(.failed(let failure)) = answer { gateway.clock.failed(failure) }
        // Most replies are the next one that is owed.
        if let slot = ring.popWaiting(sequence) {
            ended(slot.command)
            write(answer, for: slot)
        } else {
            ended(ring.fill(sequence, with: answer))
        }
        while let slot = ring.popAnswered() { write(slot.answer, for: slot) }
    }

    private func ended(_ command: CommandUnderway?) {
        guard let command else { return }
        gateway.admission.ended(command, &share)
        gateway.clock.answered(command, client, isBatchScheduled: gateway.scheduler.isBatchScheduled)
    }

    private func write(_ answer: ReplyRing.Answer, for slot: ReplyRing.Slot) {
        defer { if let tracked = slot.tracked, let client { invalidate(after: tracked, client) } }
        guard !slot.isSilent else { return }
        let start: Int = output.newest.readableBytes
        output.newest.write(answer, in: slot.form, as: slot.version)
        if let command = slot.command, output.newest.getInteger(at: output.newest.readerIndex + start) == UInt8(ascii: "-") {
            gateway.clock.countError(output.newest.readableBytesView.dropFirst(start + 1), command: command.ordinal)
        }
        output.cut()
    }

    func answer(_ reply: Reply, _ version: ProtocolVersion) {
        // A push is no reply.
        let isPush = if case .push = reply { true } else { false }
        if isSilent, !isPush { return }
        if ring.isEmpty {
            output.newest.write(reply, as: version)
            output.cut()
        } else {
            _ = ring.append(ReplyRing.Slot(form: .value, version: version, answer: .reply(reply)))
        }
    }

    /// The connection's last reply is this error.
    func end(with error: String) {
        flow.takeNoMore()
        answer(.error(error), client?.version ?? .resp2)
    }

    private func flush() {
        guard let context, !output.isEmpty else { return }
        let byteCount = output.flush(context) { [self] in
            countHeld()
            if flow.pause == .output { scheduleProcessing() }
        }
        gateway.counters.outputBytes += UInt64(byteCount)
    }

    // MARK: - Closing

    private func closeIfDone(_ context: ChannelHandlerContext) {
        guard flow.beginsClosing(hasReplies: !ring.isEmpty || !output.isEmpty) else { return }
        watchForStall(context)
        // Closing drops what the socket has not taken yet.
        output.afterAllSent(context) { [self] in closeNow() }
    }

    /// A client that takes none of its replies for a while is closed, unless it sends meanwhile and may go on with that.
    private func watchForStall(_ context: ChannelHandlerContext) {
        stall.start(context, output, for: gateway.limits.stalledOutputTime) { [self] isTaking in
            guard let context = self.context, flow.isClosing || flow.pause == .output || !output.isWritable else { return }
            // A client that the gateway did not read from could not send. Closed connections may have made room for it since.
            let isHeldBack = flow.pause == .output && isOutputBehind && !mayRead
            let isSending = (stall.hasSent || isReadHeldBack) && !isHeldBack
            guard isTaking || isSending else { return abandon(context) }
            watchForStall(context)
            scheduleProcessing()
        }
    }

    private func abandon(_ context: ChannelHandlerContext) {
        gateway.counters.stalledConnections += 1
        // Frees the client's memory at once, because other clients may be about to be closed for lack of memory.
        releaseResources()
        context.close(promise: nil)
    }

    private func releaseResources() {
        blocked?.clientHasLeft()
        blocked = nil
        flow.takeNoMore()
        // Some of them were never sent, and get no answer.
        if context != nil { for command in ring.waitingCommands { gateway.admission.ended(command, &share) } }
        context = nil
        input = ByteBuffer()
        output = ReplyOutput(pieceBytesMax: 0)
        next = nil
        countHeld()
        stall.cancel()
        order.releaseCrossShard()
    }
}
