import ArgumentParser

/// Runs the same closed loops against each system, one after the other.
package struct Comparison: ParsableArguments {
    @OptionGroup var systems: Systems

    @Option(parsing: .upToNextOption, help: "As of decree bench run: set, get, ycsb-a, …")
    var mixes: [String] = ["set", "get"]

    @Option(parsing: .upToNextOption, help: "Numbers of connections.")
    var clients: [Int] = [1, 16, 64, 256]

    @Option(help: "Operations that a client has under way at once; one at a time with etcd.")
    var pipeline: Int = 1

    @Option(help: "How often each is done; tables show medians.")
    var rounds: Int = 1

    @Option(help: "How long each is measured.")
    var seconds: Double = 4

    @Option(help: "How many keys there are.")
    var keys: Int = 10_000

    @Option(help: "Bytes of a value; up to 1,024 where etcd is measured.")
    var valueSize: Int = 256

    @Option(help: "What keys begin with: a are led by the node that is asked, b by another, ab half and half.")
    var prefixes: String = "a"

    package init() {}

    package func run(on testbed: Testbed) throws -> FindingReport {
        try require(rounds >= 1, "rounds: at least 1")
        let (mixes, drivers) = (try mixes.map { try Mix($0) }, try systems.drivers(on: testbed))
        // Checks all settings before any server starts.
        for count in clients { _ = try load(drivers[0], at: 0, .set, count).validated() }
        let clusters = try drivers.map { driver in
            testbed.say("\(driver.name): started and filled")
            let cluster = try testbed.start(driver)
            try load(driver, at: cluster.leader(), .set, 1).filling().run()
            return cluster
        }
        let note =
            "Closed loop, \(Text.number(keys)) keys, values of \(valueSize) bytes; clients at the leader. CPU, bytes and memory are of "
            + "all servers of a system together (memory: of the largest)."
        let sections = mixes.map { FindingReport.Section("\($0)", "Load: \($0)", note: note, variantTitle: "clients") }
        var report = FindingReport(title: "Side by side", subtitle: Testbed.subtitle(rounds: rounds), sections: sections)
        for round in 1...rounds {
            for mix in mixes {
                for count in clients {
                    testbed.say("round \(round), \(mix): \(count) clients")
                    for cluster in clusters {
                        let load = try load(cluster.driver, at: cluster.leader(), mix, count)
                        report.add(try cluster.measure(load.run), "\(mix)", cluster.driver.name, size: count, round: round)
                    }
                }
            }
        }
        return report
    }

    private func load(_ driver: any SystemDriver, at node: Int, _ mix: Mix, _ clients: Int) throws -> LoadSettings {
        var load = driver.load(try KeySpace(count: keys, prefixes: KeySpace.prefixes(prefixes)), at: node)
        (load.mix, load.clients, load.valueSize, load.warmUp, load.seconds) = (mix, clients, valueSize, seconds / 4, seconds)
        // etcd's gateway handles one request at a time on a connection.
        load.pipeline = load.peer == .redis ? pipeline : 1
        return load
    }
}
