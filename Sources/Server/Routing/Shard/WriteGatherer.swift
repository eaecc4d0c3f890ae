import DecreeCommands
import DecreeInvariants
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// Combines consecutive short writes into one log entry, if a connection sends them to a shard within one iteration of the event loop
/// (docs/internals/shared-entries.md). The `ShardClient` gets them as one write, so a retry never groups them differently.
final class WriteGatherer {
    /// The key ranges that are moving to other shards, or have moved.
    var leavingRanges: [KeyRange] = []
    private let client: ShardClient
    private let bytesMax: Int
    private var connection = ConnectionID.node
    private var writes: [AnyWrite] = []
    private var completions: [ShardClient.Completion] = []
    private var byteCount = 0

    init(for client: ShardClient, _ limits: ShardLimits) {
        self.client = client
        bytesMax = min(SharedWrites.bytesMax, limits.encodedBytesMax / 4)
    }

    func add(_ write: AnyWrite, of connection: ConnectionID, completion: @escaping ShardClient.Completion) {
        // This is a loop because `flush` may call completions, which may add further writes.
        while !canShareEntry(write, of: connection) { flush() }
        self.connection = connection
        writes.append(write)
        completions.append(completion)
        byteCount += write.byteCount
    }

    /// Whether the write may join the gathered ones. Deletes do not mix with other writes, since a leader with a full disk refuses a whole
    /// entry, and still has to accept deletes.
    private func canShareEntry(_ write: AnyWrite, of connection: ConnectionID) -> Bool {
        guard let last = writes.last else { return true }
        guard connection == self.connection, write.operation.onlyRemoves == last.operation.onlyRemoves else { return false }
        // Keys that move do not mix with keys that stay. A `KeyRoute` holds up all commands for moved keys until its writes are answered,
        // and those must not wait for a lock on a key that stays.
        guard leavingRanges.allSatisfy({ $0.contains(write.firstKey) == $0.contains(last.firstKey) }) else { return false }
        return writes.count < min(SharedWrites.countMax, client.remainingWriteCapacity) && byteCount + write.byteCount <= bytesMax
    }

    func flush() {
        guard !writes.isEmpty else { return }
        invariant(writes.count == completions.count, "every gathered write has a completion")
        byteCount = 0
        guard writes.count > 1 else {
            return client.write(.write(writes.removeLast()), of: connection, completion: completions.removeLast())
        }
        // The leader normally applies `Corrections`. This node knows that the feature level is high enough, so it applies them itself, and
        // the leader need not decode the writes.
        let shared = SharedWrites(writes.map { Corrections.applied(to: $0, atLevel: Corrections.neededLevel) })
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
