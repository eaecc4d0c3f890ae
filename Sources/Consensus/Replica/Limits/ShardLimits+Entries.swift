import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Limits on the size of log entries and of their answers (docs/internals/sizes.md).
extension ShardLimits {
    /// Writes two limits into the command: the size of its answer, and the work that a replica may spend on it in one step. The answer may
    /// be larger if the sending node, `origin`, has a table: that node computes the answer itself, so no message has to carry it.
    func addAnswerAndWorkLimits(to command: inout [UInt8], of origin: NodeID, in configuration: Configuration?, at level: FeatureLevel) {
        let hasTable = configuration?.members.contains { $0.node == origin && !$0.isWitness } ?? false
        // A read that goes through the log, as between a pipeline's writes, gets the same size limit as other reads. If its node has no
        // table, the limit is one byte lower. That odd value tells the replicas to compute the answer for that node, even if it takes long.
        let isRead = SessionCommand.isReadOnly(command)
        let bytesMax =
            hasTable ? Outcome.bytesMax + Outcome.overshootBytesMax : isRead ? remoteReadAnswerBytesMax - 1 : remoteWriteAnswerBytesMax
        // Give reads a low work limit. A read that exceeds it starts over on another thread, so on every replica the work up to the limit
        // is wasted.
        let workMax = isRead ? workUnitsPerStepMax / 2 + 1 : workUnitsPerLogEntryMax
        SessionCommand.add(
            answerBytesMax: UInt32(clamping: bytesMax), workMax: workMax, rules: EntryRules(level: level.rawValue), to: &command)
    }

    /// Whether a command of this size can be sent and replicated. An entry that no message can carry would stop its shard.
    package func allowsCommand(encodedByteCount: Int) -> Bool { encodedByteCount <= encodedCommandBytesMax }

    /// Whether a long transaction's outcome is small enough to put into the log, so that the replicas need not compute it themselves. The
    /// limit is higher if they are nearby.
    func mayLogOutcome(byteCount: Int, areReplicasNearby: Bool) -> Bool {
        byteCount <= loggedOutcomeBytesMax * (areReplicasNearby ? 32 : 1)
    }

    /// Returns the commands that remove these expired keys, several if one would be too large. Without keys it returns one command, which
    /// only carries `time` into the log.
    func removalCommands(ofExpiredKeys keys: [[UInt8]], at time: UInt64) -> [[UInt8]] {
        let command = SessionCommand(
            session: .none, sequence: 0, answeredBelow: 0, mutation: .removeExpired(keys: keys, skipsUsed: true), time: time,
            workMax: workUnitsPerStepMax
        ).bytes
        guard keys.count > 1, !allowsCommand(encodedByteCount: command.count) else { return [command] }
        return removalCommands(ofExpiredKeys: Array(keys[..<(keys.count / 2)]), at: time)
            + removalCommands(ofExpiredKeys: Array(keys[(keys.count / 2)...]), at: time)
    }
}
