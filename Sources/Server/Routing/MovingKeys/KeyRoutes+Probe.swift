import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding

extension KeyRoutes {
    /// Tests whether the keys of the `doubted` shards are readable. It sends one test read for each key range that such a shard holds,
    /// sends or receives. `completion` gets those `doubted` shards for which a read did not succeed within `timeout`.
    func findUnreadableShards(
        _ doubted: Set<ShardID>, within timeout: TimeSpan, _ clock: RouterClock, completion: @escaping (Set<ShardID>) -> Void
    ) {
        let probed = routes.filter { !doubted.isDisjoint(with: $0.ownersOldestFirst) }
        var unanswered = Set<Int>(probed.indices)
        var isFinished = false
        func finish() {
            guard !isFinished else { return }
            isFinished = true
            completion(doubted.intersection(unanswered.flatMap { probed[$0].ownersOldestFirst }))
        }
        gatherReplies(probed.count) { index, done in
            sendTestRead(along: probed[index]) { reply in
                if case .outcome = reply, reply != .keysElsewhere { unanswered.remove(index) }
                done(reply)
            }
        } then: { _ in
            finish()
        }
        if !isFinished { clock.runAfter(timeout, finish) }
    }

    private func sendTestRead(along route: Route, completion: @escaping (ServiceReply) -> Void) {
        if let arriving = route.movingKeysExecutor, !arriving.haveKeysArrived { return arriving.findServingShard(completion: completion) }
        guard let owner = route.ownersOldestFirst.last else { return completion(.keysElsewhere) }
        let inherited = unprobedInheritedRanges.filter { route.keys.contains($0.firstKey) }
        // If these keys have not moved between shards, any answer from their shard shows that they are readable. The test read names no
        // keys, so that no lock can delay it.
        guard route.movingKeysExecutor != nil || !inherited.isEmpty else {
            return shardExecutor(owner).execute(.query(.read(CountExisting(keys: []))), isLocal: false, completion: completion)
        }
        // Ask the owning shard whether it serves the keys. It may not: if it lost all its replicas after the keys moved in, it is waiting
        // to receive them again.
        shardExecutor(owner).execute(.query(.transfers), isLocal: false) { [self] reply in
            guard let transfers = reply.decodedKeyTransfers else { return completion(reply) }
            unprobedInheritedRanges.removeAll { inherited.contains($0) && transfers.serves($0.firstKey) }
            completion(([route.keys.lower] + inherited.map(\.firstKey)).allSatisfy(transfers.serves) ? reply : .keysElsewhere)
        }
    }

    /// The source shard of each key move that this node has not seen finish, by the move's destination shard.
    var keyMoveSourceByDestination: [ShardID: ShardID] {
        routes.reduce(into: Dictionary(unprobedInheritedRanges.map { ($0.owningShard, $0.removedSourceShard) }) { $1 }) {
            sources, route in
            guard route.movingKeysExecutor?.haveKeysArrived == false, let owner = route.ownersOldestFirst.last else { return }
            sources[owner] = route.ownersOldestFirst.dropLast().last
        }
    }
}
