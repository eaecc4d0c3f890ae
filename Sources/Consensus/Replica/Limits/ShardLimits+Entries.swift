import DecreeCommands
import DecreePaxos
import DecreeRows
import DecreeShardState

/// The sizes of what enters a log (docs/internals/sizes.md).
extension ShardLimits {
    /// Writes the limits of its answer and its work into the command. A node with a table gets the answer from there, so no message has to carry it.
    func add(to command: inout [UInt8], of origin: NodeID, in configuration: Configuration?, at level: FeatureLevel) {
        let hasTable = configuration?.members.contains { $0.node == origin && !$0.isWitness } ?? false
        // A pipeline's reads may answer as much as other reads. A limit below that of tables tells the leader to compute a long answer.
        let isRead: Bool = level >= .v5 && SessionCommand.isReadOnly(command)
        let bytesMax = hasTable ? Outcome.bytesMax + Outcome.excessBytes : isRead ? remoteAnswerBytesMax - 1 : remoteOutcomeBytesMax
        // A long read begins again on another thread, so every replica wastes this work on it.
        let workMax = isRead && level >= .v6 ? stepWorkMax / 2 + 1 : entryWorkMax
        SessionCommand.add(
            answerBytesMax: UInt32(clamping: bytesMax), workMax: workMax, rules: EntryRules(level: level.rawValue), to: &command)
    }

    /// Whether a command of this size can be sent and replicated. An entry that no message can carry would stop its shard.
    package func admits(encodedByteCount: Int) -> Bool { encodedByteCount <= encodedBytesMax }

    /// The leader's check, which also covers the effects of scripts and the proposals of older nodes. False if a replica could not receive
    /// or read the entry.
    func admits(proposal: [UInt8], at level: FeatureLevel) -> Bool {
        admits(encodedByteCount: proposal.count)
            && (level >= .v3 || proposal.count <= Self.earlierEncodedBytesMax && !SessionCommand.hasLongKey(proposal))
    }

    /// The commands that remove these expired keys. Without keys there is one, which only logs the time.
    func removals(of keys: [[UInt8]], at time: UInt64, level: FeatureLevel) -> [[UInt8]] {
        // A long first key needs feature level 3. The empty key can precede it, since only what has expired is removed.
        let isFirstLong = keys.first.map { $0.count > SessionCommand.keyBytesMax } ?? false
        let mutation = Mutation.removeExpired(keys: isFirstLong ? [[]] + keys : keys, skipsUsed: level >= .v4)
        let command = SessionCommand(
            session: .none, sequence: 0, answeredBelow: 0, mutation: mutation, time: time, workMax: level >= .v3 ? stepWorkMax : nil
        ).bytes
        guard keys.count > 1, !admits(proposal: command, at: level) else { return [command] }
        return removals(of: Array(keys[..<(keys.count / 2)]), at: time, level: level)
            + removals(of: Array(keys[(keys.count / 2)...]), at: time, level: level)
    }
}
