import DecreeRandomness
import Foundation

/// The scenario `damage` on one cluster: it stops a server, damages one of its files, and starts it again.
final class DamageRun {
    struct Plan {
        let kind: FileDamage.Kind
        /// Which file to damage, as an index among the files that hold the chosen value.
        var file = 0
    }

    private static let damagedFilesMax = 4
    private static let overwrittenKeysMax = 2000

    private let options: Recovery
    private let cluster: Cluster
    private let load: LoadSettings
    private let node: Int
    /// The plan for damaging the next file that holds the value. Each file gets a run, since a server may check its log but not its table.
    private(set) var nextPlan: Plan?

    init(options: Recovery, cluster: Cluster, load: LoadSettings) throws {
        self.options = options
        self.cluster = cluster
        self.load = load
        node = try cluster.follower()
    }

    private var hasPeers: Bool { cluster.nodes.count > 1 }
    private var earlierCopyPath: String { cluster.directory + "/former" }

    func measure(_ plan: Plan, round: Int) throws -> Measurement {
        let outcome = try overwriteAfterCopy()
        guard let keys = outcome.checkedKeys else { throw BenchFailure("the load was not checked") }
        cluster.stop(node)
        let (key, found) = try chooseKey(of: keys, seed: options.seed &+ UInt64(round))
        let targets = try found.isEmpty ? [FileDamage.fallbackTarget(in: cluster.dataDirectory(node), former: earlierCopyPath)] : found
        if plan.file + 1 < min(targets.count, Self.damagedFilesMax) { nextPlan = Plan(kind: plan.kind, file: plan.file + 1) }
        let target = targets[plan.file % targets.count]
        let damage = try FileDamage(plan.kind, at: target, in: cluster.dataDirectory(node), former: earlierCopyPath)
        // etcd refuses membership changes until the other members have been connected for 5 s. That wait must not count as repair time.
        if hasPeers { Clock.sleep(options.away) }
        var figures = try restart(DamageWatch(node: node, of: cluster, load: load, keys: keys, damagedKey: key))
        cluster.stop(node)
        figures.append(Figure("left on disk", try damage.isOnDisk() ? 1 : 0))
        if hasPeers {
            // Verify the leader's data too, since the damage must not have spread to other nodes.
            let verdict = try outcome.verify(through: [cluster.driver.endpoints[try cluster.leader()]])
            figures += [Figure("acknowledged", keys.acknowledgedCount)] + verdict.figures()
        }
        // Mask the numbers in the file's name. They differ between rounds, but all rounds share one row of the table.
        let file = URL(fileURLWithPath: target.name).lastPathComponent.replacing(/\d[\da-f-]*/, with: "N")
        return Measurement(figures, variant: "\(plan.kind.rawValue) in \(file)" + (found.isEmpty ? " (blind)" : ""))
    }

    /// Copies the node's files, and then overwrites keys. The copy provides the old bytes for simulating a lost write.
    private func overwriteAfterCopy() throws -> LoadOutcome {
        cluster.stop(node)
        try FileManager.default.copyItem(atPath: cluster.dataDirectory(node), toPath: earlierCopyPath)
        try cluster.start(node)
        try cluster.waitUntilWritable()
        let outcome = try load.run { control in
            try cluster.wait("overwrites") { control.completedCount >= min(load.keys.count, Self.overwrittenKeysMax) }
        }
        try cluster.waitUntilWritable()
        return outcome
    }

    /// Chooses an overwritten key, and finds the files with its value. It tries a few keys, since a value may span a page boundary.
    private func chooseKey(of keys: CheckedKeys, seed: UInt64) throws -> (key: Int, targets: [FileDamage.Target]) {
        var random = SplitMix64(seed: seed)
        let values = CheckedValues(size: load.valueSize)
        let overwritten = keys.bounds.enumerated().filter { $1.acknowledged > 1 && $1.acknowledged == $1.attempted }
        let candidates = try overwritten.prefix(3).map { _ in
            let (key, bounds) = overwritten[random.number(below: overwritten.count)]
            let value = values.value(of: key, number: bounds.acknowledged)
            return (key: key, targets: try FileDamage.targets(holding: value, in: cluster.dataDirectory(node)))
        }
        guard let best = candidates.max(by: { $0.targets.count < $1.targets.count }) else {
            throw BenchFailure("no overwrite has succeeded: try a longer --timeout")
        }
        return best
    }

    /// Starts the damaged node. As an operator would, it replaces the node if that exits or does not serve, but not if it answers wrongly.
    private func restart(_ watch: DamageWatch) throws -> [Figure] {
        let start = Clock.now()
        try cluster.start(node)
        let first = watch.pollState(seconds: options.repairSeconds)
        let needsReplacement = hasPeers && (first == .exited || first == .refusesReads)
        if needsReplacement {
            try cluster.kill([node])
            try cluster.wipe(node)
            try cluster.driver.replace(node, in: cluster) { try cluster.waitUntilCurrent(node) }
        }
        let isIntact = (needsReplacement ? watch.pollState(seconds: options.repairSeconds) : first) == .intact
        let time = Figure("sound after", Clock.seconds(Clock.now() - start), .seconds)
        let bound: ClosedRange<Double>? = cluster.driver.mustDetectDamage ? 0...0 : nil
        return [
            Figure("wrong answers", watch.wrongKeys.count, allowed: bound), Figure("refused reads", watch.refusedKeys.count),
            Figure("exits", first == .exited ? 1 : 0), Figure("replaced", needsReplacement ? 1 : 0),
            // A server without peers may have no way to repair its files.
            Figure("never sound", isIntact ? 0 : 1, allowed: hasPeers ? bound : nil),
        ] + (isIntact ? [time] : [])
    }
}
