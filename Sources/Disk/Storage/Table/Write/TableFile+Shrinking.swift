import DecreeSQLite

/// Shrinks the table's file by giving its free pages back to the file system, in small steps between batches.
extension TableFile {
    /// The number of free pages that one step returns to the file system. A step then delays a batch no more than a snapshot's copy step.
    private static let pagesPerShrinkStep = 256
    /// The minimum page budget of one shrinking step, which ensures progress however many replicas share the disk.
    private static let pagesPerStepMin = 64
    /// The most used pages that a file may have to release all of its free pages in a single step.
    private static let usedPagesMaxForOneStepShrink: Int64 = 16_384

    private static let fullAutoVacuumMode: Int64 = 1
    private static let incrementalVacuumPragma: String = "PRAGMA auto_vacuum = INCREMENTAL"

    enum ShrinkStepResult { case notNeeded, needsMoreSteps, finished, waitsForReader }

    /// Performs one step of shrinking the file. It first deletes elements of removed collections, and then gives free pages back to the
    /// file system. With `isLowOnSpace` it goes on until no free page is left. Otherwise it keeps some for new rows.
    ///
    /// The node's `replicaCount` replicas may all take a step at the same time. So while space is low, they divide the size of one step
    /// among them.
    mutating func shrink(isLowOnSpace: Bool, replicaCount: Int) throws(StorageError) -> ShrinkStepResult {
        guard pendingBatches.isEmpty else { return .notNeeded }
        if try hasOrphanedElements() {
            if let step = resultIfShrinkingIsBlocked { return step }
            return try deleteSomeOrphanedElements(
                pagesMax: pageLimitPerStep(upTo: walTruncationThresholdFrames, replicaCount: replicaCount))
        }
        // Restore incremental auto-vacuum, in case an earlier process ended in the middle of `releaseAllFreePages`.
        if try connection.integer("PRAGMA auto_vacuum") == Self.fullAutoVacuumMode { try connection.execute(Self.incrementalVacuumPragma) }
        guard try hasManyFreePages(isLowOnSpace: isLowOnSpace) else { return .notNeeded }
        if let step = resultIfShrinkingIsBlocked { return step }
        let pages = pageLimitPerStep(upTo: Self.pagesPerShrinkStep, replicaCount: replicaCount)
        try canShrinkInOneStep() && !isLowOnSpace && !walLimit.isDiskSpaceLow(connection)
            ? releaseAllFreePages() : connection.execute("PRAGMA incremental_vacuum(\(pages))")
        return try hasManyFreePages(isLowOnSpace: isLowOnSpace) ? .needsMoreSteps : .finished
    }

    /// The result that `shrink` returns if the file must not be shrunk right now, or nil if nothing prevents that.
    private var resultIfShrinkingIsBlocked: ShrinkStepResult? {
        // Wait while a snapshot is being copied. Shrinking moves pages, and each moved page would have to be copied again.
        if snapshotCopier != nil { return .needsMoreSteps }
        // While a reader keeps the write-ahead log from restarting, shrinking frees nothing. It would only lengthen that log, and use up
        // scarce disk space that all shards need for their deletes.
        return isWALPinnedByReader && walLimit.isDiskSpaceLow(connection) ? .waitsForReader : nil
    }

    private mutating func hasOrphanedElements() throws(StorageError) -> Bool {
        if mayHaveOrphanedElements { mayHaveOrphanedElements = try ElementRemover.nextCollectionToDelete(connection) != nil }
        return mayHaveOrphanedElements
    }

    private borrowing func pageLimitPerStep(upTo pages: Int, replicaCount: Int) -> Int {
        guard replicaCount > 1, walLimit.isDiskSpaceLow(connection) else { return pages }
        return min(pages, max(walTruncationThresholdFrames / replicaCount, Self.pagesPerStepMin))
    }

    private borrowing func deleteSomeOrphanedElements(pagesMax: Int) throws(StorageError) -> ShrinkStepResult {
        let transaction = try connection.begin()
        var remover = ElementRemover(pagesMax: pagesMax)
        try remover.deleteSomeBetweenBatches(connection)
        try transaction.commit()
        return .needsMoreSteps
    }

    private borrowing func canShrinkInOneStep() throws(StorageError) -> Bool {
        let free = try connection.integer("PRAGMA freelist_count") ?? 0
        let used = try (connection.integer("PRAGMA page_count") ?? 0) - free
        return used <= min(Self.usedPagesMaxForOneStepShrink, free) && walLimit.hasFreeSpace(forFrames: used, connection)
    }

    /// Gives all free pages back to the file system in one commit, by switching briefly to `auto_vacuum = FULL`, which drops the free list
    /// as a whole. Incremental steps would search that list for each page, which takes quadratic time.
    private borrowing func releaseAllFreePages() throws(StorageError) {
        do throws(StorageError) {
            try connection.execute("PRAGMA auto_vacuum = FULL")
        } catch {
            // The connection stays in the mode `FULL` even if a lock or a full disk has failed the commit, so set the mode back. Other
            // errors need no cleanup, since they stop the replica.
            if StallCause(error) != nil { try connection.execute(Self.incrementalVacuumPragma) }
            throw error
        }
        try connection.execute(Self.incrementalVacuumPragma)
    }

    private borrowing func hasManyFreePages(isLowOnSpace: Bool) throws(StorageError) -> Bool {
        let free = try connection.integer("PRAGMA freelist_count") ?? 0
        if isLowOnSpace { return free > 0 }
        return try free > max(Int64(freePageShrinkThreshold), (connection.integer("PRAGMA page_count") ?? 0) / 4)
    }
}
