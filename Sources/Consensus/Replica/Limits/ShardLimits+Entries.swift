import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Limits on the size of log entries and of their answers (docs/internals/sizes.md).
extension ShardLimits {
    /// Writes two limits into the command: on the size of its answer, and on the work that a replica spends on it in one go. If the sending
    /// node, `origin`, has a table, the answer may be larger: that node computes it itself, so no message has to carry it.
    func addAnswerAndWorkLimits(to command: inout [UInt8], of origin: NodeID, in configuration: Configuration?, at level: FeatureLevel) {
        let hasTable = configuration?.members.contains { $0.node == origin && !$0.isWitness } ?? false
        // A read that goes through the log, as between a pipeline's writes, gets the same size limit as other reads. Subtracting one byte
        // marks a read from a node without a table. The replicas then know that they have to compute the answer for that node, even if that
        // takes long.
        let isRead = SessionCommand.isReadOnly(command)
        let bytesMax =
            hasTable ? Outcome.bytesMax + Outcome.overshootBytesMax : isRead ? remoteReadAnswerBytesMax - 1 : remoteWriteAnswerBytesMax
        // Give reads a low work limit, to waste little: a read that exceeds it is run again from the start on another thread, and every
        // replica has then done the work up to the limit for nothing.
        let workMax = isRead ? workUnitsPerStepMax / 2 + 1 : workUnitsPerLogEntryMax
        SessionCommand.add(
            answerBytesMax: UInt32(clamping: bytesMax), workMax: workMax, rules: EntryRules(level: level.rawValue), to: &command)
    }

    /// Whether a command of this size can be sent and replicated. An entry that no message can carry would stop its shard.
    package func allowsCommand(encodedByteCount: Int) -> Bool { encodedByteCount <= encodedCommandBytesMax }

    /// Whether a long transaction's outcome is small enough to replicate. With nearby replicas, that costs less than computing it again.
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
