import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRESP
import DecreeReplica
import NIOCore

/// A ring buffer with one slot for each reply that a connection owes its client, in the order of the requests. Answers arrive in any order,
/// and each waits in its slot until all earlier ones are written. The ring grows up to the limit on unanswered commands.
struct PendingReplyRing {
    enum Answer: Sendable {
        case notYetReceived
        case fromCommandService(ServiceReply)
        case fromGateway(Reply)
        /// A long reply that the `GatewayWorker` has already encoded as RESP.
        case encodedRESP(ByteBuffer)
        /// The answer to `EXEC`: the outcomes from the shard, and how to build the reply to each queued command.
        case transaction([Outcome], [QueuedCommandReply])
    }

    /// One reply that the connection owes its client. This is a class for speed: it is read and changed many times, and each copy of a
    /// struct would retain all of its references.
    final class Slot {
        let replyForm: ReplyForm
        /// The protocol version that was in use when the request came.
        let protocolVersion: ProtocolVersion
        fileprivate(set) var answer: Answer
        let isSuppressed: Bool
        /// What admission control and the statistics record about the command. Nil if the gateway makes the reply itself, without sending a
        /// command to a shard.
        fileprivate(set) var command: CommandInFlight?
        /// Decides which invalidations follow this reply. Nil unless the client uses `CLIENT TRACKING`.
        var trackingState: CommandTrackingState?

        init(
            replyForm: ReplyForm, protocolVersion: ProtocolVersion, answer: Answer, isSuppressed: Bool = false,
            command: consuming CommandInFlight? = nil
        ) {
            self.replyForm = replyForm
            self.protocolVersion = protocolVersion
            self.answer = answer
            self.isSuppressed = isSuppressed
            self.command = command
        }

        fileprivate var awaitsAnswer: Bool { if case .notYetReceived = answer { true } else { false } }
    }

    private var slots: [Slot?] = []
    /// The sequence number of the oldest reply that has not been written yet. A connection numbers its replies from 0.
    private(set) var oldestSequence = 0
    private(set) var count = 0
    /// The approximate memory used by answers that have arrived early, and wait until the replies before them are written.
    private(set) var storedAnswerBytes = 0

    var isEmpty: Bool { count == 0 }
    var nextSequence: Int { oldestSequence + count }

    mutating func append(_ slot: Slot) -> Int {
        if count == slots.count { growCapacity() }
        let sequence = nextSequence
        slots[sequence & (slots.count - 1)] = slot
        count += 1
        if case .fromGateway(let reply) = slot.answer { storedAnswerBytes += reply.byteCount }
        return sequence
    }

    /// The slot with this sequence number. Nil if its reply has been written already.
    private subscript(sequence: Int) -> Slot? {
        sequence >= oldestSequence && sequence < oldestSequence + count ? slots[sequence & (slots.count - 1)] : nil
    }

    func attachTrackingState(_ command: CommandTrackingState, of sequence: Int) { self[sequence]?.trackingState = command }

    /// The `CLIENT TRACKING` state of the oldest command whose reply has not been written, if it has any.
    var oldestSlotTrackingState: CommandTrackingState? { self[oldestSequence]?.trackingState }

    /// Returns the slot with this sequence number while it waits for its answer, and nil afterwards.
    func unansweredSlot(_ sequence: Int) -> Slot? { self[sequence].flatMap { $0.awaitsAnswer ? $0 : nil } }

    /// Stores an answer in its slot, and returns the record of the command that it answers.
    mutating func storeAnswer(_ sequence: Int, with answer: Answer) -> CommandInFlight? {
        guard let slot = unansweredSlot(sequence) else { violated("a command is answered once") }
        slot.answer = answer
        storedAnswerBytes += answer.byteCount
        return slot.command
    }

    /// Records the shard to which a command was sent. Returns the command's cost, which admission control then charges to that shard.
    /// Returns nil if the command has been answered already, or its shard is recorded already.
    func recordShardAndGetWorkUnits(shard: Int?, of sequence: Int) -> Int? {
        guard let slot = unansweredSlot(sequence), slot.command?.shardIndex == nil else { return nil }
        slot.command?.shardIndex = shard
        return slot.command?.admissionWorkUnits
    }

    var unansweredCommands: [CommandInFlight] { (oldestSequence..<oldestSequence + count).compactMap { unansweredSlot($0)?.command } }

    /// Removes and returns the slot with this sequence number if it is the oldest one and still waits. Its answer can then be written
    /// immediately, and need not be stored.
    mutating func popIfOldestAndUnanswered(_ sequence: Int) -> Slot? {
        sequence == oldestSequence && self[oldestSequence]?.awaitsAnswer == true ? popOldest() : nil
    }

    mutating func popOldestIfAnswered() -> Slot? {
        guard self[oldestSequence]?.awaitsAnswer == false, let slot = popOldest() else { return nil }
        storedAnswerBytes -= slot.answer.byteCount
        invariant(storedAnswerBytes >= 0, "an answer is subtracted with the size that was added for it")
        return slot
    }

    private mutating func popOldest() -> Slot? {
        defer {
            oldestSequence += 1
            count -= 1
        }
        return slots[oldestSequence & (slots.count - 1)].take()
    }

    private mutating func growCapacity() {
        var larger = [Slot?](repeating: nil, count: max(4, slots.count * 2))
        for sequence in oldestSequence..<oldestSequence + count {
            larger[sequence & (larger.count - 1)] = slots[sequence & (slots.count - 1)]
        }
        slots = larger
    }
}

extension PendingReplyRing.Answer {
    var byteCount: Int {
        switch self {
        case .notYetReceived: 0
        case .fromCommandService(let reply): reply.byteCount
        case .fromGateway(let reply): reply.byteCount
        case .encodedRESP(let bytes): bytes.readableBytes
        case .transaction(let outcomes, _): ServiceReply.outcome(.transaction(outcomes)).byteCount
        }
    }
}
