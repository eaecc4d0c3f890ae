import DequeModule
import DecreeCommands
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
import NIOCore

/// Encodes a connection's replies into its output buffer, in the order of their requests. It also tells admission control when each command
/// begins and ends.
///
/// This is a class because it is reentrant: writing a reply may push an invalidation to the same connection.
final class ReplyWriter {
    /// Whether `CLIENT REPLY OFF` or `SKIP` suppresses the reply to the current request. A request that has to wait keeps this state,
    /// because asking again would count it twice against `CLIENT REPLY SKIP`.
    private enum ReplySuppressionState {
        case betweenRequests
        case dispatchingRequest(isSilent: Bool)
        /// The request has to wait for earlier commands. It keeps its decision for when it is dispatched again.
        case requestWaiting(isSilent: Bool)
    }

    var pendingReplies = PendingReplyRing()
    let heldReplies = HeldReplies()
    /// The client that gets these replies. Nil until the gateway has admitted the connection.
    var client: ClientState?
    private(set) var output: ClientOutputBuffer
    /// The sequence number of the pending reply to an `EXEC` that contains a `SUBSCRIBE`. Pub/Sub messages are held back until that reply
    /// is written, since a RESP2 client would mistake a message for it.
    private var pushesHeldUntilReplySequence: Int?
    /// The sequence number of a pending reply that all later requests have to wait for, because its request may change the connection's
    /// state, as a `SELECT` within `MULTI` does.
    private(set) var requestsHeldUntilReplySequence: Int?

    private let gateway: Gateway
    private var admissionControlLoad = AdmissionControl.ConnectionLoad()
    private var replySuppressionState: ReplySuppressionState = .betweenRequests
    private var isHoldingBackPushes: Bool = false
    private var heldPushes = ByteBuffer()

    init(_ gateway: Gateway) {
        self.gateway = gateway
        output = ClientOutputBuffer(chunkBytesMax: gateway.limits.channelWriteBufferBytes)
    }

    /// The size of the replies and messages that are held in memory for the client.
    var unsentBytes: Int { output.bytesInMemory + pendingReplies.storedAnswerBytes + heldReplies.byteCount + heldPushes.readableBytes }

    /// How many replies the client is owed that have not reached the output buffer.
    var owedReplyCount: Int { pendingReplies.count + heldReplies.readCount + heldReplies.readsToRepeat.count }

    /// Whether admission control lets the connection begin another command.
    var passesAdmissionControl: Bool { gateway.admissionControl.admitsNextCommand(admissionControlLoad) }

    private var isReplySuppressed: Bool { if case .dispatchingRequest(let isSilent) = replySuppressionState { isSilent } else { false } }

    // MARK: - Suppressing replies for `CLIENT REPLY`

    func decideReplySuppression(of client: ClientState) {
        let isSilent: Bool =
            if case .requestWaiting(let isSilent) = replySuppressionState { isSilent } else { client.takeShouldSuppressReply() }
        replySuppressionState = .dispatchingRequest(isSilent: isSilent)
    }

    func requestDispatchEnded(wasDeferred isDeferred: Bool) {
        replySuppressionState = isDeferred ? .requestWaiting(isSilent: isReplySuppressed) : .betweenRequests
    }

    // MARK: - Replies that arrive asynchronously

    /// Reserves the next position in the order of replies for a command, and returns its sequence number. From now on, the command counts
    /// for admission control.
    func reserveReplySlot(for command: consuming CommandInFlight, _ form: ReplyForm, _ version: ProtocolVersion) -> Int {
        if command.admissionWorkUnits > 0 { gateway.admissionControl.addCommandLoad(command.admissionWorkUnits, &admissionControlLoad) }
        return pendingReplies.append(
            PendingReplyRing.Slot(
                replyForm: form, protocolVersion: version, answer: .notYetReceived, isSuppressed: isReplySuppressed, command: command))
    }

    /// Reserves the next position in the order of replies for a reply that the gateway makes itself, and returns its sequence number.
    func reserveReplySlot(_ version: ProtocolVersion) -> Int {
        pendingReplies.append(
            PendingReplyRing.Slot(replyForm: .value, protocolVersion: version, answer: .notYetReceived, isSuppressed: isReplySuppressed))
    }

    func holdBackRequests(until sequence: Int) { requestsHeldUntilReplySequence = sequence }
    func holdBackPushes(until sequence: Int) { pushesHeldUntilReplySequence = sequence }

    func recordCommandShard(_ sequence: Int, to shard: Int?) {
        if let work = pendingReplies.recordShardAndGetWorkUnits(shard: shard, of: sequence) {
            gateway.admissionControl.recordCommandShard(work, to: shard, &admissionControlLoad)
        }
    }

    /// Supplies the answer for a reserved position, and writes all replies that no longer wait for an earlier one.
    func fillReplySlot(_ sequence: Int, _ answer: PendingReplyRing.Answer) {
        if case .fromCommandService(.failed(let failure)) = answer { gateway.latencyRecorder.recordFailure(failure) }
        if sequence == requestsHeldUntilReplySequence { requestsHeldUntilReplySequence = nil }
        // Fast path: most answers arrive in order, and can be written immediately instead of being stored in their slot.
        if let slot = pendingReplies.popIfOldestAndUnanswered(sequence) {
            recordCommandCompletion(of: slot.command)
            write(answer, for: slot)
        } else {
            recordCommandCompletion(of: pendingReplies.storeAnswer(sequence, with: answer))
        }
        while let slot = pendingReplies.popOldestIfAnswered() { write(slot.answer, for: slot) }
        if sequence == pushesHeldUntilReplySequence {
            pushesHeldUntilReplySequence = nil
            if !isHoldingBackPushes { releaseHeldPushes() }
        }
    }

    private func recordCommandCompletion(of command: CommandInFlight?) {
        guard let command else { return }
        gateway.admissionControl.removeCommandLoad(command, &admissionControlLoad)
        gateway.latencyRecorder.recordCompletedCommand(command, client, mayReuseClockReading: gateway.scheduler.hasReadyConnections)
    }

    private func write(_ answer: PendingReplyRing.Answer, for slot: PendingReplyRing.Slot) {
        defer { if let tracked = slot.trackingState, let client { writeInvalidations(after: tracked, client) } }
        guard !slot.isSuppressed else { return }
        let start = output.currentChunk.readableBytes
        output.currentChunk.write(answer, in: slot.replyForm, as: slot.protocolVersion)
        if let command = slot.command, output.currentChunk.getInteger(at: output.currentChunk.readerIndex + start) == UInt8(ascii: "-") {
            gateway.latencyRecorder.countErrorReply(
                output.currentChunk.readableBytesView.dropFirst(start + 1), command: command.statisticsIndex)
        }
        output.startNewChunkIfFull()
    }

    private func writeInvalidations(after command: CommandTrackingState, _ client: ClientState) {
        for keys in command.invalidationsAfterReply(client, gateway) {
            guard let mode = client.tracking else { return }
            if mode.redirectClientID == nil, client.protocolVersion == .resp3 {
                output.currentChunk.write(.invalidation(of: keys), as: .resp3)
            } else {
                gateway.withClientDirectory { $0.invalidate(keys, for: client.id) }
            }
        }
    }

    // MARK: - Replies that are known immediately

    /// Queues a finished reply behind those of all earlier requests. It is written immediately if none of them is pending.
    func append(_ reply: Reply, _ version: ProtocolVersion) {
        // `CLIENT REPLY` does not suppress pushes.
        let isPush: Bool = if case .push = reply { true } else { false }
        if isReplySuppressed, !isPush { return }
        if pendingReplies.isEmpty {
            output.currentChunk.write(reply, as: version)
            output.startNewChunkIfFull()
        } else {
            _ = pendingReplies.append(PendingReplyRing.Slot(replyForm: .value, protocolVersion: version, answer: .fromGateway(reply)))
        }
    }

    /// Writes a bulk string, or null, directly to the output.
    func append(string: UnsafeRawBufferPointer?, _ version: ProtocolVersion) {
        assert(pendingReplies.isEmpty, "an inline reply overtakes no reply that is owed")
        if let string { output.currentChunk.writeBulk(string) } else { output.currentChunk.write(.null, as: version) }
        output.startNewChunkIfFull()
    }

    /// Writes an encoded push, such as a Pub/Sub message, without waiting for the replies to commands in flight.
    func push(_ message: ByteBuffer) {
        if isHoldingBackPushes || pushesHeldUntilReplySequence != nil {
            heldPushes.writeImmutableBuffer(message)
        } else {
            output.currentChunk.writeImmutableBuffer(message)
            output.startNewChunkIfFull()
        }
    }

    /// Holds Pub/Sub messages back until `releaseHeldPushes`, so that a client gets the reply to its `PUBLISH` before its own copy of the
    /// message. Returns true if they were being held back already. The caller must then leave the release to whoever began to hold them.
    func holdPushesAndGetWasHolding() -> Bool { exchange(&isHoldingBackPushes, with: true) }

    func releaseHeldPushes() {
        isHoldingBackPushes = false
        if heldPushes.readableBytes > 0 { push(exchange(&heldPushes, with: ByteBuffer())) }
    }

    // MARK: - Closing the connection

    /// Tells admission control that all unanswered commands have ended, because the connection is closing. Some of them were never sent,
    /// and so would never end by being answered. It must be called only once, or their load would be subtracted twice.
    func releaseAdmissionControlLoad() {
        for command in pendingReplies.unansweredCommands { gateway.admissionControl.removeCommandLoad(command, &admissionControlLoad) }
    }

    func discardOutput() {
        output = ClientOutputBuffer(chunkBytesMax: 0)
        heldReplies.discardReplies()
        heldReplies.readsToRepeat = []
    }
}
