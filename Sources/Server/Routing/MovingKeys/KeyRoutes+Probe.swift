import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding

extension KeyRoutes {
    /// Tests whether the keys of the `doubted` shards can be read, with one read for each key range that involves one of them. `completion`
    /// gets the doubted shards for which such a read did not succeed within `timeout`.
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
        if let arriving = route.movingKeysExecutor, !arriving.haveKeysArrived { return arriving.locateKeys(completion: completion) }
        guard let owner = route.ownersOldestFirst.last else { return completion(.keysElsewhere) }
        let inherited = unprobedInheritedRanges.filter { route.keys.contains($0.firstKey) }
        // If there is no move of these keys to confirm, any answer from their shard is enough. The test read names no keys, so that no lock
        // can delay it.
        guard route.movingKeysExecutor != nil || !inherited.isEmpty else {
            return shardExecutor(owner).execute(.query(.read(CountExisting(keys: []))), isLocal: false, completion: completion)
        }
        // Ask the owning shard whether it serves the keys. It may have lost all its replicas since the keys moved in, and be waiting to
        // receive them again.
        shardExecutor(owner).execute(.query(.transfers), isLocal: false) { [self] reply in
            guard let transfers = reply.decodedKeyTransfers else { return completion(reply) }
            unprobedInheritedRanges.removeAll { inherited.contains($0) && transfers.serves($0.firstKey) }
            completion(([route.keys.lower] + inherited.map(\.firstKey)).allSatisfy(transfers.serves) ? reply : .keysElsewhere)
        }
    }

    /// For each shard that this node has not yet seen serving all its keys, the shard from which it receives them.
    var keyMoveSourceByDestination: [ShardID: ShardID] {
        routes.reduce(into: Dictionary(unprobedInheritedRanges.map { ($0.owningShard, $0.removedSourceShard) }) { $1 }) {
            sources, route in
            guard route.movingKeysExecutor?.haveKeysArrived == false, let owner = route.ownersOldestFirst.last else { return }
            sources[owner] = route.ownersOldestFirst.dropLast().last
        }
    }
}
