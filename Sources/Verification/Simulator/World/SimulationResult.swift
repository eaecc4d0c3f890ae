/// What a run has found. Tests also get it from another process.
package struct SimulationResult: Codable, Sendable {
    package internal(set) var digest: UInt64 = 0
    /// The properties that were violated; empty if all held.
    package internal(set) var violations: [String] = []
    package internal(set) var statistics = SimulationStatistics()
    /// The last events, if the run kept a transcript.
    package internal(set) var transcript: [String] = []
    /// The error messages with which storage has ended a process.
    package internal(set) var endings: [String] = []
    /// The disk calls of the node that `recordsCallsOfNode` names. They are not encoded, so other processes do not get them.
    package internal(set) var diskCalls: [DiskCall] = []

    private enum CodingKeys: CodingKey { case digest, violations, statistics, transcript, endings }

    package init() {}
}

/// Totals over one run, or over many.
package struct SimulationStatistics: Codable, Hashable, Sendable {
    package var virtualMilliseconds = 0.0
    package var commandsAcknowledged = 0
    package var localReads = 0
    /// The number of slots that a follower applied before its leader knew them to be chosen.
    package var earlyChoices: Int = 0
    /// Linearizable reads of a follower's table. A batch counts once.
    package var holderReads: Int = 0
    /// Failures after which the client knows that nothing happened, and failures after which it does not know.
    package var definiteFailures = 0
    package var indeterminateFailures = 0
    package var slotsApplied = 0
    package var syncs = 0
    package var messages = 0
    package var starts = 0
    package var leaderships = 0
    package var faults: [String: Int] = [:]
    /// For each command's name, how many were acknowledged.
    package var commands: [String: Int] = [:]
    /// Only runs of whole nodes record these.
    package var pairs = FeaturePairs()

    package init() {}

    package mutating func add(_ other: SimulationStatistics) {
        virtualMilliseconds += other.virtualMilliseconds
        commandsAcknowledged += other.commandsAcknowledged
        localReads += other.localReads
        earlyChoices += other.earlyChoices
        holderReads += other.holderReads
        definiteFailures += other.definiteFailures
        indeterminateFailures += other.indeterminateFailures
        slotsApplied += other.slotsApplied
        syncs += other.syncs
        messages += other.messages
        starts += other.starts
        leaderships += other.leaderships
        pairs.add(other.pairs)
        faults.merge(other.faults, uniquingKeysWith: +)
        commands.merge(other.commands, uniquingKeysWith: +)
    }

    package var virtualHours: Double { virtualMilliseconds / 3_600_000 }

    /// Sorted by name.
    package var faultLines: [String] { faults.keys.sorted().map { "\($0) \(faults[$0] ?? 0)" } }
    package var commandLines: [String] { commands.keys.sorted().map { "\($0) \(commands[$0] ?? 0)" } }
}
