package import DecreeClient
package import DecreeClusterFile
import DecreeRows
import DecreeSharding
import Foundation
import Synchronization

/// `decree import`: copies the data of Redis or Valkey into a cluster, as one of its clients.
package final class ClusterImport {
    package enum Source {
        case files(String)
        case server(SourceServer)
    }

    private let source: Source
    private let options: ImportOptions
    private let folderPath: String
    private let target: ImportTarget
    private let startedAt: ContinuousClock.Instant = .now
    private var progress = ThrottledProgressLine()
    private var writer: ImportWriter?
    /// Set if the source is one primary of a Redis Cluster that is imported as a whole.
    private var member: PrimaryGroup.Member?
    private var refusedCount: Int = 0

    package init(from source: Source, into access: NodeAccess, folder: String, waitSeconds: Int, _ options: ImportOptions)
        throws(ExitFailure)
    {
        self.source = source
        folderPath = folder
        self.options = options
        target = try ImportTarget(access, waitSeconds: waitSeconds)
    }

    // MARK: - Without writing

    /// Checks the source without writing. Returns false if the cluster would refuse any key or command.
    package func plan() throws -> Bool {
        _ = try survey(try currentFiles().flatMap(\.self), by: reader(holdsExpiryTimes: false, isMerging: options.merges))
        printNow(refusedCount == 0 ? "cluster \(target.cluster.name) can take all of it" : "the cluster can't take \(refusedCount) of them")
        return refusedCount == 0
    }

    /// Compares the source with the cluster. Returns false if they differ, or if an import was left unfinished.
    package func check() throws -> Bool {
        let comparison = ImportComparison(target, allowsOtherKeys: options.merges)
        let isSame = try comparison.run(try currentFiles())
        guard comparison.hasUnfinishedImport else { return isSame }
        printNow("an import has not been cut over: its markers are there, and keys may not expire until --cut-over has ended")
        return isSame && ImportFolder.isInUse(folderPath)
    }

    /// The source's files, grouped by server.
    private func currentFiles() throws -> [[SourceFile]] {
        switch source {
        case .files(let path): return [try SourceFile.all(at: path)]
        case .server(let server):
            guard options.takesAllPrimaries, let share = try server.slotOwnership(), !share.others.isEmpty else {
                return [[try currentFile(of: server)]]
            }
            printNow("reads the Redis Cluster of the primaries \(SlotOwnership.list(share.primaries))")
            return try share.primaries.map { [try currentFile(of: try server.server(of: $0))] }
        }
    }

    /// Fetches a snapshot into an unlinked file, which disappears when the process ends.
    private func currentFile(of server: SourceServer) throws -> SourceFile {
        _ = try stableSlotOwnership(of: server)
        let path = try ImportFolder(folderPath).path + "/check-\(getpid()).rdb"
        defer {
            unlink(path)
            rmdir(folderPath)
        }
        let scan = try snapshot(of: server, to: path) == nil ? SourceScan.first(of: server, to: path) : nil
        let file = try SourceFile(path, name: "the snapshot of \(server.address)")
        file.hasExactTimes = scan?.hasExactTimes ?? true
        return file
    }

    private func stableSlotOwnership(of server: SourceServer) throws -> SlotOwnership? {
        guard let share = try server.slotOwnership() else { return nil }
        guard !share.isMigrating else {
            throw ExitFailure.unavailable("slots of a Redis Cluster are moving to or from \(server.address): let the resharding end first")
        }
        if !share.others.isEmpty, !options.takesAllPrimaries, member == nil {
            printNow(
                "\(server.address) has only a part of a Redis Cluster, whose other primaries are \(SlotOwnership.list(share.others)): "
                    + "run this for each, or once with --all-primaries")
        }
        return share
    }

    private func snapshot(of server: SourceServer, to path: String) throws -> (ReplicationStream, ImportState.Replication)? {
        if let taken = try server.snapshot(to: path, progress: { progress.print("has received \(ThrottledProgressLine.sizeText($0))") }) {
            return taken
        }
        // Without `PSYNC` the server gets scanned. If it is the target cluster itself, that would overwrite keys with older values.
        guard !target.isNodeOfCluster(server) else {
            throw ExitFailure.usage("--from: \(server.address) leads to the same cluster as --endpoint. Name the server of Redis")
        }
        return nil
    }

    /// Creates a reader. Its closure captures `self` unowned to avoid a cycle through the writer. No reader outlives the import.
    private func reader(holdsExpiryTimes: Bool, isMerging: Bool) -> ImportReader {
        ImportReader(limits: ImportLimits(target, isMerging: isMerging), times: HeldExpiryTimes(holdsExpiryTimes: holdsExpiryTimes)) {
            [unowned self] in
            try refuse($0, $1)
        }
    }

    private static func unsupportedFailure(at failure: String) -> ExitFailure {
        .configuration("can't take \(failure). To go on without it, run this again with --skip-unsupported")
    }

    private func refuse(_ subject: String, _ reason: String) throws {
        guard options.skipsUnsupported || writer == nil else { throw Self.unsupportedFailure(at: "\(subject): \(reason)") }
        printNow("can't take \(subject): \(reason)")
        refusedCount += 1
        writer?.state.skippedCount += 1
    }

    private func survey(_ files: [SourceFile], by reader: ImportReader) throws -> [ImportReader.Survey] {
        let surveys: [ImportReader.Survey] = try files.map { file in
            try reader.survey(file) { progress.print("has read \(ThrottledProgressLine.percentText($0, of: file.byteCount))") }
        }
        func sum(_ count: KeyPath<ImportReader.Survey, Int>) -> Int { surveys.reduce(0) { $0 + $1[keyPath: count] } }
        let commands = sum(\.commandCount) > 0 ? ", and \(counted(sum(\.commandCount), "command")) after them" : ""
        printNow(
            "the source has \(counted(sum(\.keyCount), "key")) and \(counted(sum(\.libraryCount), "function library", plural: "function libraries"))\(commands)"
        )
        return surveys
    }

    // MARK: - Importing

    package func run() throws {
        let folder = try ImportFolder(folderPath)
        if try !folder.tryToLock() {
            guard options.cutsOver else { throw ExitFailure.unavailable("another import is using \(folderPath)") }
            if case .server(let server) = source, !options.isWithoutSource, let state = try folder.readState() {
                try SourceHistory(commandLineServer: server, state: state).checkRunningImport()
            }
            printNow("waits for the running import to cut over")
            try folder.requestCutOver()
            guard folder.hasImport else { throw ExitFailure.unavailable("the other import has ended: see its output") }
        }
        do {
            if case .server(let server) = source, var whole = try RedisClusterImport(server, folder, target, options) {
                return try report(skippedCount: try whole.run(), missing: [])
            }
            try RedisClusterImport.clearForOtherImport(folder, options)
            let missing = try run(from: try options.state(in: folder), folder)
            // If another process requested the cut-over, keep the folder: that process reads the result from the state.
            if options.cutsOver || !folder.isCutOverRequested { folder.remove() }
            try report(skippedCount: writer?.state.skippedCount ?? 0, missing: missing)
        } catch {
            // Remove the folder if this run wrote nothing and it held no earlier import.
            if !folder.hasImport { folder.remove() }
            throw error
        }
    }

    /// Imports one primary of a whole Redis Cluster. Returns the number of skipped keys and commands.
    func run(as member: PrimaryGroup.Member) throws -> Int {
        self.member = member
        let folder = try ImportFolder(folderPath)
        _ = try run(from: try folder.readState(), folder)
        return writer?.state.skippedCount ?? 0
    }

    /// Runs the import of one source. Returns the primaries of its Redis Cluster that are not cut over yet.
    private func run(from state: ImportState?, _ folder: ImportFolder) throws -> [SlotOwnership.Primary] {
        switch source {
        case .files(let path): try importFiles(try SourceFile.all(at: path), state, folder)
        case .server(let server): try importFromServer(server, state, folder)
        }
        let missing = try writer.map(ImportCleanup(target: target).finish) ?? []
        folder.removeData()
        return missing
    }

    /// Validates the saved state of an import that resumes, or creates the state of a new one.
    private func validatedState(_ state: ImportState?, source: String) throws -> ImportState {
        if let state {
            guard state.hasSource(source), state.cluster == target.cluster.name else {
                throw ExitFailure.configuration(
                    "\(folderPath) has an unfinished import of \(state.source) into \(state.cluster), and this one is of \(source): "
                        + "name another --data, or end that one with --cut-over or --abandon")
            }
            if state.hasMovedSlots == true { throw SlotOwnership.slotsMovedFailure(at: source) }
            if let failure = state.failure, !options.skipsUnsupported { throw Self.unsupportedFailure(at: failure) }
            if state.phase != .finished { printNow("goes on with the import in \(folderPath)") }
            return state
        }
        try options.requireMayBegin(in: folderPath, target)
        return ImportState(
            id: String(UInt32.random(in: .min ... .max), radix: 16), source: source, cluster: target.cluster.name,
            isMerging: options.merges,
            phase: options.flushes ? .flushing : .writing)
    }

    private func beginImport(_ state: ImportState, _ folder: ImportFolder, _ reader: ImportReader) throws -> ImportWriter {
        guard refusedCount == 0 || options.skipsUnsupported || state.done > ImportPosition() else {
            throw ExitFailure.configuration(
                "the cluster can't take \(counted(refusedCount, "key or command", plural: "keys or commands")), so nothing was written. --skip-unsupported leaves them out"
            )
        }
        member?.waitForStart()
        let writer = try ImportWriter(state, folder, target, times: reader.times, refuse: reader.refuse)
        self.writer = writer
        writer.state.skippedCount = max(state.skippedCount, refusedCount) + (state.failure == nil ? 0 : 1)
        writer.state.failure = nil
        if state.phase == .flushing {
            try target.deleteEverything()
            writer.state.phase = .writing
            try writer.save()
        }
        do {
            if writer.state.phase == .writing { try writer.claimExpiryBand() }
        } catch let refusal as ExitFailure where !refusal.isUnavailable && state.layouts.isEmpty {
            // Nothing has been written, so remove the folder. The next run is then free to use different options.
            folder.remove()
            throw refusal
        }
        if writer.state.phase != .finished { try writer.openExpiryWatch() }
        return writer
    }

    private static func name(of files: [SourceFile]) -> String {
        files.map { "\(URL(fileURLWithPath: $0.name).lastPathComponent) (\($0.identity))" }.joined(separator: ", ")
    }

    private func importFiles(_ files: [SourceFile], _ earlier: ImportState?, _ folder: ImportFolder) throws {
        let name = Self.name(of: files)
        let state = try validatedState(earlier, source: name)
        let surveys = try survey(files, by: reader(holdsExpiryTimes: false, isMerging: state.isMerging))
        let reader = reader(holdsExpiryTimes: surveys.contains { $0.commandCount > 0 }, isMerging: state.isMerging)
        let writer = try beginImport(state, folder, reader)
        if writer.state.phase == .writing { try copy(files, surveys, reader, writer) }
    }

    private func copy(_ files: [SourceFile], _ surveys: [ImportReader.Survey], _ reader: ImportReader, _ writer: ImportWriter) throws {
        let whole = files.reduce(0) { $0 + $1.byteCount }
        for part in files.indices where part >= writer.state.done.part {
            let before = files[..<part].reduce(0) { $0 + $1.byteCount }
            try reader.read(files[part], part: part, surveys[part], into: writer) { offset in
                progress.print("has copied \(ThrottledProgressLine.percentText(before + offset, of: whole))")
            }
        }
        try writer.flush()
    }

    /// Returns `state` with `server` as its source, if `server` has the old source's replication history or its Redis Cluster slots.
    private func stateWithSource(_ server: SourceServer, _ state: ImportState) throws -> ImportState {
        guard member != nil else { return try SourceHistory(commandLineServer: server, state: state).stateWithAdoptedSource() }
        var adopted = state
        if !state.hasSource(server.address.description) { adopted.promotedSource = server.address.description }
        return adopted
    }

    /// Gets the snapshot of a new import. Returns the stream of the changes after it, unless the server had to be scanned.
    private func fetch(from server: SourceServer, for state: inout ImportState, _ folder: ImportFolder) throws -> ReplicationStream? {
        state.share = try stableSlotOwnership(of: server)
        if state.share == nil { state.migrationCount = try? server.migrationCount() }
        folder.removeState()
        guard let (stream, replication) = try snapshot(of: server, to: folder.snapshotPath) else {
            try SourceScan.first(of: server, to: folder.snapshotPath).digests.save(to: folder.digestsPath(ofScan: 1))
            state.scanCount = 1
            state.replication = try? server.replication()
            return nil
        }
        if server.hasMinReplicasToWrite {
            printNow("\(server.address) counts the import for min-replicas-to-write: raise that by 1 meanwhile")
        }
        state.replication = replication
        state.listsAllHeldKeys = true
        return stream
    }

    private func importFromServer(_ server: SourceServer, _ earlier: ImportState?, _ folder: ImportFolder) throws {
        var state = try validatedState(try earlier.map { try stateWithSource(server, $0) }, source: server.address.description)
        let start = earlier == nil ? ScanFollower.ScanStart(server) : nil
        let stream = earlier == nil ? try fetch(from: server, for: &state, folder) : nil
        let reader = reader(holdsExpiryTimes: state.scanCount == nil, isMerging: state.isMerging)
        guard state.phase == .flushing || state.phase == .writing else {
            _ = try beginImport(state, folder, reader)
            return
        }
        let cutOver = CutOver(isOnCommandLine: options.cutsOver, folder: member?.group.folder ?? folderPath, member: member)
        let current = options.isWithoutSource || member != nil ? server : SourceHistory(commandLineServer: server, state: state).current
        let writer: ImportWriter
        if state.scanCount == nil, let replication = state.replication {
            let offset = state.done.part < ChangeFollower.firstPart ? 0 : state.repair?.offset ?? state.done.offset
            let spool = try ChangeSpool(folder: folder.path, from: offset)
            let link = options.isWithoutSource ? nil : ReplicaLink(current, replication, spool: spool, stream: stream)
            writer = try copySnapshot(of: current, state, folder, reader)
            var follower = try ChangeFollower(reader, writer, spool, snapshotPath: folder.snapshotPath)
            guard let link else { return try follower.writePendingChanges() }
            try follower.follow(link, cutOver)
            if writer.state.share == nil { try checkMigrations(of: link.server, writer.state) }
        } else {
            writer = try copySnapshot(of: current, state, folder, reader)
            let follower = ScanFollower(server: current, folder: folder, reader: reader, writer: writer)
            try follower.writePendingChanges()
            guard !options.isWithoutSource else { return }
            try follower.follow(cutOver, first: start)
            if writer.state.share == nil { try checkMigrations(of: current, writer.state) }
        }
    }

    private func copySnapshot(of server: SourceServer, _ state: ImportState, _ folder: ImportFolder, _ reader: ImportReader) throws
        -> ImportWriter
    {
        let isCopied = state.done.part >= ChangeFollower.firstPart
        let files = isCopied ? [] : [try SourceFile(folder.snapshotPath)]
        let surveys = isCopied ? [] : try survey(files, by: reader)
        let writer = try beginImport(state, folder, reader)
        if !isCopied {
            try copy(files, surveys, reader, writer)
            writer.state.repair?.database = files[0].replicationDatabase
            try writer.recordProgress(ImportPosition(part: ChangeFollower.firstPart), database: files[0].replicationDatabase)
            try writer.save()
            unlink(folder.snapshotPath)
            printNow("has copied the snapshot in \(ThrottledProgressLine.durationText(startedAt.duration(to: .now)))")
        }
        if !options.cutsOver, !options.isWithoutSource {
            printNow("follows \(server.address). To end: stop its clients, and run the same command with --cut-over")
        }
        return writer
    }

    /// Refuses the import if the source ran `MIGRATE`. This import may have deleted a key that the destination's import had written.
    private func checkMigrations(of server: SourceServer, _ state: ImportState) throws {
        let claims = try ImportClaims(target, key: state.claimsKey).all()
        guard state.isMerging || claims.contains(where: { $0.id != state.id }) else { return }
        guard let before = state.migrationCount, let count = try? server.migrationCount() else {
            return printNow("it is unknown whether MIGRATE moved keys from \(server.address): run --check --merge for each source")
        }
        // Any change of the count, other than to 0, means a migration: a failover or `CONFIG RESETSTAT` restarts the count.
        guard count != before, count > 0 else { return }
        try refuse(
            "MIGRATE at \(server.address)",
            "its keys may be missing. If they went to another source, import that one again with --merge after all cut-overs")
    }

    // MARK: - Ending

    private func report(skippedCount: Int, missing: [SlotOwnership.Primary]) throws {
        let skipped = skippedCount > 0 ? ", without \(counted(skippedCount, "key or command", plural: "keys or commands"))" : ""
        let count = try target.keyCount()
        let outcome = "after \(ThrottledProgressLine.durationText(startedAt.duration(to: .now)))\(skipped)"
        guard !missing.isEmpty else {
            return printNow("the import is complete \(outcome): cluster \(target.cluster.name) has \(counted(count, "key"))")
        }
        printNow(
            "this part of the Redis Cluster is imported \(outcome). These primaries are not cut over yet: \(SlotOwnership.list(missing))")
    }

    /// Ends an import that can't be cut over. If its folder is lost, the import is found by its claim in the cluster.
    package func abandon() throws {
        let folder = try ImportFolder(folderPath)
        guard try folder.tryToLock() else { throw ExitFailure.unavailable("an import is using \(folderPath): stop it first") }
        let state = try? folder.readState()
        let ending = ImportCleanup(target: target)
        var name: String
        var share: SlotOwnership?
        switch source {
        case .server(let server):
            name = server.address.description
            if options.wantsAllPrimaries { share = try? server.slotOwnership() }
        // Prefer the saved source name, since the files may have been changed or deleted since the import began.
        case .files(let path): name = try (state?.isFromServer == false ? state?.source : nil) ?? Self.name(of: SourceFile.all(at: path))
        }
        if let state {
            try ending.abandon(state, of: name, in: folder)
        } else if case let primaryFolders = try RedisClusterImport.primaryFolders(of: folder), !primaryFolders.isEmpty {
            try RedisClusterImport.check(source, fits: folder)
            for part in primaryFolders { if let state = try part.readState() { try ending.abandon(state, of: state.source, in: part) } }
            try RedisClusterImport.remove(from: folder)
            name = "the Redis Cluster"
        } else if try !ending.abandonClaims(where: { $0.source == name || $0.isInCluster(of: share) }) {
            throw ExitFailure.configuration("neither \(folderPath) nor the cluster has an import of \(name)")
        }
        folder.remove()
        printNow("the import of \(name) is abandoned. The keys that it has written stay, with their TTLs, and may be incomplete")
    }
}
