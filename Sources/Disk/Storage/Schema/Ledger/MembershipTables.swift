import DecreePaxos
import DecreeSQLite

/// Reads and writes the members of the Paxos group. The SQL table `genesis` holds the founding members, and `configurations` each chosen
/// membership.
enum MembershipTables {
    static func write(genesis: [Configuration.Member], _ connection: borrowing Connection) throws(StorageError) {
        try connection.execute("DELETE FROM genesis")
        let statement = try connection.prepare("INSERT INTO genesis (node_id, incarnation, is_voter) VALUES (?1, ?2, ?3)")
        for member in genesis {
            try statement.run(with: Int64(member.node.rawValue), member.incarnation.description, Int64(member.isVoter ? 1 : 0))
        }
    }

    static func write(_ chosen: ChosenConfiguration, _ connection: borrowing Connection) throws(StorageError) {
        let statement = try connection.prepare(
            "INSERT OR REPLACE INTO configurations (slot, number, node_id, incarnation, is_voter) VALUES (?1, ?2, ?3, ?4, ?5)")
        for member in chosen.configuration.members {
            try statement.run(
                with: chosen.slot.rawValue, chosen.configuration.number, Int64(member.node.rawValue), member.incarnation.description,
                Int64(member.isVoter ? 1 : 0))
        }
    }

    static func readFoundingMembers(_ connection: borrowing Connection) throws(StorageError) -> [Configuration.Member] {
        guard let found = try foundingMembersIfValid(connection) else { throw damageError(connection.path) }
        return found
    }

    /// Returns the chosen configurations, ascending by number. Throws if a row holds an invalid value.
    static func readConfigurations(_ connection: borrowing Connection) throws(StorageError) -> [ChosenConfiguration] {
        guard let found = try configurationsIfValid(connection) else { throw damageError(connection.path) }
        return found
    }

    /// Computes the checksum over the stored rows of `genesis`, `configurations` and `replicated_settings`. Returns nil if a row holds an
    /// invalid value.
    static func checksum(_ connection: borrowing Connection) throws(StorageError) -> UInt64? {
        guard let genesis = try foundingMembersIfValid(connection), let configurations = try configurationsIfValid(connection),
            let settings = try ReplicatedSettingsTable.rows(connection)
        else { return nil }
        return LedgerChecksum.of(genesis: genesis, configurations: configurations, settings: settings)
    }

    static func damageError(_ path: String) -> StorageError {
        .ledgerDamaged(path, "the members' rows are not what this program wrote")
    }

    private static func foundingMembersIfValid(_ connection: borrowing Connection) throws(StorageError) -> [Configuration.Member]? {
        try connection.rowsIfAllValid("SELECT node_id, incarnation, is_voter FROM genesis ORDER BY node_id") {
            Configuration.Member($0, from: 0)
        }
    }

    private static func configurationsIfValid(_ connection: borrowing Connection) throws(StorageError) -> [ChosenConfiguration]? {
        let select = "SELECT slot, number, node_id, incarnation, is_voter FROM configurations ORDER BY number, node_id"
        let rows = try connection.rowsIfAllValid(select) { row -> (slot: Slot, number: UInt64, member: Configuration.Member)? in
            guard let slot = row.count(0), let number = row.count(1), let member = Configuration.Member(row, from: 2) else { return nil }
            return (Slot(slot), number, member)
        }
        guard let rows else { return nil }
        var configurations: [ChosenConfiguration] = []
        var start = rows.startIndex
        while start < rows.endIndex {
            let end = rows[start...].firstIndex { $0.number != rows[start].number } ?? rows.endIndex
            let configuration = Configuration(number: rows[start].number, members: rows[start..<end].map(\.member))
            configurations.append(ChosenConfiguration(slot: rows[start].slot, configuration: configuration))
            start = end
        }
        return configurations
    }
}

extension Configuration.Member {
    fileprivate init?(_ row: borrowing Statement, from column: Int32) {
        guard let node = UInt16(exactly: row.integer(column)), let incarnation = UInt64(row.text(column + 1), radix: 16) else { return nil }
        self.init(
            node: NodeID(rawValue: node), incarnation: Incarnation(rawValue: incarnation), isVoter: row.integer(column + 2) != 0)
    }
}
