import DecreeCommands
import DecreeReplica
import DecreeShardState
import DecreeSharding

extension Router {
    /// Sets each shard's expiry clock back to the wall-clock time, if it has run ahead. Refuses unless all shards answer and none is moving
    /// keys, because a partial reset is harmful: a key that a merge or a `RENAME` moves to a shard whose clock is still ahead would expire
    /// early.
    func resetShardClocks(completion: @escaping (AdministrationReply) -> Void) {
        let shards = cluster.shards
        gatherReplies(shards.count) { index, done in
            guard let shard = directShardExecutor(shards[index].id) else { return done(.shardNotAnswering) }
            shard.execute(.query(.transfers), isLocal: false, completion: done)
        } then: { [self] replies in
            for (shard, reply) in zip(shards, replies) {
                let place = "(in \(shard.name); no shard was set back)"
                if case .failed(let failure) = reply { return completion(.refused("\(failure.errorText) \(place)")) }
                if reply.decodedKeyTransfers?.isMovingKeys == true {
                    return completion(.refused("\(CommandFailure.resetBlocked.errorText) \(place)"))
                }
            }
            sendClockResetToAllShards(completion: completion)
        }
    }

    /// Sends the clock reset to all shards at the same time, so that their clocks disagree only briefly. Repeating a reset is harmless.
    private func sendClockResetToAllShards(completion: @escaping (AdministrationReply) -> Void) {
        let names = cluster.shards.map(\.name)
        var errors: [String?] = names.map { _ in nil }
        var openCount = names.count
        var resetCount = 0
        for ordinal in names.indices {
            executor(ofGroup: ordinal).execute(.mutation(.resetClock(wallTime: 0)), isLocal: false) { reply in
                switch reply {
                case .failed(let failure): errors[ordinal] = failure.errorText
                case .outcome(.failed(let failure)): errors[ordinal] = failure.errorText
                case .outcome(let outcome): if outcome != .integer(0) { resetCount += 1 }
                }
                openCount -= 1
                guard openCount == 0 else { return }
                let failed = names.indices.filter { errors[$0] != nil }
                guard let first = failed.first, let error = errors[first] else { return completion(.integerResult(resetCount)) }
                let counts = "\(failed.count) of \(names.count) shards failed, \(resetCount) were set back"
                completion(.refused("\(error) (in \(names[first]); \(counts); it is safe to repeat the command)"))
            }
        }
    }
}
