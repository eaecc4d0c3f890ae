import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeShardState

extension FeatureLevel {
    /// Release 0.2.0 takes commands of 8 MiB, by an estimate that leaves out some fields.
    private static let earlierCommandBytesMax = 9 << 20

    /// Tables of release 0.1.0 do not count the keys of other databases. Release 0.2.0 lists an escaped key with its escape, and can't read
    /// an entry with a long first key.
    package init(neededFor command: Command) {
        let keys = command.keys.all
        self = FeatureLevel(rawValue: command.neededLevel)
        if keys.contains(where: { Database(of: $0) != .first }) { self = max(self, .v2) }
        if keys.contains(where: Database.isEscaped) || command.byteCount > Self.earlierCommandBytesMax { self = max(self, .v3) }
        if case .mutation(let mutation) = command, mutation.hasLongFirstKey { self = max(self, .v3) }
    }

    package func allows(_ command: Command) -> Bool { self >= .newest || self >= FeatureLevel(neededFor: command) }
}
