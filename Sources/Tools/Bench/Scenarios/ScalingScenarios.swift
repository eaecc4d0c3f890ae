import DecreeProcesses
import Foundation

/// Scenarios with more clients, keys, shards, event loops or nodes.
struct ScalingScenarios {
    let options: ClusterBenchmark
    let testbed: Testbed
    let driver: DecreeDriver
    let record: RecordRow

    private func preloadedLoad(_ cluster: Cluster, keys: Int, shards: Int, valueSize: Int = 256) throws -> LoadSettings {
        var load = cluster.driver.load(try KeySpace(count: keys, prefixes: DecreeDriver.prefixes(ofShards: shards)), at: 0)
        load.valueSize = valueSize
        load.seconds = options.seconds
        load.timeout = 60
        try load.preloadSettings().runPreload(say: testbed.say)
        return load
    }

    func measureWrites(keys: Int, clients: Int = 64, valueSize: Int = 256, shards: Int = 1) throws {
        let cluster = try testbed.start(driver.withShards(count: shards) { _ in "leader: dc1" })
        var load = try preloadedLoad(cluster, keys: keys, shards: shards, valueSize: valueSize)
        load.clients = clients
        record(driver.name, try cluster.measure(load.run))
    }

    /// Compares a node that has one event loop with a node that has `count`. Both have `count` shards.
    func measureEventLoops(_ count: Int) throws {
        var withOneLoop: [Mix: Double] = [:]
        for loops in [1, count] {
            var driver = driver.withShards(count: count) { _ in "leader: dc1" }
            driver.nodeCount = 1
            driver.options = ["--event-loops", "\(loops)"]
            let cluster = try testbed.start(driver)
            var load = try preloadedLoad(cluster, keys: min(options.keys, 10_000), shards: count)
            for mix in [Mix.set, .get] {
                load.mix = mix
                load.clients = 256
                func loopTimes() -> [Double] { cluster.processes.values.flatMap { Usage.eventLoops(of: $0.processID) } }
                let cpu = cluster.usage.cpu
                let before = loopTimes()
                let outcome = try load.run()
                let rate = Double(outcome.completed) * 1e6 / max(1, cluster.usage.cpu - cpu)
                let times = zip(loopTimes(), before).map(-)
                if loops == 1 { withOneLoop[mix] = rate }
                let figures = [
                    Figure("throughput", outcome.result.perSecond, .perSecond), Figure("in a second of CPU", rate, .perSecond),
                    Figure("share of one loop's", rate / (withOneLoop[mix] ?? rate), .ratio, allowed: 0.9...Double.infinity),
                    Figure("least busy loop / busiest", (times.min() ?? 0) / max(1, times.max() ?? 0), .ratio, allowed: 0.8...1),
                ]
                record("\(mix), \(loops == 1 ? "one loop" : "all loops")", Measurement(figures, errors: outcome.result.errors))
            }
        }
    }

    /// Measures a cluster with `count` mostly idle shards. Each node leads a third of them, and only ten get writes.
    func measureIdleShards(shards count: Int) throws {
        let driver = driver.withShards(count: count) { "leader: dc\($0 % 3 + 1)" }
        let cluster = try Cluster(driver, on: testbed)
        let all = (1...count).map { "shard\($0)" }
        // Elections are read from the logs, because polling the status of so many shards would keep the nodes busy.
        func elections() -> [[String]] {
            cluster.nodes.map { node in
                text(ofFile: cluster.logPath(node)).components(separatedBy: ": leads with ").dropLast().map {
                    String($0.suffix(12).split(separator: " ").last ?? "")
                }
            }
        }
        func timeUntilLed(_ name: String, _ shards: [String], after event: () throws -> Void) throws -> Figure {
            let earlier = elections()
            let start = Clock.now()
            try event()
            try cluster.wait("leaders") {
                Clock.sleep(0.02)
                return Set(zip(elections(), earlier).flatMap { $0.dropFirst($1.count) }).isSuperset(of: shards)
            }
            return Figure(name, Clock.seconds(Clock.now() - start), .seconds)
        }
        var figures = [try timeUntilLed("first start", all, after: cluster.startAll)]
        Clock.sleep(min(20, options.rest))
        let cpu = cluster.usage.cpu
        let elected = elections().joined().count
        Clock.sleep(options.rest)
        let usage = cluster.usage
        figures += [
            Figure("idle node, % of a core", (usage.cpu - cpu) / 3 / options.rest / 1e4, .ratio), Figure("threads", usage.threads, .ratio),
            Figure("memory", usage.memory, .bytes), Figure("elections", elections().joined().count - elected),
            Figure("ten shards", try preloadedLoad(cluster, keys: options.keys, shards: 10).run().result.perSecond, .perSecond),
        ]
        // Wait until the shards are idle again.
        Clock.sleep(min(12, options.rest))
        let led = driver.status(0)?.shards.filter { $0.role == "leader" }.map(\.name) ?? []
        figures.append(try timeUntilLed("one node killed", led) { try cluster.kill([0]) })
        try cluster.kill(cluster.nodes)
        record(driver.name, Measurement(figures + [try timeUntilLed("all restarted", all, after: cluster.startAll)]))
    }

    /// Times writes to every shard after the first start, and after the loss of a datacenter.
    func measureDatacenterLoss(nodes count: Int) throws {
        let shards = min(200, 10 * count, max(2, options.keys / 5))
        var driver = driver.withShards(count: shards) { _ in "replicas: 3" }
        driver.nodeCount = count
        let cluster = try Cluster(driver, on: testbed)
        // Give the two loads different key sizes, so that they share no keys.
        let loads = try [16, 17].map {
            driver.load(try KeySpace(count: 5 * shards, size: $0, prefixes: DecreeDriver.prefixes(ofShards: shards)), at: 1)
        }
        func time(_ load: LoadSettings, after event: () throws -> Void) throws -> Double {
            let start = Clock.now()
            let fill = load.preloadSettings()
            try event()
            _ = try fill.run { control in try cluster.wait("a write to each shard") { control.completedCount >= fill.keys.count } }
            let seconds = Clock.seconds(Clock.now() - start)
            try cluster.wait("the map") { driver.ask("MAP", of: 2) != nil }
            return seconds
        }
        let figures = [
            Figure("all shards written after the start", try time(loads[0], after: cluster.startAll), .seconds),
            Figure("after the loss", try time(loads[1]) { try cluster.kill(stride(from: 0, to: count, by: 3)) }, .seconds),
            Figure("memory", cluster.usage.peakMemory, .bytes), try Figure(missingOf: loads, say: testbed.say),
        ]
        record(driver.name, Measurement(figures))
    }
}
