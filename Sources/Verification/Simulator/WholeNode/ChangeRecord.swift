import DecreePaxos
import DecreeSharding

/// Records when the splits, the merge and the move of one map were in progress, for the table of feature overlaps.
final class ChangeRecord {
    private unowned let whole: WholeNodeRun
    private var splits: [ShardDescription]
    private let move: ShardDescription?
    private let merge: ShardDescription?
    /// By the shard's name.
    private var beganAt: [String: Instant] = [:]

    init(_ whole: WholeNodeRun, splits: [Int], move: Int?, merge: Int?) {
        let map = whole.plan.maps[whole.epoch]
        self.whole = whole
        self.splits = splits.compactMap { whole.simulation.group($0, in: map) }
        self.move = move.flatMap { whole.simulation.group($0, in: map) }
        self.merge = merge.flatMap { whole.simulation.group($0, in: map) }
    }

    private var simulation: Simulation { whole.simulation }

    /// Records that a node accepted this command of `decree apply`. No key moves before the new shard has a leader.
    func note(accepted words: [String]) {
        guard let shard = (splits + [move, merge].compactMap(\.self)).first(where: { words.contains($0.name) }),
            ["MEMBERS", "SPLIT", "MERGE"].contains(words[0]), simulation.leader(ofShard: simulation.ordinal(of: shard.id)) != nil
        else { return }
        beganAt[shard.name] = beganAt[shard.name] ?? simulation.now
        if words[0] == "MERGE" { whole.mergeBeganAt = whole.mergeBeganAt ?? simulation.now }
        if words[0] != "MEMBERS" { whole.movingFamilies.formUnion(whole.plan.families(in: shard.keys)) }
    }

    /// Records the end of all splits except those of the named shards.
    func note(splitting names: [String]) {
        for shard in splits where !names.contains(shard.name) {
            let isSecond = shard.source.map { simulation.cluster.shards[simulation.ordinal(of: $0)].source != nil } ?? false
            add(isSecond ? [.split, .secondSplit] : [.split], shard)
            whole.movingFamilies.subtract(whole.plan.families(in: shard.keys))
            simulation.count(isSecond ? "keys moved again" : "keys moved")
        }
        splits.removeAll { !names.contains($0.name) }
    }

    func finish() {
        if let merge {
            add([.merge], merge)
            whole.mergeBeganAt = nil
            whole.movingFamilies.subtract(whole.plan.families(in: merge.keys))
            simulation.count("shards merged")
        }
        guard let move else { return }
        add([.move], move)
        simulation.count("members changed")
    }

    private func add(_ features: [Feature], _ shard: ShardDescription) {
        let now = simulation.now
        whole.overlaps.add(features, families: whole.plan.families(in: shard.keys), from: beganAt[shard.name] ?? now, to: now)
    }
}
