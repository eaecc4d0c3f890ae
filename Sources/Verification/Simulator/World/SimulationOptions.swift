package import DecreePaxos
import DecreeVirtualWorld

/// The conditions under which a run takes place.
package enum Profile: String, CaseIterable, Hashable, Sendable {
    /// One datacenter with fast links. All kinds of faults except those of disks, each of them rare.
    case lan
    /// Three datacenters, with round trips of 30, 60 and 90 ms.
    case wan
    /// Disks that fail, fill up, stall, and lose writes that were not synced.
    case disk
    /// All kinds of faults, often.
    case chaos
}

/// Everything that determines a run, together with the production code.
package struct SimulationOptions: Hashable, Sendable {
    package var seed: UInt64
    package var profile: Profile
    /// The number of nodes; nil if the seed decides. The same holds for the number of shards.
    package var nodeCount: Int?
    package var shardCount: Int?
    package var omissions = SimulationOmissions()
    /// A fixed sequence of events that replaces the random faults.
    package var scenario: Scenario? { didSet { if scenario?.hasWholeNodes == true { isWholeNode = true } } }
    package var planned: PlannedFault?
    /// The number of a node, from 1. The run records all its disk calls.
    package var recordsCallsOfNode: Int?
    /// Gives shards witnesses, whatever the seed draws.
    package var forcesWitnesses = false
    /// The read mode of all shards throughout the run; nil if the seed decides.
    package var reads: ReadMode?
    /// Runs the nodes with their gateways and scripts. Clients speak RESP, and an operator changes the map.
    package var isWholeNode = false
    /// Keeps a line of text for each event. This does not change the run.
    package var keepsTranscript = false

    package init(seed: UInt64, profile: Profile, nodeCount: Int? = nil, shardCount: Int? = nil, scenario: Scenario? = nil) {
        self.seed = seed
        self.profile = profile
        self.nodeCount = nodeCount
        self.shardCount = shardCount
        self.scenario = scenario
        isWholeNode = scenario?.hasWholeNodes == true
    }

    /// Whether the run has random faults, and neither whole nodes nor a planned or recorded disk call.
    private var isPlain: Bool { !isWholeNode && scenario == nil && planned == nil && recordsCallsOfNode == nil }

    func draws(_ stream: SeededRandom.Stream, perMille: Int) -> Bool {
        var random = SeededRandom(seed: seed, stream)
        return random.isTrue(perMille: perMille)
    }

    /// Whether one node is away while another one loses its directory and is replaced. This happens in some runs of five nodes.
    var hasAbsence: Bool { !isWholeNode && scenario == nil && planned == nil && nodeCount ?? 5 == 5 && draws(.absence, perMille: 40) }

    /// Whether a disk loses, misdirects and corrupts the writes of tables. This happens in some runs.
    var hasBadPages: Bool { scenario == nil && planned == nil && !hasAbsence && draws(.badPages, perMille: 250) }

    /// Whether shards have replicas on some nodes only, and get other members under load. This happens in some runs of five nodes.
    var changesMembers: Bool { isPlain && nodeCount ?? 5 == 5 && !hasAbsence && draws(.members, perMille: nodeCount == nil ? 80 : 400) }

    /// Whether all keys begin in the first shard, and move to the others under load. This happens in some runs.
    var movesKeys: Bool {
        isPlain && shardCount != 1 && !hasAbsence && !changesMembers && draws(.transfers, perMille: shardCount == nil ? 100 : 400)
    }

    /// Whether clients send only reads for most of the run, so that faults hit quiescent groups. This happens in some runs.
    var hasLulls: Bool { isPlain && draws(.lulls, perMille: 250) }

    /// Whether some replicas are witnesses. This happens in some runs.
    var hasWitnesses: Bool {
        guard !isWholeNode, scenario == nil else { return scenario == .witness }
        return forcesWitnesses || isPlain && draws(.witnesses, perMille: 200)
    }

    /// Whether running nodes adopt new maps.
    var changesMaps: Bool { isPlain && draws(.maps, perMille: movesKeys ? 600 : 100) }

    /// Whether the run has the clients and faults that target early learning and read leases.
    var aimsAtDistance: Bool { scenario == nil && planned == nil && recordsCallsOfNode == nil }

    /// Whether the cluster has `replace: automatic`.
    var replacesAutomatically: Bool { draws(.replacement, perMille: 500) }

    /// Whether shards have `reads: everywhere`, at least some of them for some time.
    var hasReadLeases: Bool { reads.map { $0 == .everywhere } ?? (aimsAtDistance && draws(.readLeases, perMille: 550)) }

    /// Whether a cluster without leases has `reads: quorum`, rather than the default. They differ beside the last release.
    var namesQuorumReads: Bool { draws(.namedQuorumReads, perMille: 300) }

    /// Whether shards have different read modes, and switch them under load.
    var switchesReads: Bool { reads == nil && hasReadLeases && draws(.readSwitches, perMille: 450) }

    /// Whether all nodes start with the last release, and are upgraded at their restarts.
    func startsWithLastRelease(_ random: inout SeededRandom) -> Bool {
        random.isTrue(perMille: 300) && scenario == nil && planned == nil && !omissions.noise
    }

    /// The command that repeats this run.
    package var replayCommand: String {
        let nodes = nodeCount.map { " --nodes \($0)" } ?? ""
        let shards = shardCount.map { " --shards \($0)" } ?? ""
        var arguments = omissions.arguments
        if isWholeNode, scenario == nil { arguments.append("--whole-node") }
        if forcesWitnesses { arguments.append("--witnesses") }
        if let reads { arguments.append("--reads \(reads.rawValue)") }
        if let scenario { arguments.append("--scenario \(scenario.rawValue)") }
        if let planned { arguments.append("--fault \(planned.kind.rawValue) --fault-node \(planned.node) --fault-call \(planned.call)") }
        return (["decree-simulate --seed \(seed) --profile \(profile.rawValue)\(nodes)\(shards)"] + arguments)
            .joined(separator: " ")
    }

    /// The arguments of `replayCommand`.
    package var arguments: [String] { Self.arguments(in: replayCommand) }

    /// Splits a command into arguments as a shell does, without the program's name. It handles only the quoting of `replayCommand`.
    package static func arguments(in command: String) -> [String] {
        let words = command.split(separator: "\"", omittingEmptySubsequences: false).enumerated().flatMap { index, part in
            index % 2 == 1 ? [String(part)] : part.split(separator: " ").map(String.init)
        }
        return Array(words.dropFirst())
    }
}
