package import DecreeClient
import DecreeClusterFile
import DecreeNodeDirectory
import DecreeSQLite
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Foundation

/// `decree backup --follow`: keeps generations of a backup, so that a restore can reach every instant of the retention period. It may be
/// killed at any time.
package final class ContinuousBackup {
    private var access: NodeAccess
    /// Reads the certificate and the password from their files again.
    private let readAccess: () throws -> NodeAccess
    private let out: String
    private let retentionMilliseconds: UInt64
    private let source: ConnectedNodes
    private var current: LogFollower?
    private var progress: LogFollower.Progress = .current
    /// Why the last attempt failed. Kept so that the same message is not printed every second.
    private var lastWaitReason: String?
    /// When to next report the backup's progress to the cluster. Like `nextRollOverAttemptAt`, it uses the monotonic clock, since a wall
    /// clock may go back.
    private var nextBackupNoticeAt: Int64 = 0
    /// The earliest time at which to try starting a new generation again. It does not apply if the current generation can't continue.
    private var nextRollOverAttemptAt: Int64 = 0
    /// The paths of damaged generations. They do not replace older generations, which therefore are not deleted.
    private var damagedGenerations: Set<String> = []
    /// The generations that have already been reported as being kept for longer than `--keep`.
    private var reportedOverdueGenerations: Set<String> = []
    private var hasWarnedOfFutureStart: Bool = false
    /// When the cluster began to refuse the certificate or the login.
    private var refusedSince: Int64?

    private static let backupNoticeMilliseconds: Int64 = 10_000
    private static let rollOverRetryMilliseconds: Int64 = 600_000
    /// How long to keep retrying a refused login. The operator may change a password in the cluster before changing the password file.
    private static let refusalMillisecondsMax: Int64 = 60_000
    /// How long a `GenerationReadLock` may delay a deletion, so that a hung reader can't fill the disk.
    private static let readLockMillisecondsMax: UInt64 = 3_600_000
    /// The size that the logs must reach before their growth starts a new generation. Shorter logs replay quickly enough.
    private static let generationLogBytesMin: UInt64 = 64 << 20
    /// The most rounds that a new generation may take to catch up with the cluster. After that, the generation starts over.
    private static let firstRoundsMax: Int = 30

    package init(out: String, retentionSeconds: Int, access readAccess: @escaping () throws -> NodeAccess) throws {
        self.readAccess = readAccess
        self.out = out
        access = try readAccess()
        retentionMilliseconds = UInt64(retentionSeconds) * 1000
        source = ConnectedNodes(access)
    }

    /// Runs until an error occurs that waiting can't fix.
    package func run() throws {
        let status = try source.status()
        let names = try mapToExitFailure { try FileLookup.names(in: out) }
        if let other = names.first(where: {
            !["LOCK", "lost+found", GenerationManifest.deletingFolderName].contains($0) && !GenerationManifest.isGeneration($0)
                && !MacMetadata.matches($0)
        }) {
            throw ExitFailure.configuration("\(out) has \(other): name a new directory, or one that --follow has made")
        }
        do {
            let lock = try NodeDirectoryLock(directory: out)
            defer { lock.release() }
            printNow("using \(status.title(access))")
            DataPermissions.restrict(names.filter(GenerationManifest.isGeneration), in: out).map(printWarning)
            try resume(status)
            // Delete old generations before writing anything, since they may be what filled the disk.
            try deleteOldGenerations()
            while true {
                let next = source.milliseconds + 1_000 + 10 * Int64(current?.manifest.shards.count ?? 0)
                try runStep()
                usleep(1000 * UInt32(clamping: max(0, next - source.milliseconds)))
            }
        } catch let error as StorageError {
            throw error.kind == .inUse ? ExitFailure.unavailable("another decree backup --follow writes into \(out)") : ExitFailure(error)
        }
    }

    private func resume(_ status: ClusterStatus) throws {
        guard let (directory, manifest) = try GenerationManifest.all(in: out).last else { return }
        guard manifest.cluster == status.cluster else {
            throw ExitFailure.configuration(
                "\(out) follows cluster \(manifest.cluster), and this is \(status.cluster): name another directory")
        }
        guard manifest.isAbandoned != true else { return }
        current = follower(manifest, in: directory, status)
        guard !endGenerationIfDamaged() else { return }
        printNow("\(directory) reaches from \(TimeText.of(manifest.since)) to \(TimeText.of(manifest.until)), and goes on")
    }

    private func runStep() throws {
        do {
            try runRound()
            if let current {
                if needsNewGeneration(current), source.milliseconds >= nextRollOverAttemptAt, progress == .current { try rollOver() }
            } else {
                try beginGeneration()
            }
            refusedSince = nil
            guard let current, progress == .current else { return reloadCredentials() }
            reportWaitReason(nil)
            warnIfStartsInFuture(current)
            guard source.milliseconds >= nextBackupNoticeAt, !endGenerationIfDamaged() else { return }
            nextBackupNoticeAt = source.milliseconds + Self.backupNoticeMilliseconds
            source.reportBackupTime(until: current.manifest.until, in: current.status)
            try deleteOldGenerations()
        } catch let error as ExitFailure where error.isUnavailable {
            reportWaitReason("\(error)")
            reloadCredentials()
            try failIfAccessStaysDenied(error)
        } catch let error as StorageError where error.kind == .busy {
            reportWaitReason("\(error)")
        }
    }

    /// Reloads the credentials. Keeps the previous ones if a file can't be read, since it may be half written, or if the password has
    /// become empty, as a pipe is on a second read.
    private func reloadCredentials() {
        guard let next = try? readAccess(), next.password?.isEmpty == access.password?.isEmpty,
            next.password != access.password || next.certificate != access.certificate
        else { return }
        printNow("has read a new \(next.password == access.password ? "certificate" : "password")")
        access = next
        source.setCredentials(next)
        refusedSince = nil
    }

    private func failIfAccessStaysDenied(_ error: ExitFailure) throws(ExitFailure) {
        refusedSince = source.isAccessDenied ? refusedSince ?? source.milliseconds : nil
        guard let refusedSince, source.milliseconds > refusedSince + Self.refusalMillisecondsMax else { return }
        throw .configuration("the backup ends, since the cluster has refused it for a minute: \(error)")
    }

    /// Whether to start a new generation. That is due once the log outgrows the snapshot, since queries about the past must replay the log.
    /// A generation of release 0.3.0 is replaced too, since it can't be copied safely while it grows.
    private func needsNewGeneration(_ generation: LogFollower) -> Bool {
        let manifest = generation.manifest
        return manifest.round == nil || source.wallMilliseconds >= manifest.since + retentionMilliseconds
            || generation.logByteCount > max(Self.generationLogBytesMin, manifest.shards.reduce(0) { $0 + ($1.bytes ?? 0) })
    }

    /// Warns once if the generation's start time is in the future. It starts no new generation, since the clocks may be behind now rather
    /// than ahead then, and a new generation would then record wrong times.
    private func warnIfStartsInFuture(_ generation: LogFollower) {
        let startsInFuture = generation.manifest.since > source.wallMilliseconds + EntryWriteTimes.clockSkewMillisecondsMax
        guard startsInFuture, !exchange(&hasWarnedOfFutureStart, with: true) else { return }
        printNow(
            "\(generation.directory) has begun in the future of the nodes' clocks, so --until reaches nothing of it: "
                + "if the clocks are right now, follow into a new directory")
    }

    private func runRound() throws {
        guard let follower = current else { return }
        progress = try follower.round()
        switch progress {
        case .current: break
        case .waiting(let reason): reportWaitReason(reason)
        case .broken(let reason):
            printNow("\(follower.directory) ends at \(TimeText.of(follower.manifest.until)): \(reason)")
            current = nil
        }
    }

    private func endGenerationIfDamaged() -> Bool {
        guard let follower = current, let damageReason = follower.damageReason() else { return false }
        printNow("\(follower.directory) can't be restored, and another generation begins: \(damageReason)")
        damagedGenerations.insert(follower.directory)
        current = nil
        return true
    }

    private func reportWaitReason(_ new: String?) {
        guard new != lastWaitReason else { return }
        printNow(new.map { "the backup is waiting: \($0)" } ?? "the backup has caught up")
        lastWaitReason = new
    }

    /// Tries to start a new generation. If that fails, continues the current one, since the disk may only be too small for two.
    private func rollOver() throws {
        do { try beginGeneration() } catch let error where (error as? ExitFailure)?.isUnavailable != true {
            try deleteOldGenerations()
            guard let current else { throw error }
            printNow("\(current.directory) goes on, since no other generation can begin: \(error)")
            nextRollOverAttemptAt = source.milliseconds + Self.rollOverRetryMilliseconds
        }
    }

    /// Starts a new generation. The previous one keeps fetching logs meanwhile, so that there is no gap between them.
    private func beginGeneration() throws {
        try deleteOldGenerations()
        let status = try source.status()
        if let shard = status.shardNames.first(where: { status.leader(of: $0) == nil && !status.hasNotBootstrapped($0) }) {
            throw ExitFailure.unavailable("\(shard) has no leader")
        }
        let directory = "\(out)/\(TimeText.of(source.wallMilliseconds).filter { !"-:".contains($0) })"
        try StorageEnvironment.onRealFileSystem().fileSystem.makeDirectory(directory)
        let next = follower(nil, in: directory, status)
        try next.copySnapshots(askingFirst: access.endpoint, meanwhile: runRound)
        for _ in 0..<Self.firstRoundsMax {
            let first = try next.round()
            if case .broken(let reason) = first { throw ExitFailure.unavailable(reason) }
            try runRound()
            guard first != .current else {
                current = next
                progress = .current
                return printNow("\(directory) reaches every instant from \(TimeText.of(next.manifest.since)) on")
            }
            source.pause()
        }
        throw ExitFailure.unavailable("not every shard's log can be fetched")
    }

    private func follower(_ manifest: GenerationManifest?, in directory: String, _ status: ClusterStatus) -> LogFollower {
        var known: (state: [String], cluster: ClusterDescription)?
        var text: String?
        let watch = DirectoryListingWatcher(directory)
        if watch == nil { printNow("inotify can't watch \(directory), so its newest files may grow while you copy them") }
        let copyCount = { watch?.count() ?? 0 }
        let follower = LogFollower(manifest, in: directory, source, status, environment: .onRealFileSystem(), copyCount: copyCount) {
            [source] status, followed in
            let state = status.shardsOfNewestMap.flatMap { [$0.name, $0.keys] } + [String(status.newestMap?.epoch ?? 0)]
            if let known, known.state == state { return known.cluster }
            switch try SavedClusterFile.fetch(status, source) {
            case .success(let file):
                guard file.cluster.listsShards(of: followed) else { return file.cluster }
                try OutputFile.write(SavedClusterFile.text(of: file), to: "\(directory)/\(SavedClusterFile.name)")
                known = (state, file.cluster)
                text = SavedClusterFile.text(of: file)
                return file.cluster
            case .failure(let error):
                guard error.code == .noperm else { return nil }
                throw ExitFailure.configuration("\(error); --follow needs a user with +decree|config")
            }
        }
        var download = UsersDownload(source, scratchPath: "\(directory)/\(ClusterDescription.mapName).part")
        follower.addClusterFileAndUsers = { manifest, status in
            manifest.clusterFile = text
            do { try download.catchUp(with: status) } catch let error as ExitFailure where error.isUnavailable {
                return "goes on without the last changes of users: \(error)"
            }
            guard let users = download.users, users.version > manifest.usersVersion ?? -1 else { return nil }
            try users.write(in: directory, named: SavedUsers.name(ofVersion: users.version))
            manifest.usersVersion = users.version
            return nil
        }
        return follower
    }

    /// Deletes unfinished and expired generations. A generation expires once its successor has been in use for the `--keep` period.
    private func deleteOldGenerations() throws {
        let all = try GenerationManifest.all(in: out, running: current)
        let fileSystem = StorageEnvironment.onRealFileSystem().fileSystem
        let doomed = "\(out)/\(GenerationManifest.deletingFolderName)"
        try? FileManager.default.removeItem(atPath: doomed)
        for path in GenerationManifest.generations(in: out) where path != current?.directory {
            if let index = all.firstIndex(where: { $0.directory == path }) {
                let own = all[index].manifest
                let later = all[(index + 1)...].lazy.filter {
                    !self.damagedGenerations.contains($0.directory)
                        && $0.manifest.missingSnapshotMessage(in: $0.directory, fileSystem) == nil
                }
                // Require the two generations to overlap. During a gap, the nodes could have restarted from older files without leaving a
                // trace in their logs.
                guard
                    let next = later.first(where: {
                        $0.manifest.continues(own) && ($0.manifest.since <= own.until || damagedGenerations.contains(path))
                    })?.manifest
                else {
                    if let current, current.manifest.since < current.manifest.until, reportedOverdueGenerations.insert(path).inserted {
                        printNow("\(path) stays beyond --keep: no generation continues it, so it may be the only copy of its keys")
                    }
                    continue
                }
                let due = max(own.until, next.since) + retentionMilliseconds
                guard due < source.wallMilliseconds else { continue }
                if source.wallMilliseconds < due + Self.readLockMillisecondsMax, GenerationReadLock.isHeld(path) { return }
            }
            // Rename first, so that a reader sees the whole generation or none of it.
            guard rename(path, doomed) == 0 else { continue }
            if unlink("\(doomed)/\(GenerationManifest.name)") == 0 { printNow("\(path) is older than --keep, and is deleted") }
            try? FileManager.default.removeItem(atPath: doomed)
        }
    }
}
