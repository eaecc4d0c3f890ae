import DecreeRows

/// Computes what `SCAN` returns in a script: the table's keys, adjusted for the script's own changes.
struct ScriptScanAdjuster {
    let pattern: [UInt8]?
    let kind: KeyKind?
    let database: Database

    /// Adjusts `stored`, a page of the table's keys. Keys that the script created are added to the last page.
    func page(_ stored: [[UInt8]], isLast: Bool, in rows: StagedRows, over readSet: ProcedureReadSet) throws -> [[UInt8]] {
        func isAsStored(_ key: [UInt8]) throws -> Bool {
            guard !rows.isCleared, let state = try rows.state(of: key), let before = try readSet.state(of: key) else { return false }
            return state.kind == before.kind
        }
        var names = try stored.filter { name in
            let key = database.stored(name)
            return try !rows.isChanged(key) || isAsStored(key)
        }
        guard isLast else { return names }
        let glob = pattern.map { Glob($0) }
        for (key, row) in rows.changedRows where Database(of: key) == database {
            guard let row, kind == nil || kind == KeyKind(row.content.kind), try !isAsStored(key) else { continue }
            let name = Database.name(of: key)
            if glob?.matches(name) ?? true { names.append(name) }
        }
        return names
    }
}
