package import ClusterFile
import Foundation
import RESP
import Rows
import Sharding
import Synchronization

/// `decree import`: copies the data of Redis or Valkey into a cluster, as one of its clients.
package final class ClusterImport {
    package enum Source {
        case files(String)
        case server(SourceServer)
    }

    package struct Options {
        package var cutsOver: Bool = false
        package var isWithoutSource: Bool = false
        package var flushes: Bool = false
        package var merges: Bool = false
        package var skipsUnsupported: Bool = false

        package init() {}
    }

    private let source: Source
    private let options: Options
    private let folderPath: String
    private let target: ImportTarget
    private let startedAt: ContinuousClock.Instant = .now
    private var progress: PeriodicLine = PeriodicLine()
    private var writer: ImportWriter?
    private var refusedCount: Int = 0

    package init(from source: Source, into access: NodeAccess, folder: String, waitSeconds: Int, _ options: Options) throws(ExitFailure) {
        self.source = source
        folderPath = folder
        self.options = options
        target = try ImportTarget(access, waitSeconds: waitSeconds)
    }

    // MARK: - Without writing

    /// Returns false if the cluster can't take everything.
    package func plan() throws -> Bool {
        _ = try survey(try currentFiles(), by: reader(isHolding: false, isMerging: options.merges))
        printNow(refusedCount == 0 ? "the cluster can take all of it" : "the cluster can't take \(refusedCount) of them")
        return refusedCount == 0
    }

    /// Returns false if the two sides differ, or if an import has been left unfinished.
    package func check() throws -> Bool {
        let comparison: ImportComparison = ImportComparison(target, allowsOtherKeys: options.merges)
        let isSame: Bool = try comparison.run(try currentFiles())
        guard comparison.isUnfinished else { return isSame }
        printNow("an import has not been cut over: its markers are there, and no key expires until --cut-over has ended")
        return isSame && ImportFolder.isInUse(folderPath)
    }

    /// A server's snapshot has no name, so it goes with the process.
    private func currentFiles() throws -> [SourceFile] {
        switch source {
        case .files(let path): return try SourceFile.all(at: path)
        case .server(let server):
            _ = try share(of: server)
            let path: String = try ImportFolder(folderPath).path + "/check-\(getpid()).rdb"
            defer {
                unlink(path)
                rmdir(folderPath)
            }
            _ = try snapshot(of: server, to: path)
            return [try SourceFile(path, name: "the snapshot of \(server.address)")]
        }
    }

    /// Refuses to take a part of a Redis Cluster for the whole.
    private func share(of server: SourceServer) throws -> SlotShare? {
        guard let share = try server.share() else { return nil }
        guard !share.isMigrating else {
            throw ExitFailure.unavailable("slots of a Redis Cluster are moving to or from \(server.address): let the resharding end first")
        }
        guard !share.others.isEmpty else { return share }
        let fact: String = "\(server.address) has only a part of a Redis Cluster, whose other primaries are \(SlotShare.list(share.others))"
        guard options.merges else { throw ExitFailure.configuration("\(fact): run this for each, with --merge and a --data of its own") }
        printNow("\(fact): run this for each")
        return share
    }

    private func snapshot(of server: SourceServer, to path: String) throws -> (ReplicationStream, ImportState.Replication) {
        printNow("asks \(server.address) for a snapshot")
        return try server.snapshot(to: path) { progress.print("has received \(PeriodicLine.size($0))") }
    }

    /// The import owns its writer, which keeps the reader's closure. No reader is used after the import has ended.
    private func reader(isHolding: Bool, isMerging: Bool) -> ImportReader {
        ImportReader(limits: ImportLimits(target, isMerging: isMerging), times: HeldTimes(isHolding: isHolding)) { [unowned self] in
            try refuse($0, $1)
        }
    }

    private static func stop(at failure: String) -> ExitFailure {
        .configuration("can't take \(failure). To go on without it, run this again with --skip-unsupported")
    }

    private func refuse(_ subject: String, _ reason: String) throws {
        guard options.skipsUnsupported || writer == nil else { throw Self.stop(at: "\(subject): \(reason)") }
        printNow("can't take \(subject): \(reason)")
        refusedCount += 1
        writer?.state.skippedCount += 1
    }

    private func survey(_ files: [SourceFile], by reader: ImportReader) throws -> [ImportReader.Survey] {
        let surveys: [ImportReader.Survey] = try files.map { file in
            try reader.survey(file) { progress.print("has read \(PeriodicLine.share($0, of: file.byteCount))") }
        }
        func sum(_ count: KeyPath<ImportReader.Survey, Int>) -> Int { surveys.reduce(0) { $0 + $1[keyPath: count] } }
        let commands: String = sum(\.commandCount) > 0 ? ", and \(sum(\.commandCount)) commands after them" : ""
        printNow("the source has \(sum(\.keyCount)) keys and \(sum(\.libraryCount)) function libraries\(commands)")
        return surveys
    }

    // MARK: - Importing

    package func run() throws {
        let folder: ImportFolder = try ImportFolder(folderPath)
        if try !folder.tryToLock() {
            guard options.cutsOver else { throw ExitFailure.unavailable("another import is using \(folderPath)") }
            printNow("waits for the running import to cut over")
            try folder.askForCutOver()
            guard try folder.readState() != nil else { throw ExitFailure.unavailable("the other import has ended: see its output") }
        }
        // A cut-over ends the import that is there, whatever has begun it.
        var state: ImportState? = options.flushes && !options.cutsOver ? nil : try folder.readState()
        if state?.phase == .finished, !options.cutsOver { state = nil }
        do {
            switch source {
            case .files(let path): try load(try SourceFile.all(at: path), state, folder)
            case .server(let server): try follow(server, state, folder)
            }
            try finish(folder)
        } catch {
            // Nothing has been written, and nothing was there before.
            if writer == nil, (try? folder.readState()) == nil { folder.remove() }
            throw error
        }
    }

    /// The state with which the import begins or goes on.
    private func checked(_ state: ImportState?, source: String) throws -> ImportState {
        if let state {
            guard state.source == source, state.cluster == target.cluster.name else {
                throw ExitFailure.configuration(
                    "\(folderPath) has an unfinished import of \(state.source) into \(state.cluster), and this one is of \(source): "
                        + "name another --data, or end that one with --cut-over or --abandon")
            }
            if state.hasMovedSlots == true { throw SlotShare.moved(at: source) }
            if let failure = state.failure, !options.skipsUnsupported { throw Self.stop(at: failure) }
            if state.phase != .finished { printNow("goes on with the import in \(folderPath)") }
            return state
        }
        guard !options.isWithoutSource else { throw ExitFailure.configuration("\(folderPath) has no import that could be cut over") }
        let count: Int64 = options.merges || options.flushes ? 0 : try target.sizes().reduce(0) { $0 + $1.count }
        guard count == 0 else {
            throw ExitFailure.configuration(
                options.cutsOver
                    ? "\(folderPath) has no import to cut over, and the cluster has \(count) keys: the import has ended, or has another --data"
                    : "the cluster has \(count) keys already: add to them with --merge, or delete them with --flush")
        }
        return ImportState(
            id: String(UInt32.random(in: .min ... .max), radix: 16), source: source, cluster: target.cluster.name,
            isMerging: options.merges,
            phase: options.flushes ? .flushing : .writing)
    }

    private func begin(_ state: ImportState, _ folder: ImportFolder, _ reader: ImportReader) throws -> ImportWriter {
        guard refusedCount == 0 || options.skipsUnsupported || state.done > ImportPosition() else {
            throw ExitFailure.configuration(
                "the cluster can't take \(refusedCount) keys or commands, so nothing was written. --skip-unsupported leaves them out")
        }
        let writer: ImportWriter = try ImportWriter(state, folder, target, times: reader.times, refuse: reader.refuse)
        self.writer = writer
        writer.state.skippedCount = max(state.skippedCount, refusedCount) + (state.failure == nil ? 0 : 1)
        writer.state.failure = nil
        if state.phase == .flushing {
            for words in [["FLUSHALL"], ["FUNCTION", "FLUSH"]] {
                guard let error = try target.askWithoutLeaving(words.map(Bytes.init(word:)), in: .first).errorText else { continue }
                throw ExitFailure.unavailable("\(words[0]) fails: \(error)")
            }
            writer.state.phase = .writing
            try writer.save()
        }
        do {
            if writer.state.phase == .writing { try writer.claimBand() }
        } catch let refusal as ExitFailure where !refusal.isUnavailable && state.layouts.isEmpty {
            // Nothing has been written, so the next run may have other options.
            folder.remove()
            throw refusal
        }
        return writer
    }

    private static func name(of files: [SourceFile]) -> String {
        files.map { "\(URL(fileURLWithPath: $0.name).lastPathComponent) (\($0.identity))" }.joined(separator: ", ")
    }

    private func load(_ files: [SourceFile], _ earlier: ImportState?, _ folder: ImportFolder) throws {
        let name: String = Self.name(of: files)
        let state: ImportState = try checked(earlier, source: name)
        let surveys: [ImportReader.Survey] = try survey(files, by: reader(isHolding: false, isMerging: state.isMerging))
        let reader: ImportReader = reader(isHolding: surveys.contains { $0.commandCount > 0 }, isMerging: state.isMerging)
        let writer: ImportWriter = try begin(state, folder, reader)
        if writer.state.phase == .writing { try copy(files, surveys, reader, writer) }
    }

    private func copy(_ files: [SourceFile], _ surveys: [ImportReader.Survey], _ reader: ImportReader, _ writer: ImportWriter) throws {
        let whole: Int = files.reduce(0) { $0 + $1.byteCount }
        for part in files.indices where part >= writer.state.done.part {
            let before: Int = files[..<part].reduce(0) { $0 + $1.byteCount }
            try reader.read(files[part], part: part, surveys[part], into: writer) { offset in
                progress.print("has copied \(PeriodicLine.share(before + offset, of: whole))")
            }
        }
        try writer.flush()
    }

    private func follow(_ server: SourceServer, _ earlier: ImportState?, _ folder: ImportFolder) throws {
        var state: ImportState = try checked(earlier, source: server.address.description)
        var stream: ReplicationStream?
        if earlier == nil {
            state.share = try share(of: server)
            if state.share == nil { state.migrationCount = try? server.migrationCount() }
            if server.demandsReplicas {
                printNow("\(server.address) counts the import for min-replicas-to-write: raise that by 1 meanwhile")
            }
            folder.removeState()
            (stream, state.replication) = try snapshot(of: server, to: folder.snapshotPath)
        }
        let reader: ImportReader = reader(isHolding: true, isMerging: state.isMerging)
        guard state.phase == .flushing || state.phase == .writing, let replication = state.replication else {
            _ = try begin(state, folder, reader)
            return
        }
        let isCopied: Bool = state.done.part == ChangeFollower.part
        let spool: ChangeSpool = try ChangeSpool(folder: folder.path, from: isCopied ? state.done.offset : 0)
        let link: ReplicaLink? = options.isWithoutSource ? nil : ReplicaLink(server, replication, spool: spool, stream: stream)
        let files: [SourceFile] = isCopied ? [] : [try SourceFile(folder.snapshotPath)]
        let surveys: [ImportReader.Survey] = isCopied ? [] : try survey(files, by: reader)
        let writer: ImportWriter = try begin(state, folder, reader)
        if !isCopied {
            try copy(files, surveys, reader, writer)
            try writer.reached(ImportPosition(part: ChangeFollower.part), database: files[0].streamDatabase)
            try writer.save()
            printNow("has copied the snapshot in \(PeriodicLine.time(startedAt.duration(to: .now)))")
        }
        unlink(folder.snapshotPath)
        var follower: ChangeFollower = ChangeFollower(reader, writer, spool)
        guard let link else { return try follower.drain() }
        if !options.cutsOver { printNow("follows \(server.address). To end: stop its clients, and run the same command with --cut-over") }
        try follower.follow(link) { options.cutsOver || folder.isCutOverAskedFor }
        if writer.state.share == nil { try checkMigrations(of: server, writer.state) }
    }

    /// This import may have deleted a migrated key after the import of its new server has written it.
    private func checkMigrations(of server: SourceServer, _ state: ImportState) throws {
        let claims: [ImportClaims.Claim] = try ImportClaims(target, key: state.claimsKey).all()
        guard state.isMerging || claims.contains(where: { $0.id != state.id }) else { return }
        guard let before = state.migrationCount, let count = try? server.migrationCount() else {
            return printNow("it is unknown whether MIGRATE has moved keys from \(server.address): run --check --merge for each source")
        }
        // After a failover or `CONFIG RESETSTAT`, the count begins again.
        guard count != before, count > 0 else { return }
        try refuse(
            "MIGRATE at \(server.address)",
            "its keys may be missing. If they went to another source, import that one again with --merge after all cut-overs")
    }

    // MARK: - Ending

    private func finish(_ folder: ImportFolder) throws {
        guard let writer else { return }
        let claims: ImportClaims = try ImportClaims(target, key: writer.state.claimsKey)
        if writer.state.phase != .finished {
            if writer.state.phase == .writing { try writer.verifyMarkers() }
            writer.state.phase = .finishing
            try writer.save()
            try writer.removeMarkers()
            if let band = writer.state.heldRange {
                printNow("the cluster has all data\(writer.state.isMerging ? " of this source" : ""). Its TTLs are being set")
                try release(band, of: writer.state.id, claims, includesFields: writer.state.holdsFields)
            }
            writer.state.phase = .finished
            try writer.save()
        }
        let missing: [SlotShare.Primary] = try claims.finish(writer.state)
        // The process that has asked finds the result in the state.
        if options.cutsOver || !folder.isCutOverAskedFor { folder.remove() } else { folder.removeData() }
        let skipped: String = writer.state.skippedCount > 0 ? ", without \(writer.state.skippedCount) keys or commands" : ""
        let count: Int64 = try target.sizes().reduce(0) { $0 + $1.count }
        let outcome: String = "after \(PeriodicLine.time(startedAt.duration(to: .now)))\(skipped)"
        guard !missing.isEmpty else { return printNow("the import is complete \(outcome): the cluster has \(count) keys") }
        printNow("this part of the Redis Cluster is imported \(outcome). These primaries are not cut over yet: \(SlotShare.list(missing))")
    }

    private func release(_ band: Range<Int64>, of id: String, _ claims: ImportClaims, includesFields: Bool) throws {
        let others: [ImportClaims.Claim] = try claims.beginRelease(of: id, in: band)
        if let other = others.first(where: { $0.slots == nil || $0.band != band }) {
            throw ExitFailure.unavailable("the TTLs can't be told from those of the import of \(other.source): end that one first")
        }
        try TimeRelease(target: target, band: band, others: others, includesFields: includesFields).run {
            progress.print("has looked at the TTLs of \($0) keys")
        }
    }

    /// Ends an import that can't be cut over. Without its folder, the cluster's claims say which import the source has.
    package func abandon() throws {
        let folder: ImportFolder = try ImportFolder(folderPath)
        guard try folder.tryToLock() else { throw ExitFailure.unavailable("an import is using \(folderPath): stop it first") }
        let state: ImportState? = try? folder.readState()
        let name: String
        switch source {
        case .server(let server): name = server.address.description
        // The files may have changed since, or be gone.
        case .files(let path): name = try (state?.replication == nil ? state?.source : nil) ?? Self.name(of: SourceFile.all(at: path))
        }
        let claims: ImportClaims = try ImportClaims(target, key: state?.claimsKey)
        if var state {
            guard state.source == name, state.cluster == target.cluster.name else {
                throw ExitFailure.configuration("\(folderPath) has an import of \(state.source) into \(state.cluster): name another --data")
            }
            // If this command is interrupted, the import must not go on without its markers.
            state.hasLostKeys = true
            try folder.save(state)
            try abandon(state.id, holding: state.phase == .finished ? nil : state.heldRange, claims)
        } else {
            let found: [ImportClaims.Claim] = try claims.all().filter { $0.source == name }
            guard !found.isEmpty else { throw ExitFailure.configuration("neither \(folderPath) nor the cluster has an import of \(name)") }
            for claim in found { try abandon(claim.id, holding: claim.phase == .finished ? nil : claim.band, claims) }
        }
        folder.remove()
        printNow("the import of \(name) is abandoned. The keys that it has written stay, with their TTLs, and may be incomplete")
    }

    private func abandon(_ id: String, holding band: Range<Int64>?, _ claims: ImportClaims) throws {
        let name: Bytes = Bytes(word: "\(ImportWriter.markerName)\(id):")
        for (database, _) in try target.sizes() {
            try target.forEachPageOfKeys(in: database) { keys in
                let markers: [Bytes] = keys.filter { $0.firstRange(of: name) != nil }
                _ = try target.ask(markers.map { [Bytes(word: "DEL"), $0] }, in: database)
            }
        }
        if let band { try release(band, of: id, claims, includesFields: true) }
        try claims.remove(id)
    }
}
