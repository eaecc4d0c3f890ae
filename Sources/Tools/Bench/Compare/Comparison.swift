import ArgumentParser

/// Runs the same loads against each system, one after the other.
package struct Comparison: ParsableArguments {
    @OptionGroup var systems: Systems

    @Option(
        parsing: .upToNextOption,
        help: "The mixes, as for decree bench run: set, get, ycsb-a, … (default: set get, unless workloads are named)")
    var mixes: [String] = []

    @Option(parsing: .upToNextOption, help: "all, or some of: \(Workload.allNames).")
    var workloads: [String] = []

    @Option(parsing: .upToNextOption, help: "Numbers of connections. (default: 1 16 64 256 for mixes, 64 for workloads)")
    var clients: [Int] = []

    @Option(help: "Operations that a client has in flight at once; one at a time with etcd, 16 in pipelined workloads.")
    var pipeline: Int = 1

    @Option(help: "How often each measurement is repeated; tables show medians.")
    var rounds: Int = 1

    @Option(help: "How long each load is measured.", transform: TimeOption.seconds)
    var seconds: Double = 4

    @Option(help: "How many keys there are. (default: 10000 for mixes; each workload has its own)")
    var keys: Int?

    @Option(help: "Bytes of a value; up to 1,024 where etcd is measured. (default: 256; 32 for hgetall)")
    var valueSize: Int?

    @Option(help: "What keys begin with: a are led by the node that is asked, b by another, ab half and half.")
    var prefixes: String = "a"

    @Option(help: "Operations a second, each timed from when it was due. (default: as many as each system answers)")
    var rate: Double?

    @Option(help: ArgumentHelp("The memory of each server, with the kernel's cache of its files. It needs root.", valueName: "MiB"))
    var memory: Int?

    package init() {}

    package func run(on testbed: Testbed) throws -> FindingReport {
        try require(rounds >= 1, "rounds: at least 1")
        try require(memory.map((128...1 << 20).contains) ?? true, "memory: 128 to 1048576")
        var testbed = testbed
        testbed.memoryBytes = memory.map { $0 << 20 }
        let workloads = try chosenWorkloads()
        let drivers = try systems.drivers(on: testbed)
        // Checks all settings before any server starts.
        for workload in workloads {
            for driver in drivers where workload.runs(on: driver.wireProtocol) {
                for count in workload.clients { _ = try load(workload, driver, at: 0, clients: count).validated() }
            }
        }
        try require(
            workloads.contains { workload in drivers.contains { workload.runs(on: $0.wireProtocol) } },
            "none of the systems can run these workloads")
        var report = FindingReport(
            title: "Side by side", subtitle: Testbed.subtitle(rounds: rounds), sections: workloads.map(section),
            notes: testbed.notes + [BlockDevice.note(for: testbed.directory)] + drivers.map { note(on: $0, workloads) })
        // Each dataset gets new servers, so that memory and caches hold nothing of another one.
        for dataset in workloads.map(\.dataset).distinct {
            try measure(workloads.filter { $0.dataset == dataset }, drivers, on: testbed, into: &report)
        }
        return report
    }

    /// The mixes and the workloads, with the options that override their defaults.
    private func chosenWorkloads() throws(BenchFailure) -> [Workload] {
        let mixes = mixes.isEmpty && workloads.isEmpty ? ["set", "get"] : mixes
        let named = try Workload.named(workloads)
        if let twice = named.first(where: { mixes.contains($0.name) }) { throw .usage("'\(twice.name)' is among both mixes and workloads") }
        return try (mixes.map { name throws(BenchFailure) in Workload(try Mix(name)) } + named).map { defaults in
            var workload = defaults
            if !clients.isEmpty { workload.clients = clients }
            if let keys { workload.dataset.keys = keys }
            if let valueSize { workload.dataset.valueSize = valueSize }
            return workload
        }
    }

    /// Measures workloads that have the same dataset.
    private func measure(_ workloads: [Workload], _ drivers: [any SystemDriver], on testbed: Testbed, into report: inout FindingReport)
        throws
    {
        let clusters = try preloadedClusters(for: workloads, drivers, on: testbed)
        // If the systems share a disk, one system's deferred writes would be counted against the next system's load.
        let sharesDevice = clusters.count > 1 && clusters[0].device != nil
        if sharesDevice { for cluster in clusters { cluster.waitForDeferredWrites() } }
        for round in 1...rounds {
            for workload in workloads {
                for count in workload.clients {
                    testbed.say("round \(round), \(workload.name): \(count) \(count == 1 ? "client" : "clients")")
                    for cluster in clusters where workload.runs(on: cluster.driver.wireProtocol) {
                        let load = try load(workload, cluster.driver, at: cluster.leader(), clients: count)
                        testbed.record(
                            try cluster.measure(load.run), workload.name, cluster.driver.name, size: count, round: round, in: &report)
                        if sharesDevice, load.mix.readPercent < 100 { cluster.waitForDeferredWrites() }
                    }
                }
            }
        }
    }

    /// Starts and fills all systems concurrently, since one that waits for its syncs leaves the CPUs to the others.
    private func preloadedClusters(for workloads: [Workload], _ drivers: [any SystemDriver], on testbed: Testbed) throws -> [Cluster] {
        let dataset = workloads[0].dataset
        let clusters: [Cluster] = try drivers.filter { driver in workloads.contains { $0.runs(on: driver.wireProtocol) } }.map { driver in
            testbed.say("\(driver.name): started and filled")
            var decree = (driver as? DecreeDriver)?.withShards(count: dataset.shards) { _ in "leader: dc1" }
            if dataset.usesLeases { decree?.settings += "reads: lease\n" }
            return try testbed.start(decree ?? driver)
        }
        let fills: [Background<LoadOutcome>] = try clusters.map { ($0.driver.name, try preloadSettings(of: $0, with: dataset)) }.map {
            name, preload in
            Background { [say = testbed.say] in try preload.runPreload(control: $0, say: { say("\(name): \($0)") }) }
        }
        defer { for preload in fills { preload.control.stop() } }
        for (cluster, preload) in zip(clusters, fills) {
            try cluster.wait("the fill", seconds: 86_400) { preload.isOver }
            _ = try preload.result()
            // Let the replicas catch up, since preloading does not wait for them. Their backlog would delay the first measured writes.
            for node in cluster.nodes { try cluster.waitUntilCurrent(node) }
        }
        return clusters
    }

    private func preloadSettings(of cluster: Cluster, with dataset: Workload.Dataset) throws -> LoadSettings {
        var preload: LoadSettings = cluster.driver.load(try keySpace(of: dataset), at: try cluster.leader()).preloadSettings(
            valueSize: dataset.valueSize)
        preload.command = dataset.preloadCommand
        preload.checksReplies = true
        // A system that is short of memory may stall its writers for a long time.
        preload.timeout = 120
        // Preload with MSET only if there is one shard. Across shards, each MSET would be a cross-shard transaction.
        if preload.wireProtocol == .redis, dataset.preloadCommand == nil, dataset.shards == 1, prefixes.count == 1 {
            preload.keysPerWrite = max(1, min(100, 65_536 / max(1, dataset.valueSize)))
            preload.pipeline = 1
        }
        return preload
    }

    private func keySpace(of dataset: Workload.Dataset) throws -> KeySpace {
        try KeySpace(
            count: dataset.keys,
            prefixes: dataset.shards > 1 ? DecreeDriver.prefixes(ofShards: dataset.shards) : KeySpace.prefixes(prefixes))
    }

    private func load(_ workload: Workload, _ driver: any SystemDriver, at node: Int, clients: Int) throws -> LoadSettings {
        var load = driver.load(try keySpace(of: workload.dataset), at: node)
        load.rate = rate
        load.mix = workload.mix
        load.command = workload.command
        load.valueSize = workload.dataset.valueSize
        load.checksReplies = true
        load.clients = clients
        load.warmUp = min(seconds / 4, 10)
        load.seconds = seconds
        load.isBatched = workload.batch != nil
        // etcd's gateway handles one request at a time on a connection.
        load.pipeline = load.wireProtocol == .redis ? workload.batch ?? pipeline : 1
        return load
    }

    private func section(_ workload: Workload) -> FindingReport.Section {
        let values = workload.hasValues ? ", values of \(workload.dataset.valueSize) bytes" : ""
        let loop = rate.map { "Open loop of \(Text.number($0)) a second" } ?? "Closed loop"
        let note: String =
            "\(workload.summary). \(loop), \(Text.number(workload.dataset.keys)) keys\(values); clients at the leader. CPU, I/Os and "
            + "memory are of all servers of a system together (memory: of the largest)."
        return FindingReport.Section(workload.name, "Load: \(workload.name)", note: note, variantTitle: "clients")
    }

    private func note(on driver: any SystemDriver, _ workloads: [Workload]) -> String {
        let missing = workloads.filter { !$0.runs(on: driver.wireProtocol) }.map(\.name)
        return "\(driver.name): \(driver.guaranteeNote)" + (missing.isEmpty ? "" : " It can't run \(missing.joined(separator: ", ")).")
    }
}
