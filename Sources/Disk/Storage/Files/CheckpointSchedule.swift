import DecreeSQLite

/// Limits the write-ahead log. Each time the log has grown by a number of frames, the connection that writes does a passive checkpoint.
///
/// SQLite restarts the log at the next commit if the checkpoint copied everything and no reader uses the log. A long-running reader, such as a shell
/// in a transaction, makes the log grow until it ends.
struct CheckpointSchedule {
    private let intervalFrames: Int
    private var dueAtFrames: Int

    init(every interval: Int) {
        self.intervalFrames = interval
        dueAtFrames = interval
    }

    /// Runs a checkpoint if the write-ahead log has grown enough, and returns its result, or nil if none was due. It follows a commit,
    /// since SQLite can't checkpoint inside a transaction.
    @discardableResult
    mutating func runIfDue(_ connection: borrowing Connection) throws(StorageError) -> Checkpoint? {
        let frames = connection.framesInLog
        // A log that is shorter than at the last checkpoint has restarted, so count from its beginning again.
        if frames < dueAtFrames - intervalFrames { dueAtFrames = intervalFrames }
        guard frames >= dueAtFrames else { return nil }
        return try runNow(connection)
    }

    mutating func runNow(_ connection: borrowing Connection) throws(StorageError) -> Checkpoint {
        let frames = connection.framesInLog
        let checkpoint = try connection.checkpoint(.passive)
        dueAtFrames = checkpoint.isComplete ? intervalFrames : frames + intervalFrames
        if dueAtFrames <= frames { dueAtFrames = frames + intervalFrames }
        return checkpoint
    }
}
