import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// Limits on the size of log entries and of their answers (docs/internals/sizes.md).
extension ShardLimits {
    /// Writes limits on its answer's size and on its work into the command. If the `origin` node has a table, the answer may be larger:
    /// that node gets it from its own table, so no message has to carry it.
    func addLimits(to command: inout [UInt8], of origin: NodeID, in configuration: Configuration?, at level: FeatureLevel) {
        let hasTable = configuration?.members.contains { $0.node == origin && !$0.isWitness } ?? false
        // Reads that go through the log, as in a pipeline, may have answers as large as other reads. For a node without a table, the limit
        // is one byte less than a table's: that tells the leader to compute a long answer, since the node can't.
        let isRead: Bool = level >= .v5 && SessionCommand.isReadOnly(command)
        let bytesMax = hasTable ? Outcome.bytesMax + Outcome.excessBytes : isRead ? remoteAnswerBytesMax - 1 : remoteOutcomeBytesMax
        // Give reads a low work limit. A read that exceeds it starts again on another thread, so every replica has wasted that much work.
        let workMax = isRead && level >= .v6 ? stepWorkMax / 2 + 1 : entryWorkMax
        SessionCommand.add(
            answerBytesMax: UInt32(clamping: bytesMax), workMax: workMax, rules: EntryRules(level: level.rawValue), to: &command)
    }

    /// Whether a command of this size can be sent and replicated. An entry that no message can carry would stop its shard.
    package func admits(encodedByteCount: Int) -> Bool { encodedByteCount <= encodedBytesMax }

    /// Whether every replica can receive and decode this entry. The leader checks this itself, since the effects of scripts and the
    /// proposals of older nodes have passed no such check at a client.
    func admits(proposal: [UInt8], at level: FeatureLevel) -> Bool {
        admits(encodedByteCount: proposal.count)
            && (level >= .v3 || proposal.count <= Self.legacyEncodedBytesMax && !SessionCommand.hasLongKey(proposal))
    }

    /// Returns the commands that remove these expired keys, several if one would be too large. Without keys it returns one command, which
    /// only logs the time.
    func removalCommands(of keys: [[UInt8]], at time: UInt64, level: FeatureLevel) -> [[UInt8]] {
        // Put the empty key before a long first key, which would need feature level 3. That is harmless, since the command removes only
        // keys that have expired.
        let isFirstLong = keys.first.map { $0.count > SessionCommand.keyBytesMax } ?? false
        let mutation = Mutation.removeExpired(keys: isFirstLong ? [[]] + keys : keys, skipsUsed: level >= .v4)
        let command = SessionCommand(
            session: .none, sequence: 0, answeredBelow: 0, mutation: mutation, time: time, workMax: level >= .v3 ? stepWorkMax : nil
        ).bytes
        guard keys.count > 1, !admits(proposal: command, at: level) else { return [command] }
        return removalCommands(of: Array(keys[..<(keys.count / 2)]), at: time, level: level)
            + removalCommands(of: Array(keys[(keys.count / 2)...]), at: time, level: level)
    }
}
