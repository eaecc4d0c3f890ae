import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeShardState

extension FeatureLevel {
    /// The largest command that is allowed below feature level 3. Release 0.2.0 takes 8 MiB by an estimate that leaves out some fields, so
    /// this limit has a margin for those.
    private static let legacyCommandBytesMax = 9 << 20

    /// The lowest feature level at which every replica handles the command correctly. A key outside the first database needs level 2, since
    /// release 0.1.0 does not count such keys. An escaped key, a long first key or a very large command needs level 3, since release 0.2.0
    /// lists an escaped key with its escape, and can't read those entries.
    package init(neededFor command: Command) {
        let keys = command.keys.all
        self = FeatureLevel(rawValue: command.neededLevel)
        if keys.contains(where: { Database(of: $0) != .first }) { self = max(self, .v2) }
        if keys.contains(where: Database.isEscaped) || command.byteCount > Self.legacyCommandBytesMax { self = max(self, .v3) }
        if case .mutation(let mutation) = command, mutation.hasLongFirstKey { self = max(self, .v3) }
    }

    package func allows(_ command: Command) -> Bool { self >= .newest || self >= FeatureLevel(neededFor: command) }
}
