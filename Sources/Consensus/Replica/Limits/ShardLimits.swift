import DecreeCommands
package import DecreePaxos
import DecreeShardState

/// The limits on one shard's queues, commands and answers on one node. If a queue is full, the client is told that nothing happened, and to
/// try again.
package struct ShardLimits: Hashable, Sendable {
    /// The limit on proposals that wait for the leader's next batch. This and the leader's other limits leave enough capacity for eight
    /// nodes, each sending as many commands as its own limits allow.
    package var queuedProposalsMax = 32768
    package var queuedProposalBytesMax = 192 << 20
    /// The size limit of an encoded command. It leaves enough space for the other fields of a message.
    package var encodedCommandBytesMax: Int = (65 << 20) - (64 << 10)
    /// The limit on reads that wait for the table, or for a quorum to confirm leadership.
    package var readsWaitingAtReplicaMax = 32768
    /// The largest answer to a read that one node sends another, in bytes. It is below the size limit of a message between nodes.
    package var remoteReadAnswerBytesMax = Outcome.bytesMax + Outcome.overshootBytesMax
    /// The largest answer to a write that the leader sends to a node without a table.
    package var remoteWriteAnswerBytesMax: Int = 15 << 20
    /// The limit on unanswered writes from this node's clients. It is lower than the number of outcomes that a shard remembers for each
    /// session, so that every retry finds its outcome.
    package var unansweredClientWritesMax = 8000
    package var unansweredClientReadsMax = 16384
    /// The limit on procedures, such as scripts, that wait to run at the leader.
    package var queuedProceduresMax = 4096
    /// The limit on a script's Lua instructions, roughly counted, while it runs on the table's thread. This many take about 10 ms.
    package var procedureInstructionsMax: Int = 1_000_000
    /// The largest outcome of a long transaction that is put into the log if the quorum is far away. The replicas compute a larger outcome
    /// themselves, since sending it over a narrow link between datacenters would hold up all writes.
    package var loggedOutcomeBytesMax: Int = 256 << 10
    /// A long command is applied in steps, so that other commands can run in between. This is the work limit of one step, in units of about
    /// a microsecond. The command's first entry gets twice as much, so that fewer commands need steps.
    package var workUnitsPerStepMax: UInt16 = 12_000
    /// The most elements of a collection that one read fetches, when a split or merge copies keys to another shard.
    package var keyMoveElementsPerReadMax = 4096
    /// The most bytes of rows in one log entry, when a split or merge copies keys to another shard. `TransferStepSize` raises this while
    /// clients wait for the copy.
    package var keyMoveBytesPerEntryMax: Int = 256 << 10
    /// How long a node's session with the shard lasts without a command, measured by the timestamps of log entries. The node renews an idle
    /// session after a third of this time.
    package var sessionTimeToLive = TimeSpan.milliseconds(600_000)

    package var logSlotsKeptForCatchUp = 65_536

    /// How long the leader holds a node's request for a blocking command such as `BLPOP`. It then answers even if no element has come, and
    /// the node asks again. Otherwise the node could not detect a lost request.
    package static let blockingLongPollTimeout: TimeSpan = .milliseconds(4000)

    package init() {}

    var workUnitsPerLogEntryMax: UInt16 { UInt16(clamping: 2 * Int(workUnitsPerStepMax)) }
}
