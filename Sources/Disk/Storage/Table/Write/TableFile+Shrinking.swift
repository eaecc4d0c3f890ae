import DecreeSQLite

/// Returns free pages to the file system, a few at a time, between two batches.
extension TableFile {
    /// A batch waits no longer for such a step than for a step of a snapshot.
    private static let pagesPerStep = 256
    /// A file with no more pages in use returns all free ones in one step.
    private static let movedPerStepMax: Int64 = 16_384

    private static let fullMode: Int64 = 1
    private static let usualMode: String = "PRAGMA auto_vacuum = INCREMENTAL"

    enum ShrinkingStep { case notNeeded, hasMore, last, waitsForReader }

    /// `isLowOnSpace` means that the disk is full, so that every page counts. Otherwise some free pages are kept for new rows.
    mutating func shrink(isLowOnSpace: Bool) throws(StorageError) -> ShrinkingStep {
        guard waiting.isEmpty else { return .notNeeded }
        if try hasElementsToRemove() {
            if let step = stepBlocker { return step }
            return try removeSomeElements()
        }
        // A process may have ended in the middle of `returnAllFreePages`.
        if try connection.integer("PRAGMA auto_vacuum") == Self.fullMode { try connection.execute(Self.usualMode) }
        guard try hasManyFreePages(isLowOnSpace: isLowOnSpace) else { return .notNeeded }
        if let step = stepBlocker { return step }
        try canMoveAllInOneStep() && !isLowOnSpace
            ? returnAllFreePages() : connection.execute("PRAGMA incremental_vacuum(\(Self.pagesPerStep))")
        return try hasManyFreePages(isLowOnSpace: isLowOnSpace) ? .hasMore : .last
    }

    private var stepBlocker: ShrinkingStep? {
        // A copy that is under way would have to follow each page that moves.
        if backup != nil { return .hasMore }
        // Beside a reader a step frees nothing. It lengthens the write-ahead log, and takes the room that all shards need for their deletes.
        return isLogPinned && gate.isSpaceShort(connection) ? .waitsForReader : nil
    }

    private mutating func hasElementsToRemove() throws(StorageError) -> Bool {
        if hasRemovedCollections { hasRemovedCollections = try ElementRemover.next(connection) != nil }
        return hasRemovedCollections
    }

    private borrowing func removeSomeElements() throws(StorageError) -> ShrinkingStep {
        let transaction = try connection.begin()
        var remover = ElementRemover(pagesMax: framesKept)
        try remover.removeStep(connection)
        try transaction.commit()
        return .hasMore
    }

    private borrowing func canMoveAllInOneStep() throws(StorageError) -> Bool {
        let free = try connection.integer("PRAGMA freelist_count") ?? 0
        let used = try (connection.integer("PRAGMA page_count") ?? 0) - free
        return used <= min(Self.movedPerStepMax, free) && gate.hasFreeSpace(forFrames: used, connection)
    }

    /// An incremental step searches the list of free pages for each page that it returns, which takes quadratic time in all. A commit
    /// under `FULL` drops the list as a whole.
    private borrowing func returnAllFreePages() throws(StorageError) {
        do throws(StorageError) {
            try connection.execute("PRAGMA auto_vacuum = FULL")
        } catch {
            // The connection keeps the mode although the file has not taken it. Any other error ends the replica.
            if StallCause(error) != nil { try connection.execute(Self.usualMode) }
            throw error
        }
        try connection.execute(Self.usualMode)
    }

    private borrowing func hasManyFreePages(isLowOnSpace: Bool) throws(StorageError) -> Bool {
        let free = try connection.integer("PRAGMA freelist_count") ?? 0
        if isLowOnSpace { return free > 0 }
        return try free > max(Int64(freePagesKept), (connection.integer("PRAGMA page_count") ?? 0) / 4)
    }
}
