import DecreeProcesses
import DecreeRESP
import DecreeRandomness
import Foundation

/// Recovers a cluster's data in one of the documented ways, and compares it with what was acknowledged. Leaves the clients stopped.
final class Rescue {
    enum Way: CaseIterable { case backup, instant, fromNodes, recover, export }

    private let way: Way
    private let deployment: Deployment
    private var random: SplitMix64
    private let saved: String
    private var follower: ChildProcess?
    private var instant: (time: Date, users: [String])?

    private var layout: Layout { deployment.layout }
    private var journal: Journal { deployment.journal }
    private var health: Health { Health(deployment: deployment) }

    /// For `.instant`, starts the continuous backup now, so that it has to keep up with the whole history.
    init(_ way: Way, _ deployment: Deployment, seed: UInt64) throws {
        self.way = way
        self.deployment = deployment
        random = SplitMix64(seed: seed)
        saved = deployment.newPath("saved")
        guard way == .instant else { return }
        let words = [DecreeExecutable.path, "backup", "--follow", "--out", saved] + deployment.endpoint(anyNode())
        follower = try ChildProcess(Deployment.withPassword + words, standardError: saved + ".log")
        try awaitFollower()
    }

    deinit { follower?.killAndWait() }

    private func anyNode() -> Int { deployment.up[random.number(below: deployment.up.count)] }

    /// Records the current time as the one to which the cluster will be restored.
    func markInstant() throws {
        guard way == .instant else { return }
        try awaitFollower()
        instant = (Date(), deployment.users)
        try awaitFollower()
    }

    private func awaitFollower() throws {
        let now = Date().timeIntervalSince1970 + 0.002
        try deployment.wait("the follower does not keep up: see \(saved).log") { followedUntil(saved) > now }
    }

    func run() throws {
        deployment.note("# \(way)")
        switch way {
        case .backup: try restore(["--from", saved], try backUp())
        case .instant: try goBack()
        case .fromNodes: try restoreFromNodes()
        case .recover: try recover()
        case .export: try export()
        }
    }

    private func backUp() throws -> Journal.Promise {
        let began = Date()
        try deployment.run(["backup", "--out", saved] + deployment.endpoint(anyNode()))
        return Journal.Promise(hasAllBefore: began, hasNoneAfter: Date())
    }

    /// Restores to the marked time, from a copy taken while the continuous backup was writing.
    private func goBack() throws {
        guard let instant else { throw HarnessFailure(description: "no instant is marked") }
        try awaitFollower()
        let copy = deployment.newPath("copy")
        _ = try Program.run(["cp", "-r", saved, copy])
        follower?.killAndWait()
        deployment.users = instant.users
        let until = ["--until", "\(instant.time.timeIntervalSince1970 + 0.001)"]
        // A transaction in flight at that time also brings in the entries up to its last prepare.
        try restore(["--from", copy] + until, Journal.Promise(hasAllBefore: instant.time, hasNoneAfter: instant.time + 10))
    }

    /// Restores from nodes' directories. One node misses the last writes and another is lost, so each shard has at least a bare majority.
    private func restoreFromNodes() throws {
        let nodes = layout.nodes.shuffled(using: &random)
        deployment.kill([nodes[0]])
        try health.expect(.everyKey, at: deployment.up)
        try journal.awaitWrites()
        deployment.kill(deployment.up)
        try deployment.writeFile(to: deployment.cluster.configuration)
        let survivors = nodes.dropLast().shuffled(using: &random).flatMap { ["--from", deployment.data(of: $0)] }
        try deployment.run(["restore", "--config", deployment.cluster.configuration, "--out", saved] + survivors)
        try restore(["--from", saved], Journal.Promise())
    }

    /// Replaces the cluster by a restored one, which sometimes has other nodes and shards.
    private func restore(_ source: [String], _ promise: Journal.Promise) throws {
        deployment.kill(deployment.up)
        journal.stop()
        for node in 0..<layout.nodeCount where FileManager.default.fileExists(atPath: deployment.data(of: node)) {
            try deployment.takeDisk(of: node)
        }
        if random.number(below: 3) == 0 { deployment.layout = Layout(nodeCount: 3) }
        try deployment.writeFile(to: deployment.cluster.configuration)
        for node in layout.nodes {
            let target = [
                "--config", deployment.cluster.configuration, "--node", deployment.name(node), "--data", deployment.data(of: node),
            ]
            try deployment.run(["restore"] + source + target)
        }
        try deployment.install(layout.nodes)
        deployment.up = layout.nodes
        try compare(promise)
    }

    private func recover() throws {
        let last = anyNode()
        for index in layout.serving {
            if !layout.shards[index].nodes.contains(last) { deployment.layout.shards[index].nodes[0] = last }
            deployment.layout.shards[index].witness = nil
        }
        try deployment.apply()
        try health.expectGreen()
        let lost = layout.nodes.filter { $0 != last }
        // Once a replica returns a later write to a READONLY read, it has every write from before this time.
        let seen = Date()
        try awaitWritesInTables(of: last)
        deployment.kill(lost)
        try health.expect(.noKey, at: [last])
        journal.stop()
        var advice: [String] = []
        try deployment.wait("decree status does not advise decree recover") {
            let status = try deployment.attempt(["status"] + deployment.endpoint(last)).output
            advice = status.firstMatch(of: /decree (recover --endpoint [\d.]+:\d+)/)?.1.split(separator: " ").map(String.init) ?? []
            return !advice.isEmpty
        }
        let plan = try deployment.attempt(advice).output
        guard let names = plan.firstMatch(of: /--lost ([\w,]+)/)?.1 else {
            throw HarnessFailure(description: "decree recover says: \(plan)")
        }
        try deployment.run(advice + ["--lost", String(names)])
        let claim = plan.firstMatch(of: /acknowledged before (\S+Z)/).flatMap {
            try? Date.ISO8601FormatStyle(includingFractionalSeconds: true).parse(String($0.1))
        }
        try compare(Journal.Promise(hasAllBefore: max(seen, claim ?? seen)))

        for node in lost { try deployment.takeDisk(of: node) }
        try deployment.install(lost)
        try deployment.apply()
        deployment.up = layout.nodes
        try compare(Journal.Promise())
    }

    private func awaitWritesInTables(of node: Int) throws {
        let connection = try RESPClient(deployment.cluster.nodes[node].client, seconds: 20)
        _ = try connection.lastReplies([[["AUTH", "default", Journal.password], ["READONLY"]]])
        // The second round comes after all parts of the transactions that were in flight during the first.
        for value in ["\(random.next())", "\(random.next())"] {
            for key in Health.probes {
                try deployment.wait("\(key) can't be written") { deployment.ask(node, "SET", key, value) == .ok }
                try deployment.wait("\(deployment.name(node)) stays behind") { try connection.ask(["GET", key]).text == value }
            }
        }
    }

    /// Exports a backup and loads it into Redis, if installed. The backup is restored too, and must have the same writes.
    private func export() throws {
        var promise = try backUp()
        journal.stop()
        let directory = deployment.newPath("redis")
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: false)
        try deployment.run(["export", "--from", saved, "--out", directory + "/dump.rdb"])
        if RedisServer.program == nil {
            print("skipped in part: no Redis reads the export")
        } else {
            let redis = try RedisServer(in: directory)
            defer { redis.stop() }
            try journal.compare(with: redis.address, promise)
            promise = Journal.Promise()
        }
        try restore(["--from", saved], promise)
    }

    private func compare(_ promise: Journal.Promise) throws {
        try health.expect(.everyKey, at: deployment.up)
        try journal.compare(with: deployment.cluster.nodes[anyNode()].client, promise)
        for node in deployment.up where !deployment.users.isEmpty {
            let anonymous = try RESPClient.ask(deployment.cluster.nodes[node].client, ["GET", Health.probes[0]])
            let missing = deployment.users.filter { deployment.ask(node, "AUTH", $0, $0) != .ok }
            guard anonymous.errorCode == "NOAUTH", missing.isEmpty else {
                throw HarnessFailure(description: "\(deployment.name(node)) lacks the users \(missing), or is open: \(anonymous.shown)")
            }
        }
    }
}
