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
        (self.source, folderPath, self.options) = (source, folder, options)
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
            let path: String = try ImportFolder(folderPath).path + "/check-\(getpid()).rdb"
            defer {
                unlink(path)
                rmdir(folderPath)
            }
            _ = try snapshot(of: server, to: path)
            return [try SourceFile(path, name: "the snapshot of \(server.address)")]
        }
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
                        + "finish that one, begin anew with --flush, or name another --data")
            }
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
        return writer
    }

    private func load(_ files: [SourceFile], _ earlier: ImportState?, _ folder: ImportFolder) throws {
        let name: String = files.map { "\(URL(fileURLWithPath: $0.name).lastPathComponent) (\($0.identity))" }.joined(separator: ", ")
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
    }

    private func finish(_ folder: ImportFolder) throws {
        guard let writer else { return }
        if writer.state.phase != .finished {
            if writer.state.phase == .writing { try writer.verifyMarkers() }
            writer.state.phase = .finishing
            try writer.save()
            try writer.removeMarkers()
            if writer.state.holdsKeys || writer.state.holdsFields {
                printNow("the cluster has all data. Its TTLs are being set")
                try TimeRelease(target: target, includesFields: writer.state.holdsFields).run {
                    progress.print("has looked at the TTLs of \($0) keys")
                }
            }
            writer.state.phase = .finished
            try writer.save()
        }
        // The process that has asked finds the result in the state.
        if options.cutsOver || !folder.isCutOverAskedFor { folder.remove() } else { folder.removeData() }
        let skipped: String = writer.state.skippedCount > 0 ? ", without \(writer.state.skippedCount) keys or commands" : ""
        let count: Int64 = try target.sizes().reduce(0) { $0 + $1.count }
        printNow("the import is complete after \(PeriodicLine.time(startedAt.duration(to: .now)))\(skipped): the cluster has \(count) keys")
    }
}
