import DecreeBackup
import DecreeCheckers
import DecreeClusterFile
import DecreeFaultVFS
import DecreePaxos
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeStatus
import DecreeStorage
import DecreeVirtualWorld

/// Follows the logs with the production `LogFollower` during all faults, splits and merges, and restores points in time from them.
/// `BackupCheck` verifies each restore.
struct SimulatedFollower {
    let program: Program

    private static let directory: String = "/follow"
    private static let instantCount: Int = 4

    private var simulation: Simulation { program.simulation }
    private var map: ClusterDescription { program.run.plan.maps[program.run.epoch] }

    func run(while applying: Program) throws {
        var count = 0
        while !applying.isFinished, !program.run.isRestored {
            count += 1
            let vfs = FaultVFS(name: "\(simulation.name)-follower-\(count)", disk: SimulatedDisk(seed: 0))
            defer { vfs.unregister() }
            try program.sleep(milliseconds: 100...1_000)
            do {
                try vfs.register()
                let files = SimulatedFiles(process: vfs.process)
                try files.makeDirectory(Self.directory)
                try follow(StorageEnvironment(vfs: vfs.name, fileSystem: files, limits: simulation.limits.storage), while: applying)
            } catch let ended as Program.Ended {
                throw ended
            } catch {
                simulation.note("\(program.name) begins again: \(error)")
                if (error as? ExitFailure)?.isUnavailable != true, !program.run.isRestored { try program.fail("instants: \(error)") }
            }
        }
    }

    /// Follows the logs for one generation, and checks restores from it.
    private func follow(_ environment: StorageEnvironment, while applying: Program) throws {
        let source = SimulatedBackup(program: program, isHurried: true)
        var known = map
        func make(_ manifest: GenerationManifest?) throws -> LogFollower {
            LogFollower(manifest, in: Self.directory, source, try source.status(), environment: environment) { status, _ in
                // A real node returns its cluster file only if that has the same shards as the status.
                guard let found = program.run.plan.maps[...program.run.epoch].last(where: { $0.shards.map(\.name) == status.shardNames })
                else { return nil }
                known = found
                return found
            }
        }
        var follower = try make(nil)
        try follower.copySnapshots(askingFirst: program.random.pick(map.nodes).client.description) {}
        var complete: [Slot]?
        // For each round: when it ended, and what had been applied before it.
        var rounds: [(time: UInt64, applied: [Slot])] = []
        var appliedBy: [UInt64: [Slot]] = [:]
        following: while !applying.isFinished {
            let before = simulation.chosen.map(\.lastSlot)
            switch try follower.round() {
            case .current:
                complete = before
                appliedBy[follower.manifest.until] = appliedBy[follower.manifest.until] ?? before
                rounds.append((source.wallMilliseconds, before))
            case .waiting: break
            case .broken: break following
            }
            try program.sleep(milliseconds: 20...400)
            // A follower that is killed continues from its last manifest.
            if complete != nil, program.random.isTrue(perMille: 50) { follower = try make(follower.writtenManifest) }
        }
        guard let complete, !program.run.isRestored else { return }
        // The last entries of a removed shard change no key.
        let removed = known.removedShards.map { simulation.ordinal(of: $0.id) }
        func needed(_ applied: [Slot]) -> [Slot] { applied.enumerated().map { removed.contains($0) ? .none : $1 } }
        try check(follower.manifest, of: known, at: .end, chosenBefore: needed(complete), environment)
        let survivors = SurvivorCheck(
            simulation: simulation, manifest: follower.manifest, directory: Self.directory, cluster: known, environment: environment)
        if !program.run.isRestored, let problem = try survivors.problem() { try program.fail(problem) }
        for (time, applied) in rounds.suffix(1) + rounds.prefix(1) {
            let point: RestorePoint = .until(time + EntryWriteTimes.clockSkewMillisecondsMax)
            for (name, end) in try check(follower.manifest, of: known, at: point, chosenBefore: complete.map { _ in .none }, environment) {
                let least = needed(applied)[simulation.ordinal(of: ShardID(name: name))]
                try program.expect(end >= least, "instants: \(point) ends \(name) at \(end), and \(least) was applied before")
            }
        }
        for point in instants(of: follower.manifest) {
            try check(follower.manifest, of: known, at: point, chosenBefore: complete.map { _ in .none }, environment)
        }
        guard let writtenManifest = follower.writtenManifest else { return }
        try shortenLogs(environment.fileSystem)
        guard let held = try GenerationContents(writtenManifest, in: Self.directory, environment: environment).manifest else { return }
        guard let applied = appliedBy[held.until] else {
            try program.fail("instants: a copy reaches \(held.until), and no round did")
        }
        try check(held, of: known, at: .end, chosenBefore: needed(applied), environment)
        if held.until < writtenManifest.until { simulation.count("copy of a follower restored") }
    }

    /// Truncates some logs, as in a copy of the directory that was taken while they grew.
    private func shortenLogs(_ files: any StorageFileSystem) throws {
        for name in try files.names(in: Self.directory).sorted() where name.hasSuffix(".log") && program.random.isTrue(perMille: 300) {
            let path = "\(Self.directory)/\(name)"
            let byteCount = Int(try files.byteCount(of: path) ?? 0)
            let bytes = try files.read(path, at: 0, count: Int.random(in: 0...byteCount, using: &program.random))
            try files.delete(path)
            if !bytes.isEmpty { try files.write(bytes, to: path, at: 0) }
        }
    }

    /// Draws restore points. Some lie at a step of a split or a merge, or at a flush. The shards' clocks differ, so a point chosen by their
    /// stamps cuts through such an operation.
    private func instants(of manifest: GenerationManifest) -> [RestorePoint] {
        var all: [RestorePoint] = []
        var moves: [RestorePoint] = []
        var flushes: [RestorePoint] = []
        for shard in manifest.shards {
            let entries = simulation.chosen[simulation.ordinal(of: ShardID(name: shard.name))].entries
            for slot in shard.slot..<min(shard.end, UInt64(entries.count)) {
                guard case .command(let bytes)? = entries[Int(slot)]?.content else { continue }
                let point: RestorePoint = .before(CommandName(shard: shard.name, Slot(slot + 1)))
                all.append(point)
                if Self.preparedFlush(entries[Int(slot)]) != nil { flushes.append(point) }
                guard SessionCommand.isTransfer(bytes), case .transfer(let command)? = try? SessionCommand(bytes: bytes).mutation else {
                    continue
                }
                switch command.step {
                case .handOver, .open, .remove: moves.append(point)
                default: break
                }
            }
        }
        return [all, moves, flushes].flatMap { $0.shuffled(using: &program.random).prefix(Self.instantCount) }
    }

    private static func preparedFlush(_ entry: Entry?) -> TransactionID? {
        guard case .command(let bytes)? = entry?.content, let mutation = try? SessionCommand(bytes: bytes).mutation,
            mutation.isOrPreparesFlush,
            case .twoPhase(let step) = mutation
        else { return nil }
        return step.id
    }

    /// Checks a restore to just before a flush: each shard must end at its own part of that flush, however close another flush is.
    private func checkEnds(_ rewind: Rewind, of manifest: GenerationManifest, at point: RestorePoint) throws {
        func entries(_ shard: String) -> [Entry?] { simulation.chosen[simulation.ordinal(of: ShardID(name: shard))].entries }
        guard case .before(let name) = point, let id = Self.preparedFlush(entries(name.shard ?? "")[Int(name.slot.rawValue) - 1]) else {
            return
        }
        for shard in manifest.shards {
            let parts = entries(shard.name).prefix(Int(shard.end)).enumerated().filter { Self.preparedFlush($1) == id }.map(\.offset)
            guard let end = rewind.ends[shard.name], parts.first ?? -1 >= shard.slot else { continue }
            try program.expect(parts.contains(Int(end.rawValue)), "instants: \(point) ends \(shard.name) at \(end), and not at the flush")
        }
        simulation.count("instant before a flush")
    }

    /// Restores to `point`, and checks the result. Returns the last slot that the point allows in each shard.
    @discardableResult private func check(
        _ manifest: GenerationManifest, of cluster: ClusterDescription, at point: RestorePoint, chosenBefore: [Slot],
        _ environment: StorageEnvironment
    ) throws -> [(key: String, value: Slot)] {
        func path(_ shard: String) -> String { "\(Self.directory)/\(shard).instant" }
        let rewind: Rewind
        do {
            rewind = try Rewind(
                try BackupGeneration(manifest, in: Self.directory).shards(environment: environment, path: path), of: cluster, to: point)
        } catch let error as ExitFailure where point != .end && error.description.contains(/reaches back only|name a later instant/) {
            // The point is too early: it lies between the times of the snapshots.
            return []
        }
        let copies: [BackupCheck.Copy] = rewind.cut.sorted { $0.key < $1.key }.map {
            BackupCheck.Copy(name: $0, cut: Slot($1), added: rewind.added[$0] ?? [])
        }
        let check = BackupCheck(simulation, copies, chosenBefore: chosenBefore)
        try program.sleep { check.hasLogs || program.run.isRestored }
        guard !program.run.isRestored else { return [] }
        try checkEnds(rewind, of: manifest, at: point)
        try program.expect(rewind.hasWholeTransactions, "instants: \(point) has half a transaction")
        if let problem = try check.problem(environment, path: path) ?? check.problem(ofKeys: rewind.keys.ranges, of: cluster) {
            try program.fail("instants: \(point): \(problem)")
        }
        simulation.count("instant restored")
        return rewind.ends.sorted { $0.key < $1.key }
    }
}
