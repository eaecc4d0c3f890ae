import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding
import DecreeVirtualWorld

/// Simulates an operator who splits shards: requests each key move, and retries until it has finished.
extension Simulation {
    /// The shards that have served this shard's keys, oldest first.
    func servers(ofShard ordinal: Int) -> [Int] {
        let source = cluster.shards.firstIndex { $0.id == cluster.shards[ordinal].source }
        return [source, ordinal].compactMap(\.self)
    }

    func moveKeys(toShard ordinal: Int) {
        var random = SeededRandom(seed: options.seed &+ UInt64(ordinal), .transfers)
        after(random.milliseconds(200...3_000)) { [self] in insist(onKeysOf: ordinal) }
    }

    private func insist(onKeysOf ordinal: Int) {
        guard !haveKeysMoved(toShard: ordinal) else { return count("keys moved") }
        administer(.startKeyMove(.split(to: cluster.shards[ordinal].id.rawValue)), ofShard: 0)
        after(.milliseconds(200)) { [self] in insist(onKeysOf: ordinal) }
    }

    private func haveKeysMoved(toShard ordinal: Int) -> Bool {
        let moves = leader(ofShard: 0)?.process?.shards[0].server.report.keyMoves ?? []
        return moves.contains { $0.receiver == cluster.shards[ordinal].id && $0.stage == .finished }
    }

    /// Whether every shard has its keys.
    var haveKeysMoved: Bool { !options.movesKeys || cluster.shards.indices.dropFirst().allSatisfy(haveKeysMoved) }
}
