import DecreeCommands
import DecreeInvariants
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// Combines consecutive short writes into one log entry, if a connection sends them to a shard within one iteration of the event loop
/// (docs/internals/shared-entries.md). The `ShardClient` gets them as one write, so a retry never groups them differently.
final class WriteGatherer {
    /// The key ranges that a split or a merge is moving out of this shard, or has moved out.
    var rangesMovingToOtherShards: [KeyRange] = []
    private let client: ShardClient
    private let entryBytesMax: Int
    private var connection = ConnectionID.nodeInternal
    private var writes: [AnyWrite] = []
    private var completions: [ShardClient.Completion] = []
    private var gatheredByteCount = 0

    init(for client: ShardClient, _ limits: ShardLimits) {
        self.client = client
        entryBytesMax = min(SharedWrites.bytesMax, limits.encodedCommandBytesMax / 4)
    }

    func add(_ write: AnyWrite, of connection: ConnectionID, completion: @escaping ShardClient.Completion) {
        // This is a loop because `flush` may call completions, which may add further writes.
        while !canShareLogEntry(write, of: connection) { flush() }
        self.connection = connection
        writes.append(write)
        completions.append(completion)
        gatheredByteCount += write.byteCount
    }

    /// Whether the write can join the gathered writes in one log entry. Deletes are not mixed with other writes: a leader with a full disk
    /// has to accept deletes and refuse the rest, and it can only refuse an entry as a whole.
    private func canShareLogEntry(_ write: AnyWrite, of connection: ConnectionID) -> Bool {
        guard let last = writes.last else { return true }
        guard connection == self.connection, write.operation.onlyRemoves == last.operation.onlyRemoves else { return false }
        // Do not mix keys that are moving to another shard with keys that stay. Later commands for the moving keys wait until this entry is
        // answered (see `MovingKeysRoute`), so it must not be delayed by a lock on a key that stays.
        guard rangesMovingToOtherShards.allSatisfy({ $0.contains(write.firstKey) == $0.contains(last.firstKey) }) else { return false }
        return writes.count < min(SharedWrites.countMax, client.remainingWriteCapacity)
            && gatheredByteCount + write.byteCount <= entryBytesMax
    }

    func flush() {
        guard !writes.isEmpty else { return }
        invariant(writes.count == completions.count, "every gathered write has a completion")
        gatheredByteCount = 0
        guard writes.count > 1 else {
            return client.write(.write(writes.removeLast()), of: connection, completion: completions.removeLast())
        }
        // Switch the writes to the Redis-compatible behaviour of newer feature levels (`LegacyWriteFixes`). The leader normally does that, but
        // would have to decode each write. It is safe here, since writes are gathered only at a level that is high enough.
        let shared = SharedWrites(writes.map(LegacyWriteFixes.applied))
        let completions = completions
        writes.removeAll(keepingCapacity: true)
        self.completions.removeAll(keepingCapacity: true)
        client.write(shared, of: connection) { reply in
            guard case .outcome(.transaction(let outcomes?)) = reply, outcomes.count == completions.count else {
                for completion in completions { completion(reply) }
                return
            }
            for (completion, outcome) in zip(completions, outcomes) { completion(.outcome(outcome)) }
        }
    }
}
