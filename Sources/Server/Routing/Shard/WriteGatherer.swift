import DecreeCommands
import DecreeReplica
import DecreeShardState
import DecreeSharding

/// Gathers the neighbouring short writes that a connection sends to a shard within one iteration of the event loop
/// (docs/internals/shared-entries.md). The shard's client gets them as one write, so a retry never groups them anew.
final class WriteGatherer {
    /// The ranges that leave the shard, or have left it.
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
        // A refusal within `flush` may bring further writes.
        while !admits(write, of: connection) { flush() }
        self.connection = connection
        writes.append(write)
        completions.append(completion)
        byteCount += write.byteCount
    }

    /// A leader whose disk is full refuses a whole entry, and has to take deletes.
    private func admits(_ write: AnyWrite, of connection: ConnectionID) -> Bool {
        guard let last = writes.last else { return true }
        guard connection == self.connection, write.operation.onlyRemoves == last.operation.onlyRemoves else { return false }
        // A `KeyRoute` holds up all commands for moved keys until its writes are answered. They must not wait for a key that stays.
        guard leavingRanges.allSatisfy({ $0.contains(write.firstKey) == $0.contains(last.firstKey) }) else { return false }
        return writes.count < min(SharedWrites.countMax, client.writeCapacity) && byteCount + write.byteCount <= bytesMax
    }

    func flush() {
        guard !writes.isEmpty else { return }
        byteCount = 0
        guard writes.count > 1 else {
            return client.write(.write(writes.removeLast()), of: connection, completion: completions.removeLast())
        }
        // This node knows the feature level, which spares the leader the decoding.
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
