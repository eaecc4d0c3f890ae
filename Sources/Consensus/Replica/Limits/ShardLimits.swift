import DecreeCommands
package import DecreePaxos
import DecreeShardState

/// The limits of one shard's queues on one node. Beyond them the client is told that nothing happened, and to try again.
package struct ShardLimits: Hashable, Sendable {
    /// Proposals that wait for the leader's next batch. The leader's limits leave room for what the gateways of eight nodes admit.
    package var proposalsMax = 32768
    package var proposalBytesMax = 192 << 20
    /// The largest command in its byte form. With the fields around it, it fits into a message from release 0.3.0 on.
    package var encodedBytesMax: Int = (65 << 20) - (64 << 10)
    /// The same for every release, and so below feature level 3.
    package static let earlierEncodedBytesMax: Int = (16 << 20) - 1024
    /// Reads that wait for the table or for a proof of leadership.
    package var readsMax = 32768
    /// The largest answer that one node sends another, in bytes. It is smaller than a message between nodes may be.
    package var remoteAnswerBytesMax = Outcome.bytesMax + Outcome.excessBytes
    /// The same for a write of a node without a table, which may run an earlier release.
    package var remoteOutcomeBytesMax: Int = ServiceMessage.earlierAnswerBytesMax
    /// Commands of this node's clients that wait for an answer. This is below the number that a session may hold.
    package var writesMax = 8000
    package var queriesMax = 16384
    /// Procedures that wait to run at the leader.
    package var proceduresMax = 4096
    /// What a procedure may do on the table's thread. A step is about one instruction of Lua, so these take about 10 ms.
    package var procedureStepsMax: Int = 1_000_000
    /// A slow script changes threads four times for each trip to the table. After so many it gets a view, which may wait for a commit.
    package var threadSwitchesBeforeView = 128
    /// The `Work` of one step of a long command, about 12 ms. The command's own entry may do twice as much, so that fewer need steps.
    package var stepWorkMax: UInt16 = 12_000
    /// Elements of a collection that are read at once while keys move to another shard.
    package var movedElementsMax = 4096
    /// The bytes of rows that one entry moves, unless clients wait for it (`StepSize`).
    package var movedBytesMax: Int = 256 << 10
    /// How long the node's session lives without a command, by the log's stamps. The client keeps an idle session alive after a third of
    /// it.
    package var sessionTimeToLive = TimeSpan.milliseconds(600_000)

    /// Chosen slots that stay in the log for replicas that fall behind.
    package var logTailSlots = 65_536

    /// The leader answers a blocked client's node after this time, and the node asks again. Otherwise it could not detect a lost request.
    package static let longPollTime: TimeSpan = .milliseconds(4000)

    package init() {}

    var entryWorkMax: UInt16 { UInt16(clamping: 2 * Int(stepWorkMax)) }
}
