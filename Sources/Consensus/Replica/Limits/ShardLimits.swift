import DecreeCommands
package import DecreePaxos
import DecreeShardState

/// The limits of one shard's queues on one node. Beyond them the client is told that nothing happened, and to try again.
package struct ShardLimits: Hashable, Sendable {
    /// The most proposals that may wait for the leader's next batch. The leader's limits are high enough for all that the gateways of eight
    /// nodes admit.
    package var proposalsMax = 32768
    package var proposalBytesMax = 192 << 20
    /// The largest encoded command. Together with the fields around it, it fits into a message of release 0.3.0 or later.
    package var encodedBytesMax: Int = (65 << 20) - (64 << 10)
    /// The largest encoded command that fits into a message of every release. This limit applies below feature level 3.
    package static let legacyEncodedBytesMax: Int = (16 << 20) - 1024
    /// The most reads that may wait for the table, or for a quorum to confirm leadership.
    package var readsMax = 32768
    /// The largest answer that one node sends another, in bytes. It is smaller than a message between nodes may be.
    package var remoteAnswerBytesMax = Outcome.bytesMax + Outcome.excessBytes
    /// The largest answer to a write from a node without a table. It is smaller because that node may run an earlier release.
    package var remoteOutcomeBytesMax: Int = ServiceMessage.earlierAnswerBytesMax
    /// The most writes of this node's clients that may wait for an answer. This is below the number of outcomes that a session can hold.
    package var writesMax = 8000
    package var queriesMax = 16384
    /// The most procedures that may wait to run at the leader.
    package var proceduresMax = 4096
    /// The most steps that a procedure may take on the table's thread. A step is about one Lua instruction, so these take about 10 ms.
    package var procedureStepsMax: Int = 1_000_000
    /// How many reads a slow script sends to the table's thread, at four thread switches each, before it gets a `RowsView` to read by
    /// itself. It does not get one sooner, because opening a view may have to wait for a commit.
    package var threadSwitchesBeforeView = 128
    /// The `Work` of one step of a long command, about 12 ms. The command's own entry may do twice as much, so that fewer need steps.
    package var stepWorkMax: UInt16 = 12_000
    /// The most elements of a collection in one read, while keys move to another shard.
    package var movedElementsMax = 4096
    /// The most bytes of rows that one entry moves to another shard. `StepSize` allows more while clients wait for the move.
    package var movedBytesMax: Int = 256 << 10
    /// How long the node's session lives without a command, by the log's stamps. The client renews an idle session after a third of this
    /// time.
    package var sessionTimeToLive = TimeSpan.milliseconds(600_000)

    /// How many chosen slots stay in the log for replicas that fall behind.
    package var logTailSlots = 65_536

    /// The leader answers a blocked client's node after this time even if no element has come, and the node asks again. Otherwise the node
    /// could not detect a lost request.
    package static let longPollTime: TimeSpan = .milliseconds(4000)

    package init() {}

    var entryWorkMax: UInt16 { UInt16(clamping: 2 * Int(stepWorkMax)) }
}
