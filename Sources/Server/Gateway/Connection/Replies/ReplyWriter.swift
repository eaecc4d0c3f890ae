import DecreeCommands
import DecreeInvariants
import DecreeRESP
import DecreeRESPWriter
import DecreeReplica
import NIOCore

/// Encodes a connection's replies into its output, in the order of their requests. A command counts in `Admission` from the reservation
/// of its reply until its answer.
///
/// This is a class because it is reentrant: writing a reply may push an invalidation to the same connection.
final class ReplyWriter {
    /// Whether `CLIENT REPLY` suppresses the reply to the current action. It is decided once for each action and remembered, since deciding
    /// uses up a `SKIP`.
    private enum Suppression {
        case noAction
        case dispatching(isSilent: Bool)
        /// The action has to wait, and is dispatched again later.
        case deferred(isSilent: Bool)
    }

    var ring = ReplyRing()
    /// The client that gets these replies. Nil until the gateway has admitted the connection.
    var client: ClientState?
    private(set) var output: ReplyOutput
    /// The sequence number of the reply that is owed to a transaction which subscribes. Messages are held until it is written, since a
    /// RESP2 client would take one for that reply.
    private var subscribingSequence: Int?
    /// The sequence number of the reply to a request whose effects later requests have to see. The connection takes no request until that
    /// reply has come.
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

    // MARK: - Actions

    func beginAction(of client: ClientState) {
        let isSilent: Bool = if case .deferred(let isSilent) = suppression { isSilent } else { client.takeReplySuppression() }
        suppression = .dispatching(isSilent: isSilent)
    }

    func endAction(isDeferred: Bool) { suppression = isDeferred ? .deferred(isSilent: isReplySuppressed) : .noAction }

    // MARK: - Replies that come later

    /// Reserves a slot for a command's reply, counts the command in `Admission`, and returns the slot's sequence number.
    func reserve(for command: consuming CommandInFlight, _ form: ReplyForm, _ version: ProtocolVersion) -> Int {
        if command.work > 0 { gateway.admission.commandBegan(command.work, &admissionShare) }
        return ring.append(
            ReplyRing.Slot(form: form, version: version, answer: .waiting, isSuppressed: isReplySuppressed, command: command))
    }

    /// Reserves a slot for a reply that the gateway makes itself, and returns the slot's sequence number.
    func reserve(_ version: ProtocolVersion) -> Int {
        ring.append(ReplyRing.Slot(form: .value, version: version, answer: .waiting, isSuppressed: isReplySuppressed))
    }

    func holdRequests(until sequence: Int) { barrierSequence = sequence }
    func holdPushes(until sequence: Int) { subscribingSequence = sequence }

    func commandRouted(_ sequence: Int, to shard: Int?) {
        if let work = ring.set(shard: shard, of: sequence) { gateway.admission.commandRouted(work, to: shard, &admissionShare) }
    }

    /// Fills a reserved reply, and writes all replies that no longer wait for an earlier one.
    func fill(_ sequence: Int, _ answer: ReplyRing.Answer) {
        if case .service(.failed(let failure)) = answer { gateway.clock.recordFailure(failure) }
        if sequence == barrierSequence { barrierSequence = nil }
        // Fast path: most answers are for the oldest reply owed, and are written without being stored in the ring.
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

    /// Appends a reply behind all replies that are owed.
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

    /// Writes an encoded message ahead of the replies that are owed.
    func push(_ message: ByteBuffer) {
        if holdsPushes || subscribingSequence != nil {
            heldPushes.writeImmutableBuffer(message)
        } else {
            output.openChunk.writeImmutableBuffer(message)
            output.closeChunkIfFull()
        }
    }

    /// Keeps messages back until `releasePushes`, so that a client gets its own message after the reply to the command that published it.
    /// Returns true if they were being held already, in which case the outer caller releases them.
    func holdPushes() -> Bool { exchange(&holdsPushes, with: true) }

    func releasePushes() {
        holdsPushes = false
        if heldPushes.readableBytes > 0 { push(exchange(&heldPushes, with: ByteBuffer())) }
    }

    // MARK: - Closing

    /// Removes the work of all unanswered commands from `Admission` when the connection closes, since some of them were never sent and get
    /// no answer. A second call would subtract the same work again.
    func releaseAdmission() {
        for command in ring.waitingCommands { gateway.admission.commandEnded(command, &admissionShare) }
    }

    func discardOutput() { output = ReplyOutput(chunkBytesMax: 0) }
}
