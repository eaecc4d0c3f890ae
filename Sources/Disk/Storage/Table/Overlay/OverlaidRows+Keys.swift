import DecreeRows

/// Lists keys, by merging those of the file with those that were created in memory.
extension OverlaidRows {
    /// The most keys that one query of the file reads, unless the caller wants more.
    private static let filePageKeysMax: Int = 1024
    /// The number of prefix comparisons on keys in memory that count as one unit of a read's CPU cost.
    private static let comparisonsPerWorkUnit: Int = 64

    func keys(after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] {
        try keysFromFileAndMemory(after: id, limit: limit, onlyIn: nil)
    }

    func keys(in database: DecreeRows.Database, after id: UInt64, limit: Int) throws -> [(id: UInt64, key: Key)] {
        guard database != .first else { return try keysByFullScan(for: database, after: id, limit: limit) }
        return try keysFromFileAndMemory(after: id, limit: limit, onlyIn: database)
    }

    /// Returns the keys with this prefix, or nil if they exceed `limit` or the size limit of `KeysWithPrefix`. The result does not depend
    /// on which rows have been written to the file, so it is the same on all replicas.
    func keys(withPrefix prefix: Bytes, limit: Int) throws -> [Key]? {
        var found = KeysWithPrefix(limit: limit)
        for layer in inMemoryChangeSets {
            try costMeter.addReadCost(layer.createdRows.count / Self.comparisonsPerWorkUnit)
            for row in layer.createdRows where row.key.starts(with: prefix) && stillExists(row) {
                try costMeter.addReadCost(1)
                found.add(row)
                if found.isOverLimit { return nil }
            }
        }
        var next = memory.hasAllRowsInMemory ? nil : prefix
        var pageLimit = min(limit + 1, Self.filePageKeysMax)
        while let first = next, !found.isOverLimit {
            let page = try fileReader.statementsForLookUp().keys(withPrefix: prefix, from: first, limit: pageLimit)
            try costMeter.addReadCost(page.count)
            for row in page where stillExists(row) { found.add(row) }
            next = page.count < pageLimit ? nil : page[page.count - 1].key + [0]
            pageLimit = min(2 * pageLimit, Self.filePageKeysMax)
        }
        return found.keys
    }

    /// Returns up to `limit` keys with ids above `id`, ascending by id and without duplicates.
    private func keysFromFileAndMemory(after id: UInt64, limit: Int, onlyIn database: DecreeRows.Database?) throws -> [(
        id: UInt64, key: Key
    )] {
        var found: [(id: UInt64, key: Key)] = []
        var position = id
        var pageLimit = limit
        while found.count < limit {
            let page =
                memory.hasAllRowsInMemory
                ? [] : try fileReader.statementsForLookUp().keys(after: position, limit: pageLimit, onlyIn: database)
            // If the query hit its limit, merge only up to the last id that it returned. The file may have more keys, and those must come
            // before any higher ids in memory.
            let end = page.count < pageLimit ? UInt64.max : page[page.count - 1].id
            // Double the limit of the next query. Many of the file's rows may be deleted in memory, and with a small limit it would take
            // many queries to skip them.
            pageLimit = max(pageLimit, min(2 * pageLimit, Self.filePageKeysMax))
            var sources = [page[...]] + inMemoryChangeSets.map { $0.createdRows(after: position, onlyIn: database) }
            while found.count < limit, let next = Self.popKeyWithLowestID(from: &sources), next.id <= end {
                if next.id > position, stillExists(next) { found.append(next) }
                position = max(position, next.id)
            }
            try costMeter.addReadCost(page.count)
            if end == .max { break }
            position = end
        }
        return found
    }

    /// Removes and returns the key with the lowest id. Each source ascends by id.
    private static func popKeyWithLowestID(from sources: inout [ArraySlice<(id: UInt64, key: Key)>]) -> (id: UInt64, key: Key)? {
        var lowest: (source: Int, id: UInt64)?
        for index in sources.indices {
            if let id = sources[index].first?.id, id < lowest?.id ?? .max { lowest = (index, id) }
        }
        return lowest.flatMap { sources[$0.source].popFirst() }
    }

    private func stillExists(_ row: (id: UInt64, key: Key)) -> Bool {
        guard case .known(let current) = lookUpInChanges(HashedKey(row.key)) else { return true }
        return current?.id == row.id
    }
}
