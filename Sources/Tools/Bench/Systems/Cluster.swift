import DecreeProcesses
import Foundation
import DecreeRESPWriter
import DecreeRESP

/// The servers of one system. This class starts them on this machine and kills them by process ID, or leaves both to a `RemoteControl`.
package final class Cluster {
    /// Starts and queries the servers. A scenario that adds nodes replaces this driver.
    var driver: any SystemDriver
    let directory: String
    private let servers = LocalCluster<Int>()
    private let remoteControl: RemoteControl?
    private var writtenKeys: [(keys: KeySpace, count: Int)] = []
    /// The processes that watch the servers, such as Sentinels.
    private var monitors: [ChildProcess] = []
    /// The subcommand that `run` has started, and its log.
    private var subcommand: (process: ChildProcess, log: String)?
    private let syncDelay: SyncDelay?
    private let say: (String) -> Void
    /// The device of the servers' files. Nil if its I/Os can't be counted.
    let device: BlockDevice?
    /// The cgroup that limits each node's memory. Nil if memory is not limited.
    private let memoryGroups: [ControlGroup]?
    /// The cgroups that `limitCPU` created. They are kept until the end, since a cgroup can be removed only after its server has exited.
    private var cpuGroups: [ControlGroup] = []
    /// Intercepts the servers' syncs. Nil unless syncs are delayed, or the power is to be cut.
    private(set) var disk: DiskSupervisor?

    /// A command prefix (util-linux's `setpriv`) that makes the kernel kill a server when the benchmark exits for any reason.
    private static let killOnExitPrefix: [String] = Program.path(of: "setpriv").map { [$0, "--pdeathsig", "KILL"] } ?? []

    /// Creates an empty directory for the servers; `deinit` removes it. Throws an error if something already listens on one of the ports,
    /// because the benchmark would then fill and measure that server instead.
    init(_ driver: any SystemDriver, on testbed: Testbed, mayLosePower: Bool = false) throws {
        for endpoint in driver.endpoints where driver.remoteNodes == nil { try Self.requireFreePort(endpoint, for: driver) }
        self.driver = driver
        syncDelay = testbed.syncDelay
        say = testbed.say
        memoryGroups = try testbed.memoryBytes.map { limit in try driver.endpoints.map { _ in try ControlGroup(.memory(bytes: limit)) } }
        directory = "\(testbed.directory)/system-\(driver.name.lowercased().filter { $0.isASCII && ($0.isLetter || $0.isNumber) })"
        try FileManager.default.createDirectory(atPath: directory, withIntermediateDirectories: true)
        remoteControl = driver.remoteNodes.map { [directory] in RemoteControl($0, directory: directory) }
        device = BlockDevice(holding: directory)
        if mayLosePower || syncDelay != nil {
            disk = try DiskSupervisor(delay: syncDelay, directories: mayLosePower ? nodes.map(dataDirectory) : [])
        }
        try driver.prepare(directory)
    }

    deinit {
        for monitor in monitors { monitor.killAndWait() }
        killProcesses(of: Array(nodes))
        restoreRemoteNodes()
        try? FileManager.default.removeItem(atPath: directory)
    }

    var nodes: Range<Int> { driver.endpoints.indices }
    var processes: [Int: ChildProcess] { servers.processes }
    var usage: Usage { Usage(processes.values.map(\.processID)) }
    var hasEndedNode: Bool { processes.values.contains { $0.poll() != nil } }
    func dataDirectory(_ node: Int) -> String { "\(directory)/data\(node + 1)" }
    func logPath(_ node: Int) -> String { "\(directory)/log\(node + 1)" }

    func restoreRemoteNodes() { remoteControl?.restore().forEach(say) }

    func start(_ node: Int) throws {
        if let remoteControl { return try remoteControl.start(node) }
        // Check that nothing answers on the port. A server that survived being killed would wrongly pass every scenario.
        guard (try? Server(driver.endpoints[node], timeout: 1)) == nil else {
            throw BenchFailure("\(driver.endpoints[node]) answers while \(driver.name) is down: run no daemon and no container there")
        }
        let words = Self.killOnExitPrefix + (memoryGroups?[node].launchPrefix ?? []) + driver.command(node, directory)
        _ = try launch { [servers, log = logPath(node)] in try servers.start(node, words, log: log) }
    }

    func startMonitor(_ words: [String], at endpoint: Endpoint) throws {
        try Self.requireFreePort(endpoint, for: driver)
        monitors.append(
            try launch { [directory] in try ChildProcess(Self.killOnExitPrefix + words, standardError: "\(directory)/monitors.log") })
    }

    private static func requireFreePort(_ endpoint: Endpoint, for driver: any SystemDriver) throws(BenchFailure) {
        guard (try? Server(endpoint, driver.wireProtocol, timeout: 1)) != nil else { return }
        throw BenchFailure("\(endpoint), for \(driver.name), is in use: stop what listens there, or name other ports with --port")
    }

    private func launch(_ spawn: @escaping @Sendable () throws -> ChildProcess) throws -> ChildProcess {
        try disk?.launch(spawn) ?? spawn()
    }

    func startAll() throws {
        for node in nodes { try start(node) }
    }

    func kill(_ nodes: some Sequence<Int>) throws { try remoteControl?.kill(Array(nodes)) ?? killProcesses(of: Array(nodes)) }

    private func killProcesses(of killed: [Int]) {
        let descendants = DescendantProcesses(of: killed.compactMap { processes[$0] })
        descendants.signal(SIGKILL)
        servers.remove(killed)
        descendants.wait(seconds: 30)
    }

    /// Kills all nodes, and reverts what they had not synced. Processes started afterwards write at full speed again.
    func cutPower() throws {
        try kill(nodes)
        try disk?.cutPower()
        disk = try syncDelay.map { try DiskSupervisor(delay: $0) }
    }

    /// Limits each running node to a fraction of one core.
    func limitCPU(toShare share: Double) throws(BenchFailure) {
        for process in processes.values {
            let group = try ControlGroup(.cpu(share: share))
            cpuGroups.append(group)
            try group.add(process.processID)
        }
    }

    /// Stops a node's process while `body` runs. Its connections stay open.
    func freeze(_ node: Int, during body: () throws -> Void) rethrows {
        processes[node]?.pause()
        defer { processes[node]?.signal(SIGCONT) }
        try body()
    }

    /// Ends a node with SIGTERM. Kills it if it is still running after 15 seconds.
    func stop(_ node: Int) {
        let descendants = DescendantProcesses(of: [processes[node]].compactMap(\.self))
        descendants.signal(SIGTERM)
        servers.stop([node], seconds: 15)
        descendants.wait(seconds: 15)
        descendants.signal(SIGKILL)
        servers.remove([node])
    }

    func wipe(_ node: Int) throws {
        try FileManager.default.removeItem(atPath: dataDirectory(node))
        try driver.prepare(directory)
    }

    /// Runs a subcommand of the servers' program, and calls `meanwhile` once it has started. On failure, throws its last line of output.
    func run(_ words: [String], meanwhile: (ChildProcess) throws -> Void = { _ in }) throws {
        let output = "\(directory)/\(words[0]).log"
        let command = try launch { [program = driver.program] in
            try ChildProcess(Self.killOnExitPrefix + [program] + words, standardError: output)
        }
        subcommand = (command, output)
        defer { subcommand.take()?.process.killAndWait() }
        try meanwhile(command)
        if command.wait(seconds: 7200) != .exited(0) { throw BenchFailure("decree \(words[0]) has failed: \(Self.lastLine(output))") }
    }

    // The benchmark's keys in a running cluster

    /// Records that the keys below the number `count` may have been written.
    func recordKeys(of keys: KeySpace, count: Int) { writtenKeys.append((keys, count)) }

    /// Deletes the recorded keys, if the cluster outlives the benchmark.
    func deleteKeysFromRemoteNodes() throws {
        guard remoteControl != nil else { return }
        try waitForWrite(through: driver.endpoints[0])
        let keys = writtenKeys.lazy.flatMap { keys, count in (0..<count).lazy.map(keys.text) }
        let server = try Server(driver.endpoints[0], timeout: 30)
        var batch: [[UInt8]] = driver.readyKeys.map { Reply.request(["DEL", $0]) }
        for key in keys {
            if batch.count == 1000 { _ = try server.sendSkippingReplies(exchange(&batch, with: [])) }
            batch.append(Reply.request(["DEL", key]))
        }
        _ = try server.sendSkippingReplies(batch)
    }

    // Waiting

    /// Waits until every writable node has acknowledged a write, and every node is in contact with a leader and has caught up.
    func waitUntilWritable() throws {
        for endpoint in driver.writableEndpoints { try waitForWrite(through: endpoint) }
        for node in nodes { try waitUntilCurrent(node) }
        // Fail if no sync was intercepted. The system would run at full speed, while the others in the comparison are slowed down.
        if syncDelay != nil, driver.isDurable, disk?.totals.count == 0 {
            throw BenchFailure("can't delay the syncs of \(driver.name): it has acknowledged writes without fsync or fdatasync")
        }
    }

    /// Waits until each of the driver's `readyKeys` has been written through this endpoint.
    func waitForWrite(through endpoint: Endpoint) throws {
        let secondsMax = 60.0
        var silence: Deadline? = Deadline(10)
        var refusal = ""
        try wait("a write (\(refusal))", seconds: secondsMax) {
            do {
                try write(through: endpoint)
                return true
            } catch let failure as BenchFailure where !failure.isPermanent {
                refusal = "\(failure)"
            }
            if silence?.hasPassed == true {
                silence = nil
                say("\(driver.name) takes no write yet, and gets up to \(Text.compactNumber(secondsMax)) s: \(refusal)")
            }
            return false
        }
    }

    private func write(through endpoint: Endpoint) throws {
        let server = try Server(endpoint, driver.wireProtocol, timeout: 2 + 4 * driver.longestRoundTrip)
        try server.set(driver.readyKeys[0], "1")
        // Also wait for a replica: after a full copy, it acknowledges no sync until it has rewritten its append-only file.
        if let wait = driver.replicaWait { return try server.wait(wait) }
        for key in driver.readyKeys.dropFirst() { try server.set(key, "1") }
    }

    func waitUntilCurrent(_ node: Int) throws {
        if remoteControl != nil, !Deadline(10).wait(pollMilliseconds: 5, until: { driver.isCaughtUp(node) }) {
            say("node \(node + 1) is down or behind, and is waited for: decree status says why")
        }
        try wait("node \(node + 1) to be current", seconds: subcommand == nil ? 300 : 3600) { driver.isCaughtUp(node) }
    }

    /// The last node that has the watched keys and is not their leader, or else the leader.
    func follower() throws -> Int {
        let leader = try leader()
        return driver.nodesWithKeys.last { $0 != leader } ?? leader
    }

    func leader() throws -> Int {
        var found: Int?
        try wait("a leader", seconds: 30) {
            found = driver.leader()
            return found != nil
        }
        return found ?? 0
    }

    /// Polls a condition. Throws an error after the timeout, or as soon as a server exits unexpectedly.
    func wait(_ what: @autoclosure () -> String, seconds: Double = 300, until condition: () throws -> Bool) throws {
        var lastLines: String { nodes.map { Self.lastLine(logPath($0)) }.joined(separator: " | ") }
        let holds = try Deadline(seconds).wait(pollMilliseconds: 5) {
            try remoteControl?.checkStarts()
            if let subcommand, case .exited(1...)? = subcommand.process.poll() { throw BenchFailure(String(Self.lastLine(subcommand.log))) }
            guard let ended = processes.first(where: { $0.value.poll() != nil }) else { return try condition() }
            let advice = ended.value.poll() == .exited(0) ? " without an error (a server has to stay in the foreground)" : ""
            throw BenchFailure("node \(ended.key + 1) of \(driver.name) has ended\(advice): \(lastLines)")
        }
        if !holds { throw BenchFailure("\(driver.name): waited \(Text.seconds(seconds)) in vain for \(what()): \(lastLines)") }
    }

    static func lastLine(_ path: String) -> Substring { text(ofFile: path).split(separator: "\n").last ?? "no output" }

    // Measuring

    /// Returns the device's I/O per operation. Empty if that is unknown.
    func deviceIOFigures(since before: BlockDevice.Counts?, operations: Int) -> [Figure] {
        before.flatMap { device?.countsAfterSync()?.figures(since: $0, operations: operations) } ?? []
    }

    /// Waits for the writes that the servers make after a load, such as compactions, which would otherwise be charged to the next load. It
    /// gives up after a minute, since a server may never stop writing.
    func waitForDeferredWrites() {
        Clock.sleep(driver.writeDeferralSeconds)
        _ = Deadline(60).wait {
            let before = usage.dirtiedBytes
            Clock.sleep(0.5)
            return usage.dirtiedBytes == before
        }
    }

    /// Runs a load, and returns its figures together with the servers' resource use.
    func measure(_ load: () throws -> LoadOutcome) rethrows -> Measurement {
        let countsBefore = device?.countsAfterSync()
        let before = usage
        let syncsBefore = disk?.totals
        let outcome = try load()
        let after = usage
        let result = outcome.result
        let count = Double(max(1, outcome.completed))
        var costs = [Figure("CPU per operation", (after.cpu - before.cpu) / count, .microseconds)]
        costs += deviceIOFigures(since: countsBefore, operations: outcome.completed)
        costs += [
            Figure("memory", after.peakMemory, .bytes), Figure("load generator's CPU", result.generator.cpuPerOperation, .microseconds),
        ]
        if outcome.settings.rate != nil {
            costs += [Figure("p99.9", result.latency(\.p999), .microseconds), Figure("never sent", result.unsent)]
        }
        if let syncsBefore, let syncs = disk?.totals, syncs.count > syncsBefore.count {
            let delayed = Double(syncs.count - syncsBefore.count)
            costs.append(Figure("syncs per operation", delayed / count, .ratio))
            costs.append(Figure("mean sync delay", Double(syncs.nanoseconds - syncsBefore.nanoseconds) / 1000 / delayed, .microseconds))
        }
        if outcome.completed == 0 { costs.append(Figure("loads without a success", 1, allowed: 0...0)) }
        return Measurement([Figure("throughput", result.perSecond, .perSecond)] + result.latencyFigures + costs, errors: result.errors)
    }
}
