import DecreeRandomness

/// The operator's cluster file. Nodes are numbered from 0, and a shard's bounds are indices of `prefixes`.
struct Layout {
    struct Shard {
        let name: String
        var keys: Range<Int>
        var nodes: [Int]
        var witness: Int?
        var leader: Int?
        var source: String?
        var target: String?
        var isRemoved = false
    }

    /// Each key begins with one of these. They are no neighbours, so that `a..c` is the shortest form of its range.
    static let prefixes = ["a", "c", "e", "g", "i", "k", "m", "o"]

    var nodeCount: Int
    var removedNodes: Set<Int> = []
    var shards: [Shard]

    init(nodeCount: Int) {
        self.nodeCount = nodeCount
        shards = [Shard(name: "shard1", keys: Self.prefixes.indices, nodes: Array(0..<nodeCount))]
    }

    var nodes: [Int] { (0..<nodeCount).filter { !removedNodes.contains($0) } }

    /// The indices of the shards that have keys, in the order of their keys.
    var serving: [Int] {
        shards.indices.filter { shards[$0].target == nil }.sorted { shards[$0].keys.lowerBound < shards[$1].keys.lowerBound }
    }

    mutating func split(using random: inout SplitMix64) {
        guard let index = serving.filter({ shards[$0].keys.count > 1 }).randomElement(using: &random) else { return }
        let former = shards[index]
        let bound = Int.random(in: former.keys.dropFirst(), using: &random)
        shards[index].keys = former.keys.lowerBound..<bound
        shards.append(
            Shard(
                name: "shard\(shards.count + 1)", keys: bound..<former.keys.upperBound, nodes: former.nodes, witness: former.witness,
                source: former.name))
    }

    mutating func merge(using random: inout SplitMix64) {
        guard let (low, high) = Array(zip(serving, serving.dropFirst())).randomElement(using: &random) else { return }
        shards[low].target = shards[high].name
        shards[high].keys = shards[low].keys.lowerBound..<shards[high].keys.upperBound
    }

    mutating func removeMergedShards() { for index in shards.indices where shards[index].target != nil { shards[index].isRemoved = true } }

    /// Gives a shard three of these nodes, sometimes with a witness.
    mutating func place(_ index: Int, among candidates: [Int], using random: inout SplitMix64) {
        let chosen = candidates.shuffled(using: &random).prefix(3)
        shards[index].nodes = chosen.sorted()
        shards[index].witness = random.number(below: 4) == 0 ? chosen.first : nil
    }

    var shardLines: [String] {
        func bound(_ index: Int) -> String { Self.prefixes.indices.dropFirst().contains(index) ? Self.prefixes[index] : "" }
        return shards.map { shard in
            let range = "\(bound(shard.keys.lowerBound))..\(bound(shard.keys.upperBound))"
            var fields = ["keys: \"\(range == ".." ? "*" : range)\""]
            if let source = shard.source { fields.append("from: \(source)") }
            if let target = shard.target { fields.append("into: \(target)") }
            fields.append(shard.isRemoved ? "removed: true" : "nodes: [\(shard.nodes.map { "dc\($0 + 1)" }.joined(separator: ", "))]")
            if let witness = shard.witness, !shard.isRemoved { fields.append("witnesses: [dc\(witness + 1)]") }
            if let leader = shard.leader { fields.append("leader: dc\(leader + 1)") }
            return "  \(shard.name): { \(fields.joined(separator: ", ")) }"
        }
    }
}
