import DecreePaxos
import DecreeSQLite

/// The membership configurations and replicated settings that a Paxos group has chosen up to some slot. Ledgers and snapshots store them in
/// SQL tables of the same form.
struct ConfigurationHistory: Hashable, Sendable {
    /// The chosen memberships of the group, ascending by configuration number.
    var configurations: [ChosenConfiguration] = []
    /// The replicated settings, such as the feature level, that the group has chosen, ascending by slot.
    var settings: [ChosenSettings] = []

    /// Whether the group currently has only one member. Damaged files then can't be repaired from a peer.
    var hasSingleMember: Bool { configurations.last?.configuration.members.count == 1 }

    static func read(_ connection: borrowing Connection) throws(StorageError) -> ConfigurationHistory {
        ConfigurationHistory(
            configurations: try MembershipTables.readConfigurations(connection), settings: try ReplicatedSettingsTable.read(connection))
    }

    func write(_ connection: borrowing Connection) throws(StorageError) {
        for configuration in configurations { try MembershipTables.write(configuration, connection) }
        for chosen in settings { try ReplicatedSettingsTable.write(chosen, connection) }
    }

    static func deleteAllRows(_ connection: borrowing Connection) throws(StorageError) {
        try connection.execute("DELETE FROM configurations; DELETE FROM replicated_settings")
    }

    /// Adds the configuration or settings of a chosen log entry, unless the record has them already. Other entries are ignored.
    mutating func addChosenEntry(_ row: SlottedEntry) {
        switch row.entry.content {
        case .configuration(let configuration):
            guard !configurations.contains(where: { $0.configuration.number == configuration.number }) else { return }
            configurations.append(ChosenConfiguration(slot: row.slot, configuration: configuration))
        case .settings(let settings):
            guard !self.settings.contains(where: { $0.slot == row.slot }) else { return }
            self.settings.append(ChosenSettings(slot: row.slot, settings: settings))
        case .noOperation, .command: break
        }
    }
}

/// Reads and writes the SQL table `replicated_settings`. It holds what the group has chosen for its feature level (the features that all
/// replicas support) and for Paxos's α (the slots until a new configuration takes effect).
enum ReplicatedSettingsTable {
    /// One stored row. Its feature level is a plain number, so that an error message can name a level that is newer than this program.
    struct Row {
        let slot: Slot
        let featureLevel: UInt16
        let paxosAlpha: Int
        let minimumRequiredRelease: String
    }

    static func write(_ chosen: ChosenSettings, _ connection: borrowing Connection) throws(StorageError) {
        let statement = try connection.prepare(
            "INSERT OR REPLACE INTO replicated_settings (slot, feature_level, alpha, release) VALUES (?1, ?2, ?3, ?4)")
        let level = chosen.settings.level
        try statement.run(with: chosen.slot.rawValue, Int64(level.rawValue), Int64(chosen.settings.alpha), level.release)
    }

    /// Returns the chosen settings, ascending by slot. Throws if a row is damaged, or if the group uses a feature level that is newer than
    /// this program. A starting node calls this before it writes anything.
    static func read(_ connection: borrowing Connection) throws(StorageError) -> [ChosenSettings] {
        guard let rows = try rows(connection) else { throw MembershipTables.damageError(connection.path) }
        if let newer = rows.last(where: { FeatureLevel(rawValue: $0.featureLevel) > .newest }) {
            let known = (1...FeatureLevel.newest.rawValue).map { FeatureLevel(rawValue: $0).release }
            let isRelease = newer.minimumRequiredRelease.split(separator: ".").count == 3
            guard isRelease, !known.contains(newer.minimumRequiredRelease) else { throw MembershipTables.damageError(connection.path) }
            throw StorageError(
                .newerVersion,
                "\(connection.path): its group uses feature level \(newer.featureLevel), and this decree supports levels up to \(FeatureLevel.newest): "
                    + "start decree \(newer.minimumRequiredRelease) or newer on it")
        }
        return rows.map {
            ChosenSettings(
                slot: $0.slot, settings: ReplicatedSettings(level: FeatureLevel(rawValue: $0.featureLevel), alpha: $0.paxosAlpha))
        }
    }

    /// Returns the rows, ascending by slot, or nil if one holds an invalid value. Returns no rows for a file of release 0.1.0 that was not
    /// upgraded, since it lacks this SQL table.
    static func rows(_ connection: borrowing Connection) throws(StorageError) -> [Row]? {
        guard try connection.hasTable("replicated_settings") else { return [] }
        return try connection.rowsIfAllValid("SELECT slot, feature_level, alpha, release FROM replicated_settings ORDER BY slot") { row in
            guard let slot = row.count(0), let level = UInt16(exactly: row.integer(1)), let alpha = row.count(2),
                1...UInt64(UInt32.max) ~= alpha
            else { return nil }
            return Row(slot: Slot(slot), featureLevel: level, paxosAlpha: Int(alpha), minimumRequiredRelease: row.text(3))
        }
    }
}
