import DecreeClient
import DecreeClusterFile
import DecreeSharding
import DecreeStatus
import Foundation

/// Imports a whole Redis Cluster. Each primary gets its own import with `--merge`, in a subfolder of `--data`.
struct RedisClusterImport {
    /// The file `primaries.json`. It is written before any key.
    private struct PrimariesFile: Codable {
        var primaries: [SlotOwnership.Primary]
        /// The IDs of all nodes, which identify the Redis Cluster in a later run.
        var nodes: [String]
        var isFinished: Bool = false
    }

    private static let subfolderPrefix: String = "slots-"

    private let seedServer: SourceServer
    private let folder: ImportFolder
    private let target: ImportTarget
    private let options: ImportOptions
    private let isNew: Bool
    private var record: PrimariesFile
    /// Whether an earlier run has cut over some primaries. The rest were idle then, and must stop too, since following only some primaries
    /// would lose changes.
    private var isEnding: Bool = false

    /// Resumes or begins the import of a whole Redis Cluster. Nil if this is another kind of import. The caller must have locked `folder`.
    init?(_ seedServer: SourceServer, _ folder: ImportFolder, _ target: ImportTarget, _ options: ImportOptions) throws {
        self.seedServer = seedServer
        self.folder = folder
        self.target = target
        self.options = options
        if !options.startsOver, let earlier: PrimariesFile = try ImportFolder.read(folder.primariesPath),
            !earlier.isFinished || options.cutsOver
        {
            record = earlier
            isNew = false
            isEnding = try Self.primaryFolders(of: folder).contains { [.finishing, .finished].contains(try $0.readState()?.phase) }
            if !options.isWithoutSource, !isEnding { try findPrimaries() }
            return
        }
        guard options.takesAllPrimaries, !options.isWithoutSource, try options.state(in: folder) == nil,
            let share = try seedServer.slotOwnership(),
            !share.others.isEmpty
        else { return nil }
        try options.requireMayBegin(in: folder.path, target)
        record = PrimariesFile(primaries: share.primaries, nodes: share.nodes)
        isNew = true
    }

    /// Looks up the primaries again, since replicas may have been promoted since the last run.
    private mutating func findPrimaries() throws {
        guard let share = try seedServer.slotOwnership(), share.nodes.contains(where: record.nodes.contains) else {
            throw Self.unfinishedImportFailure(record, in: folder)
        }
        guard Set(share.primaries.map(\.slots)) == Set(record.primaries.map(\.slots)) else {
            throw SlotOwnership.slotsMovedFailure(at: "the primaries \(SlotOwnership.list(record.primaries))")
        }
        record = PrimariesFile(primaries: share.primaries, nodes: share.nodes)
    }

    private static func unfinishedImportFailure(_ record: PrimariesFile, in folder: ImportFolder) -> ExitFailure {
        .configuration(
            "\(folder.path) has an unfinished import of the Redis Cluster of \(SlotOwnership.list(record.primaries)): "
                + "name another --data, or end that one with --cut-over or --abandon")
    }

    /// Throws if `folder` has an unfinished import from a different source. An unreachable server passes, since it may be one of the nodes.
    static func check(_ source: ClusterImport.Source, fits folder: ImportFolder) throws {
        guard let record: PrimariesFile = try? ImportFolder.read(folder.primariesPath) else { return }
        if case .server(let server) = source {
            if record.primaries.contains(where: { $0.address == server.address.description }) { return }
            do { if try server.slotOwnership()?.nodes.contains(where: record.nodes.contains) == true { return } } catch { return }
        }
        throw unfinishedImportFailure(record, in: folder)
    }

    /// Clears the folder, so that an import from a single source can use it.
    static func clearForOtherImport(_ folder: ImportFolder, _ options: ImportOptions) throws {
        if !options.startsOver, let record: PrimariesFile = try ImportFolder.read(folder.primariesPath), !record.isFinished {
            throw unfinishedImportFailure(record, in: folder)
        }
        try remove(from: folder)
    }

    static func primaryFolders(of folder: ImportFolder) throws -> [ImportFolder] {
        let names = (try? FileManager.default.contentsOfDirectory(atPath: folder.path)) ?? []
        return try names.filter { $0.hasPrefix(subfolderPrefix) }.sorted().map { try ImportFolder("\(folder.path)/\($0)") }
    }

    static func remove(from folder: ImportFolder) throws {
        unlink(folder.primariesPath)
        for part in try primaryFolders(of: folder) { part.remove() }
    }

    /// Runs the imports of all primaries. Returns the number of skipped keys and commands.
    mutating func run() throws -> Int {
        printNow("imports the Redis Cluster of the primaries \(SlotOwnership.list(record.primaries))")
        if isEnding, !record.isFinished { printNow("ends the cut-over that was interrupted. It copies no changes that came after it") }
        if isNew {
            folder.removeState()
            try Self.remove(from: folder)
        }
        let group = PrimaryGroup(count: record.primaries.count, folder: folder.path)
        for (index, server) in try record.primaries.map(seedServer.server(of:)).enumerated() {
            start(PrimaryGroup.Member(group: group, index: index), server)
        }
        do { try group.waitUntilReady() } catch {
            if isNew { try Self.remove(from: folder) }
            throw error
        }
        if isNew, options.flushes { try target.deleteEverything() }
        try OutputFile.write(JSONText.of(record), to: folder.primariesPath)
        let skippedCount = try group.run()
        record.isFinished = true
        try OutputFile.write(JSONText.of(record), to: folder.primariesPath)
        // If another process requested the cut-over, keep the folder: that process reads the result from it.
        if options.cutsOver || !folder.isCutOverRequested {
            try Self.remove(from: folder)
            folder.remove()
        }
        return skippedCount
    }

    private func start(_ member: PrimaryGroup.Member, _ server: SourceServer) {
        var own = options
        own.flushes = false
        own.merges = true
        if isEnding { own.isWithoutSource = true }
        let path = "\(folder.path)/\(Self.subfolderPrefix)\(record.primaries[member.index].slots.first?.lowerBound ?? 0)"
        Thread.detachNewThread { [own, access = target.access, waitSeconds = target.waitSeconds] in
            StandardOutput.$prefix.withValue("\(server.address): ") {
                member.end(
                    Result {
                        try ClusterImport(from: .server(server), into: access, folder: path, waitSeconds: waitSeconds, own).run(as: member)
                    })
            }
        }
    }
}
