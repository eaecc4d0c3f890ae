import DecreeReplica
import DecreeRows
import DecreeShardState

extension ShardLimits {
    /// Returns the error for a command whose encoding exceeds `encodedCommandBytesMax`, or nil if it fits. A node checks this before it
    /// sends the command to the shard's leader.
    func tooLargeError(of command: Command) -> ServiceFailure? {
        // `byteCount` is an estimate that is never far below the encoded size. So only large commands have to be encoded for the check.
        guard !allowsCommand(encodedByteCount: 2 * command.byteCount + 64) else { return nil }
        let (byteCount, noun): (Int, String)
        switch command {
        case .mutation(.changeLibraries(let change)):
            // A later shard split copies each function library to the new shard in a `transfer` log entry, which is larger than this
            // command. So check the size of that entry.
            let copy = Mutation.transfer(.libraries(attempt: .max, change))
            let entry = SessionCommand(session: .none, sequence: .max, answeredBelow: .max, previous: .max, mutation: copy, time: .max)
            byteCount = entry.bytes.count
            noun = "write"
        case .mutation(let mutation):
            byteCount = SessionCommand(session: .none, sequence: 0, answeredBelow: 0, mutation: mutation).bytes.count
            noun = "write"
        case .query(let query):
            byteCount = query.bytes.count
            noun = "read"
        }
        guard !allowsCommand(encodedByteCount: byteCount) else { return nil }
        return .tooLarge(
            "an encoded \(noun) of \(byteCount) bytes is over the limit of \(encodedCommandBytesMax): nothing happened, split it")
    }
}
