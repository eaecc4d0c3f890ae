import Paxos
import Sharding

/// The maps that a cluster of whole nodes has one after the other, as its seed draws them.
///
/// Keys come in families: those that begin with `a`, `b` and so on. In the last map, shard *n* begins with family *n*.
struct ClusterPlan {
    enum Step {
        /// The shards of `splits` are new, and get their keys. One replica of the shard `move` goes to another node.
        case change(splits: [Int], move: Int?)
        /// The cluster is backed up, and a new one is restored from the backup.
        case restore
    }

    /// By epoch. Step *n* leads from map *n* to the next one.
    private(set) var maps: [ClusterDescription] = []
    private(set) var steps: [Step] = []
    /// By shard: the node whose replicas of it are witnesses.
    private(set) var witnesses: [NodeID?] = []
    let familyCount: Int
    /// Whether the limits on sizes are scaled down.
    let hasSmallSizes: Bool

    private struct Shard {
        var members: [NodeID]
        var leader: NodeID?
        let source: Int?
    }

    private let base: ClusterDescription
    /// By ordinal; nil for those that do not exist yet.
    private var shards: [Shard?]
    private var random: SeededRandom

    init(_ options: SimulationOptions) {
        var random = SeededRandom(seed: options.seed, .plan)
        let (nodeCount, shardCount) = (random.pick([3, 3, 3, 4, 4, 5]), random.pick([1, 2, 2, 3, 3, 3, 4]))
        var drawn = options
        (drawn.nodeCount, drawn.shardCount) = (options.nodeCount ?? nodeCount, 1)
        let cluster = ClusterDescription.drawn(drawn)
        var settings = cluster.settings
        hasSmallSizes = random.isTrue(perMille: 300)
        if hasSmallSizes { (settings.keyBytesMax, settings.valueBytesMax) = (100, 4_000) }
        if random.isTrue(perMille: 600) { settings.keyspaceEvents = "Ex" }
        base = ClusterDescription(name: cluster.name, nodes: cluster.nodes, shards: [], settings: settings)
        shards = Array(repeating: nil, count: options.shardCount ?? shardCount)
        familyCount = max(shards.count, 2)
        let hasWitnesses = random.isTrue(perMille: 300) || options.forcesWitnesses
        witnesses = shards.map { _ in hasWitnesses && cluster.nodes.count > 2 ? random.pick(cluster.nodes).id : nil }
        self.random = random
        draw()
    }

    var hasMoves: Bool { steps.contains { if case .change(_, _?) = $0 { true } else { false } } }

    /// Every group that exists at some time, as the first map that has it describes it. The map's own group comes last.
    var groups: ClusterDescription {
        let first = shards.indices.compactMap { ordinal in maps.lazy.flatMap(\.shards).first { $0.id == Self.id(ordinal) } }
        let map = ShardDescription(
            id: ClusterDescription.mapID, name: ClusterDescription.mapName, keys: KeyRange(lower: [0xFF], upper: nil, text: "map"),
            preferredLeader: nil, nodes: base.map.nodes)
        return ClusterDescription(name: base.name, nodes: base.nodes, shards: first + [map], settings: base.settings)
    }

    static func letter(_ family: Int) -> String { String(UnicodeScalar(UInt8(ascii: "a") + UInt8(family))) }

    func families(in keys: KeyRange) -> [Int] { (0..<familyCount).filter { keys.contains(Array(Self.letter($0).utf8)) } }

    private static func id(_ ordinal: Int) -> ShardID { ShardID(name: "shard\(ordinal + 1)") }

    private mutating func draw() {
        add(0, source: nil)
        if shards.count > 1, random.isTrue(perMille: 250) { add(1 + random.below(shards.count - 1), source: nil) }
        maps = [currentMap]
        var missing = shards.indices.filter { shards[$0] == nil }
        // In ascending order, each shard is split off the one before it.
        if random.isTrue(perMille: 500) { missing.shuffle(using: &random) }
        var movesLeft = base.nodes.count > 3 ? random.pick([0, 1, 1, 2]) : 0
        var restoresLeft = random.isTrue(perMille: 200) ? 1 : 0
        while missing.count + movesLeft + restoresLeft > 0 {
            let choice = random.below(missing.count + movesLeft + restoresLeft)
            if choice < missing.count {
                let count = missing.count > 1 && random.isTrue(perMille: 300) ? 2 : 1
                let moved = movesLeft > 0 && random.isTrue(perMille: 400) ? move() : nil
                if moved != nil { movesLeft -= 1 }
                split(Array(missing.prefix(count)))
                steps.append(.change(splits: Array(missing.prefix(count)), move: moved))
                missing.removeFirst(count)
            } else if choice < missing.count + movesLeft {
                movesLeft -= 1
                steps.append(.change(splits: [], move: move()))
            } else {
                restoresLeft -= 1
                steps.append(.restore)
            }
            maps.append(currentMap)
        }
    }

    private mutating func add(_ ordinal: Int, source: Int?) {
        let members = base.nodes.map(\.id).shuffled(using: &random).prefix(3).sorted()
        let leader = random.pick(members)
        let isPreferred = random.isTrue(perMille: 500) && leader != witnesses[ordinal]
        shards[ordinal] = Shard(members: members, leader: isPreferred ? leader : nil, source: source)
    }

    /// Each new shard names the one that has its keys now.
    private mutating func split(_ ordinals: [Int]) {
        let sources = ordinals.map { ordinal in shards[..<ordinal].lastIndex { $0 != nil } }
        for (ordinal, source) in zip(ordinals, sources) { add(ordinal, source: source) }
    }

    /// Returns the shard.
    private mutating func move() -> Int? {
        let ordinal = random.pick(shards.indices.filter { shards[$0] != nil })
        guard var shard = shards[ordinal] else { return nil }
        let (leaving, coming) = (random.pick(shard.members), random.pick(base.nodes.map(\.id).filter { !shard.members.contains($0) }))
        shard.members = (shard.members.filter { $0 != leaving } + [coming]).sorted()
        if shard.leader == leaving { shard.leader = nil }
        shards[ordinal] = shard
        return ordinal
    }

    private var currentMap: ClusterDescription {
        let descriptions = shards.indices.compactMap { ordinal -> ShardDescription? in
            guard let shard = shards[ordinal] else { return nil }
            let lower = ordinal == 0 ? "" : Self.letter(ordinal)
            let upper = shards[(ordinal + 1)...].firstIndex { $0 != nil }.map(Self.letter)
            let text = lower.isEmpty && upper == nil ? "*" : "\(lower)..\(upper ?? "")"
            return ShardDescription(
                id: Self.id(ordinal), name: "shard\(ordinal + 1)",
                keys: KeyRange(lower: Array(lower.utf8), upper: upper.map { Array($0.utf8) }, text: text), preferredLeader: shard.leader,
                nodes: shard.members, source: shard.source.map(Self.id), witnesses: shard.members.filter { $0 == witnesses[ordinal] })
        }
        return ClusterDescription(name: base.name, nodes: base.nodes, shards: descriptions, settings: base.settings)
    }
}

extension Simulation {
    /// A group's position in `cluster`. A map has positions of its own.
    func ordinal(of id: ShardID) -> Int {
        guard let ordinal = cluster.shards.firstIndex(where: { $0.id == id }) else { preconditionFailure("the plan has every group") }
        return ordinal
    }

    /// The group as one map describes it; nil if that map does not have it.
    func group(_ ordinal: Int, in map: ClusterDescription) -> ShardDescription? {
        let id = cluster.shards[ordinal].id
        return id == ClusterDescription.mapID ? map.map : map.shards.first { $0.id == id }
    }
}
