import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeShardState

/// The state of one pass in which a session's unanswered writes are sent to the leader. Their order is enforced in two places. The leader
/// accepts a message only if it has accepted the previous one, whose number the message carries. Replicas apply a logged command only after
/// its predecessor, whose number the command carries.
struct WriteSendPass {
    private static let initialPruneThreshold: Int = 1024

    /// The sequence number of the first write that this pass has not sent.
    var nextSequenceToSend: UInt64
    /// This pass does not resend writes below this sequence number, because the leader accepted them before it refused a later one as busy.
    /// A second copy would do harm if the session then expired: the client could no longer tell whether the write was applied.
    var skipResendBelowSequence: UInt64
    /// Non-nil if this pass resends only the writes of `connections`. It then skips the other connections' writes below the sequence number
    /// `sentBelow`, which were already sent.
    private var partialResendScope: (connections: Set<ConnectionID>, sentBelow: UInt64)?
    /// The sequence number at which the send window begins. Earlier writes do not count as in flight, because they are answered or the
    /// leader has reported them as queued.
    private(set) var sendWindowStartSequence: UInt64
    /// The sequence number of the write that was sent last, or 0.
    private var lastSentSequence: UInt64 = 0
    private var lastSequenceByConnection: [ConnectionID: UInt64] = [:]
    /// When `lastSequenceByConnection` has this many entries, those whose write has been answered are removed.
    private var connectionPruneThreshold: Int = initialPruneThreshold

    init(from first: UInt64, skipResendBelowSequence: UInt64 = 0) {
        nextSequenceToSend = first
        sendWindowStartSequence = first
        self.skipResendBelowSequence = skipResendBelowSequence
    }

    /// Returns the next pass, which resends only the writes of `connections`.
    func makePartialResendPass(from first: UInt64, for connections: Set<ConnectionID>) -> WriteSendPass {
        var next = WriteSendPass(from: first)
        next.partialResendScope = (connections, nextSequenceToSend)
        return next
    }

    /// Whether this pass leaves the write out, because an earlier pass has already sent it to the leader.
    func shouldSkipResend(_ write: PendingWrite, at number: UInt64) -> Bool {
        guard write.possiblyAppliedSendCount > 0 else { return false }
        return number < skipResendBelowSequence
            || partialResendScope.map { number < $0.sentBelow && !$0.connections.contains(write.connection) } == true
    }

    mutating func advanceSendWindowStart(in writes: PendingRequestRing<PendingWrite>) {
        sendWindowStartSequence = max(sendWindowStartSequence, writes.lowestUnansweredNumber)
        while sendWindowStartSequence < writes.nextNumber, writes[sendWindowStartSequence]?.isQueuedAtLeader != false {
            sendWindowStartSequence = writes.firstUnansweredNumber(from: sendWindowStartSequence + 1)
        }
        nextSequenceToSend = max(nextSequenceToSend, writes.lowestUnansweredNumber)
    }

    /// Records the write at `nextSequenceToSend` as sent. Returns the sequence numbers of its two predecessors, or 0 for none. `message` is
    /// the write that was sent just before it, and `command` is the write that replicas have to apply before it.
    ///
    /// Writes of different connections can overtake each other, so `command` is the previous write of the same
    /// connection. For the steps of a two-phase commit it is always 0, since their coordinator awaits each answer.
    ///
    /// `lastDeferred` is the connection's last write that is in the log but not executed yet, or 0. It is no longer in `writes`, but this
    /// write still must not overtake it.
    mutating func recordSend(
        _ write: PendingWrite, in writes: PendingRequestRing<PendingWrite>, lastDeferred: UInt64
    ) -> (
        message: UInt64, command: UInt64
    ) {
        let number = nextSequenceToSend
        invariant(writes[number] === write, "a run sends writes in the order of their sequence numbers")
        nextSequenceToSend += 1
        write.predecessorSequence = nil
        let message = lastSentSequence
        // Do not make a skipped write the predecessor of the next message. The leader may have applied that write meanwhile, and would then
        // refuse the message.
        if partialResendScope == nil || !shouldSkipResend(write, at: number) { lastSentSequence = number }
        guard write.completion != nil else { return (message, 0) }
        if case .twoPhase = write.mutation {
            write.predecessorSequence = 0
            return (message, 0)
        }
        if lastSequenceByConnection.count >= connectionPruneThreshold {
            lastSequenceByConnection = lastSequenceByConnection.filter { writes[$0.value] != nil }
            connectionPruneThreshold = max(2 * lastSequenceByConnection.count, Self.initialPruneThreshold)
        }
        let ofConnection = lastSequenceByConnection.updateValue(number, forKey: write.connection) ?? 0
        write.predecessorSequence = max(writes[ofConnection] == nil ? 0 : ofConnection, lastDeferred < number ? lastDeferred : 0)
        return (message, write.predecessorSequence ?? 0)
    }
}
