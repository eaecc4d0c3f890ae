import DecreeCommands
import DecreeInvariants
import DecreePaxos
import DecreeRESP
import DecreeReplica
import NIOCore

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

    /// A class, because a slot is looked at and changed many times, and each time would copy all of its references.
    final class Slot {
        let form: ReplyForm
        /// The protocol version that was in use when the request came.
        let version: ProtocolVersion
        fileprivate(set) var answer: Answer
        /// The client wants no reply.
        let isSilent: Bool
        /// Nil where the answer was known at once.
        fileprivate(set) var command: CommandInFlight?
        /// Nil unless the client tracks keys.
        var tracked: TrackedCommand?

        init(form: ReplyForm, version: ProtocolVersion, answer: Answer, isSilent: Bool = false, command: consuming CommandInFlight? = nil) {
            self.form = form
            self.version = version
            self.answer = answer
            self.isSilent = isSilent
            self.command = command
        }

        fileprivate var isWaiting: Bool { if case .waiting = answer { true } else { false } }
    }

    private var slots: [Slot?] = []
    /// The sequence of the oldest reply owed. Sequences number a connection's slots from 0.
    private(set) var head = 0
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

    /// Nil if the reply has been written.
    private subscript(sequence: Int) -> Slot? { sequence >= head && sequence < head + count ? slots[sequence & (slots.count - 1)] : nil }

    func track(_ command: TrackedCommand, of sequence: Int) { self[sequence]?.tracked = command }

    /// That of the oldest reply owed.
    var firstTracked: TrackedCommand? { self[head]?.tracked }

    /// Nil if its answer has come.
    func waitingSlot(_ sequence: Int) -> Slot? { self[sequence].flatMap { $0.isWaiting ? $0 : nil } }

    /// Returns what has been answered.
    mutating func fill(_ sequence: Int, with answer: Answer) -> CommandInFlight? {
        guard let slot = waitingSlot(sequence) else { violated("a command is answered once") }
        slot.answer = answer
        heldBytes += answer.byteCount
        return slot.command
    }

    /// Says which shard a command concerns, and returns its work. Nil if it has been answered already, or has a shard.
    func set(shard: Int?, of sequence: Int) -> Int? {
        guard let slot = waitingSlot(sequence), slot.command?.shard == nil else { return nil }
        slot.command?.shard = shard
        return slot.command?.work
    }

    var waitingCommands: [CommandInFlight] { (head..<head + count).compactMap { waitingSlot($0)?.command } }

    /// Removes the slot of this sequence if it is the oldest one. Its reply can then be written at once, and need not be kept.
    mutating func popWaiting(_ sequence: Int) -> Slot? { sequence == head && self[head]?.isWaiting == true ? popFirst() : nil }

    /// Removes and returns the oldest reply owed, if its answer has come.
    mutating func popAnswered() -> Slot? {
        guard self[head]?.isWaiting == false, let slot = popFirst() else { return nil }
        heldBytes -= slot.answer.byteCount
        return slot
    }

    private mutating func popFirst() -> Slot? {
        defer {
            head += 1
            count -= 1
        }
        return slots[head & (slots.count - 1)].take()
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
