// Several modules include the header of `stat`, and the compiler may attribute its fields to this module.
import CDispatch
import CoreFoundation
import DecreeProcesses
import DecreeRandomness
import Foundation

/// Scenarios that watch the nodes' files.
struct StorageScenarios {
    let options: ClusterBenchmark
    let testbed: Testbed
    let driver: DecreeDriver
    let record: RecordRow

    /// Returns the total size of each kind of file, on the node where that total is largest.
    private func fileSizeFigures(_ cluster: Cluster) -> [Figure] {
        var sizes = [[Double]](repeating: cluster.nodes.map { _ in 0 }, count: 5)
        for node in cluster.processes.keys {
            for case let path as String in FileManager.default.enumerator(atPath: cluster.dataDirectory(node))?.allObjects ?? [] {
                var file = stat()
                guard path.contains(".sqlite"), !path.hasSuffix("-shm"), lstat("\(cluster.dataDirectory(node))/\(path)", &file) == 0 else {
                    continue
                }
                let kind = path.contains("/snapshots/") ? 4 : (path.contains("/ledger") ? 0 : 2) + (path.hasSuffix("-wal") ? 1 : 0)
                sizes[kind][node] += Double(file.st_size)
            }
        }
        return zip(["ledgers", "ledger WAL", "tables", "table WAL", "snapshots"], sizes).map { Figure($0, $1.max() ?? 0, .bytes) }
    }

    /// Runs a full load until `isOver` returns true for the number of writes so far. Returns the peak file sizes, and the latency of an
    /// extra client without pipelining.
    private func measurePhase(_ cluster: Cluster, until isOver: (Int) -> Bool) throws -> Measurement {
        var load = driver.load(try KeySpace(count: options.keys), at: 0)
        var largest = fileSizeFigures(cluster)
        var probe = load
        load.clients = 2
        load.pipeline = 128
        probe.clients = 1
        let countsBefore = cluster.device?.countsAfterSync()
        var full: LoadOutcome?
        let probed = try probe.run { _ in
            full = try load.run { control in
                try cluster.wait("the writes", seconds: 86_400) {
                    Clock.sleep(0.25)
                    largest = zip(largest, fileSizeFigures(cluster)).map { $0.value > $1.value ? $0 : $1 }
                    return isOver(control.completedCount)
                }
            }
        }
        var costs = [Figure("throughput", full?.result.perSecond ?? 0, .perSecond), Figure("memory", cluster.usage.peakMemory, .bytes)]
        costs += cluster.deviceIOFigures(since: countsBefore, operations: full?.completed ?? 0)
        return Measurement(largest + costs + probed.result.latencyFigures, errors: full?.result.errors ?? [:])
    }

    private func measurePhase(_ cluster: Cluster, seconds: Double) throws -> Measurement {
        let end = Deadline(seconds)
        return try measurePhase(cluster) { _ in end.hasPassed }
    }

    func measureOverwrites(_ count: Int) throws {
        let cluster = try testbed.start(driver)
        let start = Clock.now()
        var totals: [Double] = []
        for name in ["first", "second", "last"] {
            var row = try measurePhase(cluster) { $0 >= count / 3 }
            totals.append(row.figures.prefix(5).map(\.value).reduce(0, +))
            if name == "last" {
                // In the first half minute, the files may still be growing to their steady size.
                let allowed = Clock.now() - start > 30 * Clock.second ? 0...1.25 : nil
                row.figures.append(Figure("growth", totals[2] / totals[1], .ratio, allowed: allowed))
            }
            record("\(name) third", row)
        }
        Clock.sleep(options.rest)
        record("at rest", Measurement(fileSizeFigures(cluster)))
    }

    func measureLongReaders(seconds: Double) throws {
        guard let sqlite = Program.path(of: "sqlite3") else { throw BenchFailure("the sqlite3 shell is not installed") }
        for (role, node) in [("follower", 2), ("leader", 0)] {
            for kind in ["table", "ledger"] {
                let cluster = try testbed.start(driver)
                record("\(role)'s \(kind): before", try measurePhase(cluster, seconds: options.seconds))
                let folder = cluster.dataDirectory(node) + "/shard1/"
                let file = try FileManager.default.contentsOfDirectory(atPath: folder).first {
                    $0.hasPrefix(kind) && $0.hasSuffix(".sqlite")
                }
                let shell = Process()
                let input = Pipe()
                shell.executableURL = URL(fileURLWithPath: sqlite)
                shell.standardInput = input
                shell.standardOutput = FileHandle.nullDevice
                shell.arguments = ["-bail", "-readonly", folder + (file ?? kind)]
                try input.fileHandleForWriting.write(contentsOf: Data(".timeout 5000\nBEGIN; SELECT count(*) FROM sqlite_master;\n".utf8))
                try shell.run()
                var during = try measurePhase(cluster, seconds: seconds)
                try input.fileHandleForWriting.close()
                shell.waitUntilExit()
                guard shell.terminationStatus == 0 else { throw BenchFailure("the sqlite3 shell can't read the \(role)'s \(kind)") }
                let isNamed = text(ofFile: cluster.logPath(node)).contains("process \(shell.processIdentifier) ")
                during.figures.append(Figure("named in the log", isNamed ? 1 : 0))
                record("\(role)'s \(kind): during", during)
                record("\(role)'s \(kind): after", try measurePhase(cluster, seconds: options.seconds))
            }
        }
    }

    /// A key space with four prefixes, so that the shard can be split into equal parts.
    private func keys(_ count: Int, size: Int) throws -> KeySpace {
        try KeySpace(count: count, size: size, prefixes: KeySpace.prefixes("aa,ab,ac,ad"))
    }

    private func fill(megabytes: Int) throws -> LoadSettings {
        var load = driver.load(try keys(megabytes * 250, size: 16), at: 1)
        load.valueSize = 4000
        try load.preloadSettings().runPreload(say: testbed.say)
        return load
    }

    /// Runs a fixed-rate load during `body`, in which lost writes can be detected. Each `phase` has its own keys.
    private func checkedLoad(phase: Int, during body: () throws -> Void) throws -> LoadOutcome {
        var load = driver.load(try keys(1000, size: 20 + phase))
        load.detectsLostWrites = true
        load.rate = options.rate
        load.timeout = 15
        return try load.run { _ in try body() }
    }

    func measureBackup(megabytes: Int) throws {
        let cluster = try testbed.start(driver)
        let data = try fill(megabytes: megabytes)
        let out = cluster.directory + "/backup"
        var memory = 0.0
        let result = try checkedLoad(phase: 0) {
            try cluster.run(["backup", "--endpoint", "\(driver.endpoints[2])", "--out", out]) { command in
                try cluster.wait("the backup", seconds: 7200) {
                    memory = max(memory, Usage([command.processID]).peakMemory)
                    return command.poll() != nil
                }
            }
        }.result
        let bytes = Double(try FileManager.default.attributesOfItem(atPath: out + "/shard1.sqlite")[.size] as? UInt64 ?? 0)
        let figures = [
            Figure("backup", bytes, .bytes), Figure("a second", bytes / result.seconds, .bytes),
            Figure("memory of the command", memory, .bytes),
            Figure("of a node", cluster.usage.peakMemory, .bytes),
        ]
        try cluster.kill(cluster.nodes)
        for node in cluster.nodes {
            try cluster.wipe(node)
            try cluster.run(["restore", "--from", out] + driver.arguments(node, cluster.directory))
        }
        try cluster.startAll()
        try cluster.waitUntilWritable()
        let missing = try Figure(missingOf: [data], say: testbed.say)
        record(driver.name, Measurement(figures + result.latencyFigures + [missing], errors: result.errors))
    }

    /// Measures a cluster change under load: adding nodes if `grows`, otherwise splitting a shard in two.
    func measureClusterChange(megabytes: Int, grows: Bool) throws {
        var next = DecreeDriver(program: driver.program, port: driver.port)
        let cluster = try testbed.start(next)
        let data = try fill(megabytes: megabytes)
        func sizes() -> [Figure] { fileSizeFigures(cluster) + [Figure("memory", cluster.usage.memory, .bytes)] }
        let phases = try (0..<3).map { phase in
            let outcome = try checkedLoad(phase: phase) {
                guard phase == 1 else { return Clock.sleep(options.seconds) }
                if grows { return try addNodes(cluster, next) }
                next.shards = [#"keys: "a..ac", leader: dc1"#, next.shards[1], #"keys: "ac..b", from: shard1"#]
                try apply(next, to: cluster, kills: 0)
            }
            return (outcome: outcome, sizes: sizes())
        }
        for (name, phase) in zip(["before", "during", "after"], phases) {
            let result = phase.outcome.result
            let verdict = try phase.outcome.verify(through: [driver.endpoints[2]])
            let figures = [Figure("takes", result.seconds, .seconds)] + result.latencyFigures + phase.sizes + verdict.figures()
            record(name, Measurement(figures, errors: result.errors))
        }
        // Write more keys: the logs drop the moved rows once the tables are durable, but only later writes overwrite that space.
        for count in [4 * options.keys, options.keys / 2 + 1] {
            try driver.load(keys(count, size: 24), at: 1).preloadSettings(valueSize: 1).runPreload(say: testbed.say)
            Clock.sleep(options.rest)
        }
        record("after small writes", Measurement(sizes() + [try Figure(missingOf: [data], say: testbed.say)]))
    }

    private func addNodes(_ cluster: Cluster, _ first: DecreeDriver) throws {
        var next = first
        next.nodeCount = 6
        next.shards = [
            #"keys: "a..ab", nodes: [dc2, dc3, dc4], leader: dc3"#, #"keys: "b*", nodes: [dc2, dc4, dc6], leader: dc2"#,
            #"keys: "ab..ac", from: shard1, nodes: [dc4, dc5, dc6], leader: dc4"#,
            #"keys: "ac..ad", from: shard1, nodes: [dc3, dc4, dc5], leader: dc5"#,
            #"keys: "ad..b", from: shard1, nodes: [dc2, dc4, dc6], leader: dc6"#,
        ]
        try apply(next, to: cluster, kills: options.kills)
        next.removedNodes = [0]
        try apply(next, to: cluster, kills: min(1, options.kills))
        cluster.stop(0)
    }

    /// Runs `decree apply` until it succeeds, and starts the new nodes. The first `kills` runs are each killed, along with one node.
    private func apply(_ next: DecreeDriver, to cluster: Cluster, kills: Int) throws {
        let file = cluster.directory + "/next.yaml"
        let joining = cluster.nodes.count..<next.nodeCount
        try next.writeClusterFile(for: 0, to: file)
        cluster.driver = next
        var random = SplitMix64(seed: 1)
        for attempt in 0... {
            do {
                return try cluster.run(["apply", "--config", file, "--wait", "120"]) { command in
                    for node in joining where cluster.processes[node] == nil {
                        try cluster.wait("the new map") { next.ask("CONFIG", of: 1)?.range(of: Data("dc\(node + 1):".utf8)) != nil }
                        try cluster.start(node)
                        try cluster.wait("a new node") { next.status(node) != nil }
                    }
                    guard attempt < kills, command.wait(seconds: 1 + 3 * random.fraction()) == nil else { return }
                    // Never kill the second node, since new nodes join through it.
                    let victim = cluster.nodes.filter { $0 != 1 && !next.removedNodes.contains($0) }.randomElement(using: &random) ?? 0
                    command.killAndWait()
                    try cluster.kill([victim])
                    try cluster.start(victim)
                    try cluster.wait("a killed node") { next.status(victim) != nil }
                }
            } catch {
                // Allow nine more failures than kills, since `decree apply` also fails while the map elects a leader.
                guard attempt < kills + 9 else { throw error }
            }
        }
    }
}
