import DecreeSQLite

/// Returns free pages to the file system, a few at a time, between two batches.
extension TableFile {
    /// How many free pages one step returns. It delays a batch no longer than a step of a snapshot's copy does.
    private static let pagesPerStep = 256
    /// A file with at most this many pages in use may return all of its free pages in one step.
    private static let singleStepPagesMax: Int64 = 16_384

    private static let autoVacuumFull: Int64 = 1
    private static let incrementalVacuumPragma: String = "PRAGMA auto_vacuum = INCREMENTAL"

    enum ShrinkingStep { case notNeeded, hasMore, last, waitsForReader }

    /// Performs one step of shrinking: deletes elements of removed collections, or else returns free pages. With `isLowOnSpace` it returns
    /// every free page. Otherwise it keeps some for new rows.
    mutating func shrink(isLowOnSpace: Bool) throws(StorageError) -> ShrinkingStep {
        guard pendingBatches.isEmpty else { return .notNeeded }
        if try hasElementsToRemove() {
            if let step = blockedStepResult { return step }
            return try removeSomeElements()
        }
        // Restore the usual mode, in case an earlier process ended in the middle of `returnAllFreePages`.
        if try connection.integer("PRAGMA auto_vacuum") == Self.autoVacuumFull { try connection.execute(Self.incrementalVacuumPragma) }
        guard try hasManyFreePages(isLowOnSpace: isLowOnSpace) else { return .notNeeded }
        if let step = blockedStepResult { return step }
        try canMoveAllInOneStep() && !isLowOnSpace
            ? returnAllFreePages() : connection.execute("PRAGMA incremental_vacuum(\(Self.pagesPerStep))")
        return try hasManyFreePages(isLowOnSpace: isLowOnSpace) ? .hasMore : .last
    }

    /// The result to return instead of taking a step, or nil if nothing prevents the step.
    private var blockedStepResult: ShrinkingStep? {
        // Wait while a snapshot is being copied, since the copy would have to take each moved page again.
        if backup != nil { return .hasMore }
        // While a reader pins the write-ahead log, a step frees nothing. It only lengthens that log, and uses up scarce disk space that all
        // shards need for their deletes.
        return isWALPinned && walLimit.isSpaceShort(connection) ? .waitsForReader : nil
    }

    private mutating func hasElementsToRemove() throws(StorageError) -> Bool {
        if hasRemovedCollections { hasRemovedCollections = try ElementRemover.nextRemovedCollection(connection) != nil }
        return hasRemovedCollections
    }

    private borrowing func removeSomeElements() throws(StorageError) -> ShrinkingStep {
        let transaction = try connection.begin()
        var remover = ElementRemover(pagesMax: walFramesKept)
        try remover.removeStep(connection)
        try transaction.commit()
        return .hasMore
    }

    private borrowing func canMoveAllInOneStep() throws(StorageError) -> Bool {
        let free = try connection.integer("PRAGMA freelist_count") ?? 0
        let used = try (connection.integer("PRAGMA page_count") ?? 0) - free
        return used <= min(Self.singleStepPagesMax, free) && walLimit.hasFreeSpace(forFrames: used, connection)
    }

    /// Returns all free pages in one commit, by switching briefly to `auto_vacuum = FULL`, which drops the free list as a whole.
    /// Incremental steps would search that list for each page, which takes quadratic time.
    private borrowing func returnAllFreePages() throws(StorageError) {
        do throws(StorageError) {
            try connection.execute("PRAGMA auto_vacuum = FULL")
        } catch {
            // After a stall, reset the mode: the connection keeps `FULL` although the commit has failed. Any other error ends the replica.
            if StallCause(error) != nil { try connection.execute(Self.incrementalVacuumPragma) }
            throw error
        }
        try connection.execute(Self.incrementalVacuumPragma)
    }

    private borrowing func hasManyFreePages(isLowOnSpace: Bool) throws(StorageError) -> Bool {
        let free = try connection.integer("PRAGMA freelist_count") ?? 0
        if isLowOnSpace { return free > 0 }
        return try free > max(Int64(freePagesKept), (connection.integer("PRAGMA page_count") ?? 0) / 4)
    }
}
