import Commands
import Invariants
import NIOCore
import Paxos
import RESP
import Replica
import Rows

/// The replies that a connection owes, in the order of their requests. The ring grows up to the limit on outstanding commands.
struct ReplyRing {
    enum Answer: Sendable {
        case waiting
        case service(ServiceReply)
        case reply(Reply)
        /// A long reply, as the client gets it.
        case encoded(ByteBuffer)
        /// `EXEC`: the reply to each command.
        case transaction([Outcome], [TransactionReply])
    }

    struct Slot {
        let form: ReplyForm
        /// The protocol version that was in use when the request came.
        let version: ProtocolVersion
        var answer: Answer
        /// The client wants no reply.
        var isSilent = false
        /// Nil where the answer was known at once.
        var command: CommandUnderway?
        /// Nil unless the client tracks keys.
        var tracked: TrackedCommand?
    }

    private var slots: [Slot?] = []
    /// The sequence of the oldest reply owed. Sequences number a connection's slots from 0.
    private var head = 0
    private(set) var count = 0
    /// The approximate size in memory of the answers that wait for earlier ones.
    private(set) var heldBytes = 0

    var isEmpty: Bool { count == 0 }
    var nextSequence: Int { head + count }

    /// Takes the next slot and returns its sequence.
    mutating func append(_ slot: Slot) -> Int {
        if count == slots.count { grow() }
        let sequence = nextSequence
        slots[sequence & (slots.count - 1)] = slot
        count += 1
        if case .reply(let reply) = slot.answer { heldBytes += reply.byteCount }
        return sequence
    }

    /// Whether the answer to this sequence is still missing.
    func isWaiting(_ sequence: Int) -> Bool {
        guard sequence >= head, sequence < head + count, case .waiting? = slots[sequence & (slots.count - 1)]?.answer else {
            return false
        }
        return true
    }

    mutating func track(_ command: TrackedCommand, of sequence: Int) { slots[sequence & (slots.count - 1)]?.tracked = command }

    /// That of the oldest reply owed.
    var firstTracked: TrackedCommand? { count > 0 ? slots[head & (slots.count - 1)]?.tracked : nil }

    /// Nil if its answer has come.
    func waitingSlot(_ sequence: Int) -> Slot? { isWaiting(sequence) ? slots[sequence & (slots.count - 1)] : nil }

    /// Whether all earlier replies have been written.
    func isFirst(_ sequence: Int) -> Bool { count > 0 && sequence == head }

    /// Returns what has been answered.
    mutating func fill(_ sequence: Int, with answer: Answer) -> CommandUnderway? {
        invariant(isWaiting(sequence), "a command is answered once")
        slots[sequence & (slots.count - 1)]?.answer = answer
        heldBytes += answer.byteCount
        return slots[sequence & (slots.count - 1)]?.command
    }

    /// Says which shard a command concerns, and returns its work. Nil if it has been answered already, or has a shard.
    mutating func set(shard: Int?, of sequence: Int) -> Int? {
        guard isWaiting(sequence), slots[sequence & (slots.count - 1)]?.command?.shard == nil else { return nil }
        slots[sequence & (slots.count - 1)]?.command?.shard = shard
        return slots[sequence & (slots.count - 1)]?.command?.work
    }

    var waitingCommands: [CommandUnderway] { (head..<head + count).filter(isWaiting).compactMap { slots[$0 & (slots.count - 1)]?.command } }

    /// Removes the slot of this sequence if it is the oldest one. Its reply can then be written at once, and need not be kept.
    mutating func popWaiting(_ sequence: Int) -> Slot? {
        guard count > 0, sequence == head, let slot = slots[head & (slots.count - 1)], case .waiting = slot.answer else { return nil }
        slots[head & (slots.count - 1)] = nil
        head += 1
        count -= 1
        return slot
    }

    /// Removes and returns the oldest reply owed, if its answer has come.
    mutating func popAnswered() -> Slot? {
        guard count > 0, let slot = slots[head & (slots.count - 1)] else { return nil }
        if case .waiting = slot.answer { return nil }
        slots[head & (slots.count - 1)] = nil
        heldBytes -= slot.answer.byteCount
        head += 1
        count -= 1
        return slot
    }

    private mutating func grow() {
        var larger = [Slot?](repeating: nil, count: max(4, slots.count * 2))
        for sequence in head..<head + count {
            larger[sequence & (larger.count - 1)] = slots[sequence & (slots.count - 1)]
        }
        slots = larger
    }

}

extension ReplyRing.Answer {
    var byteCount: Int {
        switch self {
        case .waiting: 0
        case .service(let reply): reply.byteCount
        case .reply(let reply): reply.byteCount
        case .encoded(let bytes): bytes.readableBytes
        case .transaction(let outcomes, _): ServiceReply.outcome(.transaction(outcomes)).byteCount
        }
    }
}
