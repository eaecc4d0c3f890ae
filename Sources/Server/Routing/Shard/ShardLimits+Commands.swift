import DecreeReplica
import DecreeRows
import DecreeShardState

extension ShardLimits {
    /// The check of the client's node. Nil if the command is within `encodedBytesMax`.
    func refusal(of command: Command) -> ServiceFailure? {
        // The estimate is never far below the byte form, so only large commands are encoded for the check.
        guard !admits(encodedByteCount: 2 * command.byteCount + 64) else { return nil }
        let (byteCount, noun): (Int, String)
        switch command {
        case .mutation(.changeLibraries(let change)):
            // A split has to copy it in an entry of this form.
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
        guard !admits(encodedByteCount: byteCount) else { return nil }
        return .tooLarge("an encoded \(noun) of \(byteCount) bytes is over the limit of \(encodedBytesMax): nothing happened, split it")
    }
}
