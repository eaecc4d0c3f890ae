import SQLite

/// Returns free pages to the file system, a few at a time, between two batches.
extension TableFile {
    /// A batch waits no longer for such a step than for a step of a snapshot.
    private static let pagesPerStep = 256
    private static let elementsPerStep = 2000

    enum ShrinkingStep { case notNeeded, hasMore, last }

    /// `isLowOnSpace` means that the disk is full, so that every page counts. Otherwise some free pages are kept for new rows.
    mutating func shrink(isLowOnSpace: Bool) throws(StorageError) -> ShrinkingStep {
        guard waiting.isEmpty else { return .notNeeded }
        do throws(SQLiteError) {
            if try removeSomeElements() { return .hasMore }
            guard try hasManyFreePages(isLowOnSpace: isLowOnSpace) else { return .notNeeded }
            // A copy that is under way would have to follow each page that moves.
            if backup != nil { return .hasMore }
            guard try gate.isOpen(connection) else { return .notNeeded }
            try connection.execute("PRAGMA incremental_vacuum(\(Self.pagesPerStep))")
            return try hasManyFreePages(isLowOnSpace: isLowOnSpace) ? .hasMore : .last
        } catch {
            // The next batch deals with the obstacle.
            guard StorageObstacle(error) != nil else { throw StorageError(error, path: path) }
            return .notNeeded
        }
    }

    /// Removes elements of a deleted collection. False if there are none.
    private mutating func removeSomeElements() throws(SQLiteError) -> Bool {
        guard hasRemovedCollections else { return false }
        guard let collection = try connection.integer("SELECT collection FROM removed_collections LIMIT 1") else {
            hasRemovedCollections = false
            return false
        }
        guard backup == nil, try gate.isOpen(connection) else { return true }
        let transaction = try connection.begin()
        let last = "(SELECT place FROM elements WHERE collection = \(collection) ORDER BY place LIMIT 1 OFFSET \(Self.elementsPerStep))"
        try connection.execute("DELETE FROM elements WHERE collection = \(collection) AND place < ifnull(\(last), x'ff')")
        if try connection.integer("SELECT EXISTS (SELECT 1 FROM elements WHERE collection = \(collection))") == 0 {
            try connection.execute("DELETE FROM removed_collections WHERE collection = \(collection)")
        }
        try transaction.commit()
        return true
    }

    private borrowing func hasManyFreePages(isLowOnSpace: Bool) throws(SQLiteError) -> Bool {
        let free = try connection.integer("PRAGMA freelist_count") ?? 0
        if isLowOnSpace { return free > 0 }
        return try free > max(Int64(freePagesKept), (connection.integer("PRAGMA page_count") ?? 0) / 4)
    }
}
