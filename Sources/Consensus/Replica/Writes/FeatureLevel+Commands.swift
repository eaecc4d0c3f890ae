import DecreeCommands
package import DecreePaxos
import DecreeRows
package import DecreeShardState

extension FeatureLevel {
    /// The largest command that is allowed below feature level 3. Release 0.2.0 accepts commands of 8 MiB, but its count leaves out some
    /// fields. The extra MiB covers those, so that every command which it accepts is still allowed.
    private static let legacyCommandBytesMax = 9 << 20

    /// The lowest feature level at which every replica handles the command correctly. A key outside database 0 needs level 2, since release
    /// 0.1.0 does not count such keys. Level 3 is needed for a key that is stored with an escape suffix, which release 0.2.0 would show to
    /// clients. It is also needed for a very large command or a very long first key, which that release can't decode.
    package init(neededFor command: Command) {
        let keys = command.keys.all
        self = FeatureLevel(rawValue: command.neededLevel)
        if keys.contains(where: { Database(of: $0) != .first }) { self = max(self, .v2) }
        if keys.contains(where: Database.isEscaped) || command.byteCount > Self.legacyCommandBytesMax { self = max(self, .v3) }
        if case .mutation(let mutation) = command, mutation.hasLongFirstKey { self = max(self, .v3) }
    }

    package func allows(_ command: Command) -> Bool { self >= .newest || self >= FeatureLevel(neededFor: command) }
}
