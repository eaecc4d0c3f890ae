import DecreeFaultVFS
import DecreePaxos
import DecreeSQLite
import DecreeSharding
import DecreeStorage
import DecreeVirtualWorld
import DecreeWire
import NIOCore

/// A machine. Its clock, its disk and the record of what its replicas have made durable outlive each process.
final class SimulatedNode {
    let description: NodeDescription
    unowned let simulation: Simulation
    /// This machine's own generator, so that events on one machine do not change another's random numbers.
    var random: SeededRandom
    /// For checks that work on copies of the disk. They must not change the random numbers of the run.
    var checkRandom: SeededRandom
    let disk: SimulatedDisk
    let diskFaults: DiskFaults
    /// The codec of the current process.
    private(set) var codec: FrameCodec
    /// Whether the node runs the newest release, and not a former one.
    private(set) var isUpgraded: Bool
    private(set) var process: NodeProcess?
    /// Indexed by shard.
    var acceptors: [AcceptorCheck]
    /// Keyed by the file's path.
    private var fileChecks: [String: FileCheck] = [:]
    private var processCount: UInt64 = 0
    private(set) var startedAt = Instant.zero
    /// Whether any process of this node has opened all files of the replicas that the node has now.
    var hasAllFiles = false
    /// The epoch of a whole node's copy of the map.
    var epoch = 0
    /// The node does not look for a newer map before this time.
    var missesMapUntil = Instant.zero
    /// The read modes that override the cluster's setting, by shard. Whole nodes use their maps instead.
    var reads: [Int: ReadMode] = [:]
    var usersText = UserWorkload.defaultUser
    /// When the last process ended, on the node's own clock.
    private(set) var lastProcessEndedAt: Instant?
    /// Whether the node is kept down for now.
    var isAway = false
    /// Nil while the node's files are undamaged.
    var damage: Damage?
    let clock: NodeClock
    /// The error of the wall clock, in milliseconds.
    var stampSkew: Int64
    static let firstWallMilliseconds: Int64 = 1_800_000_000_000
    static let usualLedgerDelay: ClosedRange<Int64> = 100...2_000
    static let usualTableDelay: ClosedRange<Int64> = 20...600
    /// In microseconds, like `tableDelay`.
    var ledgerDelay = usualLedgerDelay
    var tableDelay = usualTableDelay
    /// How long the event loop needs for each message of a group.
    var messageCost = TimeSpan.zero

    init(_ description: NodeDescription, simulation: Simulation) {
        self.description = description
        self.simulation = simulation
        random = SeededRandom(seed: simulation.options.seed, node: description.id)
        checkRandom = SeededRandom(seed: simulation.options.seed &+ UInt64(description.id.rawValue))
        disk = SimulatedDisk(seed: random.next())
        diskFaults = DiskFaults(seed: random.next())
        isUpgraded = !simulation.startsWithLastRelease
        codec = FrameCodec(cluster: simulation.cluster, node: description.id)
        acceptors = simulation.cluster.shards.map { _ in AcceptorCheck(node: description.id) }
        clock = NodeClock(rate: Self.drawnRate(&random), offset: Int64(random.below(1_000_000_000)))
        // A group takes its time from a majority of its members' clocks. Other members, another group, or one clock that jumps while all
        // nodes restart can select a different clock. So correct clocks must not differ by much, or keys would expire early.
        stampSkew = (Int64(random.below(4000)) - 2000) / 40
        // Cancel the monotonic clock's offset, which would add up to a second of skew. That shows only with whole nodes, which renew TTLs
        // across splits and restarts.
        if simulation.options.isWholeNode { stampSkew -= clock.total(at: .zero) / 1_000_000 }
        disk.watch { [diskFaults] in diskFaults.fault(for: $0) }
    }

    var id: NodeID { description.id }
    /// The process, if it is running and not paused.
    var activeProcess: NodeProcess? { process?.canTakeCommands == true ? process : nil }

    var uptime: NIODeadline { .uptimeNanoseconds(UInt64(clock.local(simulation.now).nanoseconds)) }

    /// The wall clock. It runs at the same rate as the machine's monotonic clock.
    var wallClockMicroseconds: UInt64 { UInt64((Self.firstWallMilliseconds + stampSkew) * 1000 + clock.total(at: simulation.now) / 1000) }

    /// The bytes that all databases have written to their write-ahead logs.
    var bytesWrittenToLogs: Int { disk.counters.writeAheadLog.bytesWritten }

    func fileCheck(_ path: String) -> FileCheck {
        let check = fileChecks[path] ?? FileCheck(disk, path: path, checkpointFrames: simulation.limits.checkpointFrames)
        fileChecks[path] = check
        return check
    }

    /// A rate within the bound, and mostly at one of its ends, where leases are closest to failing.
    static func drawnRate(_ random: inout SeededRandom) -> Int64 {
        random.isTrue(perMille: 700)
            ? random.pick([-NodeClock.rateMax, NodeClock.rateMax]) : Int64(random.below(2 * Int(NodeClock.rateMax))) - NodeClock.rateMax
    }

    /// The true time at which a timer fires that is set to this time of the node's clock.
    func wakeTime(for instant: Instant) -> Instant { max(clock.trueTime(of: instant), simulation.now + TimeSpan(nanoseconds: 1000)) }

    func setClockRate(_ rate: Int64) {
        clock.setRate(rate, at: simulation.now)
        process?.clockHasChanged()
    }

    /// Whether damage has put the node out of service, so that the checks expect nothing more of it.
    var isOut: Bool {
        guard let damage else { return false }
        return damage.isKnown || damage.hasFlippedLedger || damage.lost.contains { !simulation.isReplaced(self, shard: $0) }
    }

    /// Starts a process, which opens the replicas. A node that has found damage stays down, because an operator would have to attend to it.
    func start() {
        guard process == nil, !isAway, damage?.isKnown != true else { return }
        processCount += 1
        startedAt = simulation.now
        simulation.statistics.starts += 1
        chooseRelease()
        diskFaults.beginProcess()
        do throws(StorageError) {
            let process = try NodeProcess(node: self, number: processCount)
            simulation.note("\(id) starts: \(process.shards.map { "\($0.recovered)" }.joined(separator: ", "))")
            simulation.mix(processCount)
            self.process = process
            hasAllFiles = true
            process.goOnline()
        } catch {
            stoppedByStorage(error)
        }
    }

    /// Decides whether this start upgrades the node. There are no downgrades. Once faults have ended, every start runs the newest release.
    private func chooseRelease() {
        if !isUpgraded, simulation.faults?.isOver ?? false || processCount > 1 && simulation.releaseRandom.isTrue(perMille: 400) {
            isUpgraded = true
            simulation.count("node upgraded")
        }
        codec = FrameCodec(cluster: simulation.cluster, node: id, supportedLevel: supportedLevel)
    }

    var supportedLevel: FeatureLevel { isUpgraded ? .newest : .floor }

    /// Opens a replica while the process runs. Returns false if the disk has failed, which ends the process.
    func createReplica(_ open: () throws(StorageError) -> Void) -> Bool {
        let reports = process?.reports
        let result = Result { () throws(StorageError) in try open() }
        for notice in reports?.takeNotices() ?? [] { notices(notice) }
        if case .failure(let error) = result { stoppedByStorage(error) } else { hasAllFiles = true }
        return process != nil
    }

    /// Runs a tool on the disk of a node that is down. No faults are injected into its calls.
    func withOfflineAccess<Result>(_ tool: String, _ body: (FaultVFS) throws -> Result) throws -> Result {
        let vfs = FaultVFS(name: "\(simulation.name)-\(id)-\(tool)", disk: disk)
        defer {
            vfs.unregister()
            disk.kill()
        }
        try vfs.register()
        return try simulation.peek(at: self) { try body(vfs) }
    }

    /// Deletes the files of a replica that no process has open.
    func removeReplica(_ ordinal: Int) {
        let directory = simulation.directory(ofShard: ordinal)
        disk.removeFiles(in: directory + "/snapshots")
        disk.removeFiles(in: directory)
        acceptors[ordinal] = AcceptorCheck(node: id)
    }

    /// Ends the process. With `power` the machine stops too, and each write that was not synced is kept, dropped or torn.
    func stop(power: Bool) {
        if power || process != nil { simulation.note("\(id) \(power ? "loses power" : "is killed")") }
        if !power, process != nil { simulation.links?.closeStreams(to: self) }
        process?.end()
        process = nil
        simulation.network.breakConnections(of: id, drained: !power)
        if power {
            disk.crash(using: &random)
            clock.restart(at: simulation.now)
        } else {
            disk.kill()
        }
        lastProcessEndedAt = clock.local(simulation.now)
    }

    /// Ends the process after a store has failed or could not be opened, and starts it again a little later.
    func stoppedByStorage(_ error: StorageError) {
        simulation.note("\(id) ends: \(error)")
        simulation.mix(error.description)
        simulation.endings.append(error.description)
        if damage != nil, error.kind == .damaged || error.kind == .foreign {
            damage?.isKnown = true
            simulation.count("damage found")
            return stop(power: disk.isHalted)
        }
        if !diskFaults.hasStruck {
            simulation.fail("storage: \(id) fails though its disk does not: \(error)")
        } else if error.kind == .damaged || error.kind == .foreign {
            simulation.fail("storage: \(id) is taken for damaged by a fault that damages nothing: \(error)")
        }
        restart()
    }

    /// Records that a running replica found its table damaged.
    func tableFailed(_ reason: String) {
        simulation.note("\(id) closes a replica: \(reason)")
        simulation.mix(reason)
        simulation.endings.append(reason)
        simulation.count("table given up")
        simulation.repairEndsAt = simulation.now + .milliseconds(3_000)
        if damage == nil { simulation.fail("storage: \(id) finds damage where there is none: \(reason)") }
    }

    func restart() {
        stop(power: disk.isHalted)
        simulation.after(random.milliseconds(50...1_000)) { [weak self] in self?.start() }
    }

    /// Checks a notice from storage, which may repair only what was damaged. A crash needs no repair, except that a table may be missing
    /// because it was not created yet.
    func notices(_ text: String) {
        simulation.note("\(id) says: \(text)")
        let repairs = ["made again", "is needed", "is not what was written", "gets new sums"]
        guard repairs.contains(where: { text.contains($0) }) else { return }
        simulation.count("storage repairs itself")
        let isNew = !hasAllFiles && text.contains("is missing; it is made again, from the log")
        if damage == nil, !isNew { simulation.fail("storage: \(id) repairs what nothing has damaged: \(text)") }
    }

    func end() {
        process?.end()
        process?.release()
        process = nil
        disk.watch(nil)
    }
}
