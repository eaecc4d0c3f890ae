import DecreeCommands
import DecreeInvariants
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
import NIOCore

/// Encodes a connection's replies into its output buffer, in the order of their requests. It also tells admission control when each command
/// begins and ends.
///
/// This is a class because it is reentrant: writing a reply may push an invalidation to the same connection.
final class ReplyWriter {
    /// Whether `CLIENT REPLY OFF` or `SKIP` suppresses the reply to the current request. The decision is remembered while the request
    /// waits, because making it a second time would use up another skipped reply.
    private enum Suppression {
        case noAction
        case dispatching(isSilent: Bool)
        /// The request has to wait for earlier commands. It keeps its decision for when it is dispatched again.
        case deferred(isSilent: Bool)
    }

    var ring = ReplyRing()
    /// The client that gets these replies. Nil until the gateway has admitted the connection.
    var client: ClientState?
    private(set) var output: ReplyOutput
    /// The sequence number of the pending reply to an `EXEC` that contains a `SUBSCRIBE`. Pub/Sub messages are held back until that reply
    /// is written, since a RESP2 client would mistake a message for it.
    private var subscribingSequence: Int?
    /// The sequence number of a pending reply that all later requests have to wait for, because its request may change the connection's
    /// state, as a `SELECT` within `MULTI` does.
    private(set) var barrierSequence: Int?

    private let gateway: Gateway
    private var admissionShare = Admission.ConnectionShare()
    private var suppression: Suppression = .noAction
    private var holdsPushes: Bool = false
    private var heldPushes = ByteBuffer()

    init(_ gateway: Gateway) {
        self.gateway = gateway
        output = ReplyOutput(chunkBytesMax: gateway.limits.channelBufferBytes)
    }

    /// The size of the replies and messages that are held in memory for the client.
    var heldBytes: Int { output.heldBytes + ring.heldBytes + heldPushes.readableBytes }

    /// Whether admission control lets the connection begin another command.
    var admitsCommand: Bool { gateway.admission.admits(admissionShare) }

    private var isReplySuppressed: Bool { if case .dispatching(let isSilent) = suppression { isSilent } else { false } }

    // MARK: - Suppressing replies for `CLIENT REPLY`

    func beginAction(of client: ClientState) {
        let isSilent: Bool = if case .deferred(let isSilent) = suppression { isSilent } else { client.takeReplySuppression() }
        suppression = .dispatching(isSilent: isSilent)
    }

    func endAction(isDeferred: Bool) { suppression = isDeferred ? .deferred(isSilent: isReplySuppressed) : .noAction }

    // MARK: - Replies that arrive asynchronously

    /// Reserves the next position in the order of replies for a command, and returns its sequence number. From now on, the command counts
    /// for admission control.
    func reserve(for command: consuming CommandInFlight, _ form: ReplyForm, _ version: ProtocolVersion) -> Int {
        if command.work > 0 { gateway.admission.commandBegan(command.work, &admissionShare) }
        return ring.append(
            ReplyRing.Slot(form: form, version: version, answer: .waiting, isSuppressed: isReplySuppressed, command: command))
    }

    /// Reserves the next position in the order of replies for a reply that the gateway makes itself, and returns its sequence number.
    func reserve(_ version: ProtocolVersion) -> Int {
        ring.append(ReplyRing.Slot(form: .value, version: version, answer: .waiting, isSuppressed: isReplySuppressed))
    }

    func holdRequests(until sequence: Int) { barrierSequence = sequence }
    func holdPushes(until sequence: Int) { subscribingSequence = sequence }

    func commandRouted(_ sequence: Int, to shard: Int?) {
        if let work = ring.set(shard: shard, of: sequence) { gateway.admission.commandRouted(work, to: shard, &admissionShare) }
    }

    /// Supplies the answer for a reserved position, and writes all replies that no longer wait for an earlier one.
    func fill(_ sequence: Int, _ answer: ReplyRing.Answer) {
        if case .service(.failed(let failure)) = answer { gateway.clock.recordFailure(failure) }
        if sequence == barrierSequence { barrierSequence = nil }
        // Fast path: most answers arrive in order, and can be written immediately instead of being stored in their slot.
        if let slot = ring.popWaiting(sequence) {
            recordCompletion(of: slot.command)
            write(answer, for: slot)
        } else {
            recordCompletion(of: ring.fill(sequence, with: answer))
        }
        while let slot = ring.popAnswered() { write(slot.answer, for: slot) }
        if sequence == subscribingSequence {
            subscribingSequence = nil
            if !holdsPushes { releasePushes() }
        }
    }

    private func recordCompletion(of command: CommandInFlight?) {
        guard let command else { return }
        gateway.admission.commandEnded(command, &admissionShare)
        gateway.clock.recordReply(command, client, isBatchScheduled: gateway.scheduler.isBatchScheduled)
    }

    private func write(_ answer: ReplyRing.Answer, for slot: ReplyRing.Slot) {
        defer { if let tracked = slot.trackedCommand, let client { writeInvalidations(after: tracked, client) } }
        guard !slot.isSuppressed else { return }
        let start: Int = output.openChunk.readableBytes
        output.openChunk.write(answer, in: slot.form, as: slot.version)
        if let command = slot.command, output.openChunk.getInteger(at: output.openChunk.readerIndex + start) == UInt8(ascii: "-") {
            gateway.clock.countError(output.openChunk.readableBytesView.dropFirst(start + 1), command: command.commandOrdinal)
        }
        output.closeChunkIfFull()
    }

    private func writeInvalidations(after command: TrackedCommand, _ client: ClientState) {
        for keys in command.invalidationsAfterReply(client, gateway) {
            guard let mode = client.tracking else { return }
            if mode.redirect == nil, client.protocolVersion == .resp3 {
                output.openChunk.write(.invalidation(of: keys), as: .resp3)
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
        if ring.isEmpty {
            output.openChunk.write(reply, as: version)
            output.closeChunkIfFull()
        } else {
            _ = ring.append(ReplyRing.Slot(form: .value, version: version, answer: .reply(reply)))
        }
    }

    /// Writes a bulk string, or null, directly to the output.
    func append(string: UnsafeRawBufferPointer?, _ version: ProtocolVersion) {
        invariant(ring.isEmpty, "an inline reply overtakes no reply that is owed")
        if let string { output.openChunk.writeBulk(string) } else { output.openChunk.write(.null, as: version) }
        output.closeChunkIfFull()
    }

    /// Writes an encoded push, such as a Pub/Sub message, without waiting for the replies to commands in flight.
    func push(_ message: ByteBuffer) {
        if holdsPushes || subscribingSequence != nil {
            heldPushes.writeImmutableBuffer(message)
        } else {
            output.openChunk.writeImmutableBuffer(message)
            output.closeChunkIfFull()
        }
    }

    /// Holds Pub/Sub messages back until `releasePushes`, so that a client gets the reply to its `PUBLISH` before its own copy of the
    /// message. Returns true if they were being held back already. The caller must then leave the release to whoever began to hold them.
    func holdPushes() -> Bool { exchange(&holdsPushes, with: true) }

    func releasePushes() {
        holdsPushes = false
        if heldPushes.readableBytes > 0 { push(exchange(&heldPushes, with: ByteBuffer())) }
    }

    // MARK: - Closing the connection

    /// Tells admission control that all unanswered commands have ended, because the connection is closing. Some of them were never sent,
    /// and so would never end by being answered. It must be called only once, or their load would be subtracted twice.
    func releaseAdmission() {
        for command in ring.waitingCommands { gateway.admission.commandEnded(command, &admissionShare) }
    }

    func discardOutput() { output = ReplyOutput(chunkBytesMax: 0) }
}
