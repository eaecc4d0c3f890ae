import DecreePaxos
import DecreeSharding
import DecreeVirtualWorld

/// The sequence of maps of a whole-node cluster, drawn from its seed.
///
/// Keys come in families: those that begin with `a`, `b` and so on. Shard *n* begins with family *n* when it is created. Any further shards
/// split ranges that merges have joined.
struct ClusterPlan {
    enum Step {
        /// The shards of `splits` are new, and get their keys. One replica of the shard `move` goes to another node.
        case change(splits: [Int], move: Int?)
        /// The numbered shard is merged into the next one. With `isNew` it is split off first, so the net effect is that a boundary moves.
        case merge(Int, isNew: Bool)
        /// The groups of merged shards are removed.
        case removal
        /// A new shard begins to get keys, and the next map cancels the split. That takes two epochs, and ends the plan.
        case callOff(Int)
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
        var families: Range<Int>
        var target: Int?
        var reads: ReadMode?
        var isRemoved: Bool = false

        var isOwner: Bool { target == nil && !isRemoved }
    }

    private let base: ClusterDescription
    /// By ordinal; nil for those that do not exist yet.
    private var shards: [Shard?]
    private var random: SeededRandom
    /// Nil unless the maps differ in their read modes.
    private var readsRandom: SeededRandom?
    private var settings: ClusterSettings

    init(_ options: SimulationOptions) {
        var random = SeededRandom(seed: options.seed, .plan)
        let nodeCount = random.pick([3, 3, 3, 4, 4, 5])
        let shardCount = random.pick([1, 2, 2, 3, 3, 3, 4])
        let isFixed = options.scenario?.checksProgress == true
        var drawn = options
        drawn.nodeCount = options.nodeCount ?? (options.scenario == .pipelines ? 4 : isFixed ? Scenario.nodeCount : nodeCount)
        drawn.shardCount = 1
        let cluster = ClusterDescription.drawn(drawn)
        var settings = cluster.settings
        if isFixed { settings.requestTimeout = ClusterSettings().procedureTimeout }
        hasSmallSizes = random.isTrue(perMille: 300) && !isFixed
        if hasSmallSizes {
            settings.keyBytesMax = 100
            settings.valueBytesMax = 4_000
        }
        if random.isTrue(perMille: 600) { settings.keyspaceEvents = "Ex" }
        base = ClusterDescription(name: cluster.name, nodes: cluster.nodes, shards: [], settings: settings)
        self.settings = settings
        readsRandom = options.switchesReads ? SeededRandom(seed: options.seed, .readModes) : nil
        shards = Array(repeating: nil, count: options.shardCount ?? (isFixed ? 3 : shardCount))
        familyCount = max(shards.count, 2)
        let hasWitnesses = random.isTrue(perMille: 300) || options.forcesWitnesses
        witnesses = shards.map { _ in hasWitnesses && cluster.nodes.count > 2 ? random.pick(cluster.nodes).id : nil }
        self.random = random
        var merging = SeededRandom(seed: options.seed, .merges)
        guard options.scenario == nil else {
            for ordinal in shards.indices {
                add(ordinal, source: nil, families: ordinal == 0 ? 0..<familyCount : cut(ordinal - 1, at: ordinal))
            }
            maps = [currentMap]
            if options.scenario == .removedShard { addRemoval(of: RemovedCandidates.ordinal) }
            return
        }
        draw(joinCount: merging.pick([0, 0, 1, 2, 3, 4]))
    }

    var hasMoves: Bool { steps.contains { if case .change(_, _?) = $0 { true } else { false } } }

    /// Every group that exists at some time, as the first map that has it describes it. The map's own group comes last.
    var groups: ClusterDescription {
        let first: [ShardDescription] = shards.indices.compactMap { ordinal in
            guard let shard = maps.lazy.flatMap(\.shards).first(where: { $0.id == Self.id(ordinal) }) else { return nil }
            guard maps.contains(where: { $0.history.hasMerges || !$0.removedShards.isEmpty }) else { return shard }
            // The groups are sorted by their keys, and have to keep the order of their numbers.
            return ShardDescription(
                id: shard.id, name: shard.name, keys: KeyRange(lower: [UInt8(ordinal)], upper: [UInt8(ordinal + 1)], text: shard.keys.text),
                preferredLeader: shard.preferredLeader, nodes: shard.nodes, source: shard.source, witnesses: shard.witnesses)
        }
        let map = ShardDescription(
            id: ClusterDescription.mapID, name: ClusterDescription.mapName, keys: KeyRange(lower: [0xFF], upper: nil, text: "map"),
            preferredLeader: nil, nodes: base.map.nodes)
        return ClusterDescription(name: base.name, nodes: base.nodes, shards: first + [map], settings: base.settings)
    }

    static func letter(_ family: Int) -> String { String(UnicodeScalar(UInt8(ascii: "a") + UInt8(family))) }

    func families(in keys: KeyRange) -> [Int] { (0..<familyCount).filter { keys.contains(Array(Self.letter($0).utf8)) } }

    private static func id(_ ordinal: Int) -> ShardID { ShardID(name: "shard\(ordinal + 1)") }

    private mutating func draw(joinCount: Int) {
        add(0, source: nil, families: 0..<familyCount)
        if shards.count > 1, random.isTrue(perMille: 250) {
            let ordinal = 1 + random.below(shards.count - 1)
            add(ordinal, source: nil, families: cut(0, at: ordinal))
        }
        maps = [currentMap]
        addReadSwitches()
        var missing = shards.indices.filter { shards[$0] == nil }
        // In ascending order, each shard is split off the one before it.
        if random.isTrue(perMille: 500) { missing.shuffle(using: &random) }
        var movesLeft = base.nodes.count > 3 ? random.pick([0, 1, 1, 2]) : 0
        var restoresLeft = random.isTrue(perMille: 200) ? 1 : 0
        var joinsLeft = joinCount
        while missing.count + movesLeft + restoresLeft + joinsLeft > 0 {
            let choice = random.below(missing.count + movesLeft + restoresLeft + joinsLeft)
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
            } else if choice < missing.count + movesLeft + restoresLeft {
                restoresLeft -= 1
                steps.append(.restore)
            } else if let step = join(keeping: missing) {
                joinsLeft -= 1
                steps.append(step)
            } else if missing.isEmpty, innerFamilies.contains(1) {
                steps.append(.change(splits: [splitAgain(at: 1)], move: nil))
            } else {
                continue
            }
            if case .change? = steps.last { drawReads() }
            maps.append(currentMap)
        }
        addReadSwitches()
        guard joinCount > 0, random.isTrue(perMille: 400), let family = innerFamilies.randomElement(using: &random) else { return }
        let source = owner(of: family)
        let ordinal = splitAgain(at: family)
        maps.append(currentMap)
        let families = (shards[source]?.families.lowerBound ?? 0)..<(shards[ordinal]?.families.upperBound ?? 0)
        shards[source]?.families = families
        shards[ordinal]?.isRemoved = true
        maps.append(currentMap)
        steps.append(.callOff(ordinal))
    }

    private mutating func addRemoval(of ordinal: Int) {
        guard merge(ordinal) else { return }
        maps.append(currentMap)
        shards[ordinal]?.isRemoved = true
        maps.append(currentMap)
        steps = [.merge(ordinal, isNew: false), .removal]
    }

    /// Adds maps that change only read modes.
    private mutating func addReadSwitches() {
        for _ in 0..<(readsRandom?.pick([0, 1, 1]) ?? 0) {
            drawReads()
            steps.append(.change(splits: [], move: nil))
            maps.append(currentMap)
        }
    }

    private mutating func drawReads() {
        guard var random = readsRandom else { return }
        settings.reads = .drawn(&random)
        for ordinal in shards.indices where shards[ordinal]?.isOwner == true {
            shards[ordinal]?.reads = random.isTrue(perMille: 400) ? .drawn(&random) : nil
        }
        readsRandom = random
    }

    /// Draws a step that merges, or that follows a merge. Nil if none is possible. The families in `keeping` have yet to get their own
    /// shards.
    private mutating func join(keeping: [Int]) -> Step? {
        let merged = shards.indices.filter { shards[$0]?.target != nil && shards[$0]?.isRemoved == false }
        if !merged.isEmpty, random.isTrue(perMille: 400) {
            for ordinal in merged { shards[ordinal]?.isRemoved = true }
            return .removal
        }
        let inner = innerFamilies.filter { !keeping.contains($0) }
        if let family = inner.randomElement(using: &random), random.isTrue(perMille: 500) {
            let ordinal = splitAgain(at: family)
            return random.isTrue(perMille: 600) && merge(ordinal) ? .merge(ordinal, isNew: true) : .change(splits: [ordinal], move: nil)
        }
        let ordinal = owner(of: random.below(familyCount - 1))
        return merge(ordinal) ? .merge(ordinal, isNew: false) : nil
    }

    private func owner(of family: Int) -> Int { shards.firstIndex { $0?.isOwner == true && $0?.families.contains(family) == true } ?? 0 }

    /// The families that are not the first of any shard.
    private var innerFamilies: [Int] { (1..<familyCount).filter { owner(of: $0) == owner(of: $0 - 1) } }

    /// Takes the keys from `family` on away from a shard, and returns them.
    private mutating func cut(_ ordinal: Int, at family: Int) -> Range<Int> {
        let whole = shards[ordinal]?.families ?? 0..<familyCount
        shards[ordinal]?.families = whole.lowerBound..<family
        return family..<whole.upperBound
    }

    /// Splits a new shard off at `family`, and returns its ordinal.
    private mutating func splitAgain(at family: Int) -> Int {
        shards.append(nil)
        witnesses.append(witnesses[0])
        let source = owner(of: family)
        add(shards.count - 1, source: source, families: cut(source, at: family))
        return shards.count - 1
    }

    /// Merges the shard into the next one. Returns false for the last shard, which has none.
    private mutating func merge(_ ordinal: Int) -> Bool {
        guard let families = shards[ordinal]?.families, families.upperBound < familyCount else { return false }
        let target = owner(of: families.upperBound)
        let joined = families.lowerBound..<(shards[target]?.families.upperBound ?? familyCount)
        shards[ordinal]?.target = target
        shards[target]?.families = joined
        return true
    }

    private mutating func add(_ ordinal: Int, source: Int?, families: Range<Int>) {
        let members = base.nodes.map(\.id).shuffled(using: &random).prefix(3).sorted()
        let leader = random.pick(members)
        let isPreferred = random.isTrue(perMille: 500) && leader != witnesses[ordinal]
        shards[ordinal] = Shard(members: members, leader: isPreferred ? leader : nil, source: source, families: families)
    }

    /// Adds these shards. The source of each is the current owner of its keys.
    private mutating func split(_ ordinals: [Int]) {
        let sources = ordinals.map(owner)
        for (ordinal, source) in zip(ordinals, sources) { add(ordinal, source: source, families: cut(owner(of: ordinal), at: ordinal)) }
    }

    /// Moves one replica of a random shard to another node, and returns the shard's ordinal.
    private mutating func move() -> Int? {
        let ordinal = random.pick(shards.indices.filter { shards[$0]?.isRemoved == false })
        guard var shard = shards[ordinal] else { return nil }
        let leaving = random.pick(shard.members)
        let coming = random.pick(base.nodes.map(\.id).filter { !shard.members.contains($0) })
        shard.members = (shard.members.filter { $0 != leaving } + [coming]).sorted()
        if shard.leader == leaving { shard.leader = nil }
        shards[ordinal] = shard
        return ordinal
    }

    private var currentMap: ClusterDescription {
        let descriptions = shards.indices.compactMap { ordinal -> ShardDescription? in
            guard let shard = shards[ordinal] else { return nil }
            let lower = shard.families.lowerBound == 0 ? "" : Self.letter(shard.families.lowerBound)
            let upper = shard.families.upperBound == familyCount ? nil : Self.letter(shard.families.upperBound)
            let text = lower.isEmpty && upper == nil ? "*" : "\(lower)..\(upper ?? "")"
            return ShardDescription(
                id: Self.id(ordinal), name: "shard\(ordinal + 1)",
                keys: KeyRange(lower: Array(lower.utf8), upper: upper.map { Array($0.utf8) }, text: text), preferredLeader: shard.leader,
                nodes: shard.members, source: shard.source.map(Self.id), witnesses: shard.members.filter { $0 == witnesses[ordinal] },
                target: shard.target.map(Self.id), isRemoved: shard.isRemoved, reads: shard.reads)
        }
        return ClusterDescription(name: base.name, nodes: base.nodes, shards: descriptions, settings: settings)
    }
}

extension Simulation {
    /// A group's position in `cluster`. Its position in a map may differ.
    func ordinal(of id: ShardID) -> Int {
        guard let ordinal = cluster.shards.firstIndex(where: { $0.id == id }) else { preconditionFailure("the plan has every group") }
        return ordinal
    }

    /// Whether the newest map has removed the group.
    func isRemoved(_ ordinal: Int) -> Bool { whole.map { isRemoved(ordinal, in: $0.plan.maps[$0.epoch]) } ?? false }

    func isRemoved(_ ordinal: Int, in map: ClusterDescription) -> Bool {
        map.removedShards.contains { $0.id == cluster.shards[ordinal].id }
    }

    /// The group as one map describes it; nil if that map does not have it.
    func group(_ ordinal: Int, in map: ClusterDescription) -> ShardDescription? {
        let id = cluster.shards[ordinal].id
        return id == ClusterDescription.mapID ? map.map : map.shards.first { $0.id == id }
    }
}
