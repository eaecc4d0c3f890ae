import DecreeSQLite

/// Keeps SQLite's write-ahead log (WAL) short. Each time it has grown by a fixed number of frames, the writing connection runs a passive
/// checkpoint.
///
/// SQLite restarts the WAL at the next commit if the checkpoint copied everything and no reader uses it. A long-running reader, such as a
/// `sqlite3` shell in a transaction, makes the WAL grow until that transaction ends.
struct CheckpointSchedule {
    private let framesPerCheckpoint: Int
    private var nextCheckpointFrameCount: Int

    init(every interval: Int) {
        self.framesPerCheckpoint = interval
        nextCheckpointFrameCount = interval
    }

    /// Runs a checkpoint if the write-ahead log has grown enough, and returns its result, or nil if none was due. No transaction may be
    /// open, since SQLite can't checkpoint inside one.
    @discardableResult
    mutating func runIfDue(_ connection: borrowing Connection) throws(StorageError) -> Checkpoint? {
        let frames = connection.walFrameCount
        // If the write-ahead log is shorter than at the last checkpoint, SQLite has restarted it. Count its frames from zero again.
        if frames < nextCheckpointFrameCount - framesPerCheckpoint { nextCheckpointFrameCount = framesPerCheckpoint }
        guard frames >= nextCheckpointFrameCount else { return nil }
        return try runNow(connection)
    }

    mutating func runNow(_ connection: borrowing Connection) throws(StorageError) -> Checkpoint {
        let frames = connection.walFrameCount
        let checkpoint = try connection.checkpoint(.passive)
        nextCheckpointFrameCount = checkpoint.isComplete ? framesPerCheckpoint : frames + framesPerCheckpoint
        if nextCheckpointFrameCount <= frames { nextCheckpointFrameCount = frames + framesPerCheckpoint }
        return checkpoint
    }
}
