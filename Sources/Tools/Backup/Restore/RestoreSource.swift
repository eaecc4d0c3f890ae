package import DecreeClient
package import DecreeClusterFile
import DecreeInvariants
import DecreeNodeDirectory
import DecreePaxos
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStatus
import DecreeStorage
import Foundation

/// The source that `decree restore --from` names. It can be converted into a plain backup with the shards of a cluster file.
package struct RestoreSource {
    private enum Kind {
        case backup(String)
        case continuousBackup(BackupGeneration)
        case nodes([String])
    }

    private var kind: Kind
    private let point: RestorePoint
    /// Whether to read as much as possible from damaged files.
    let salvages: Bool
    /// The keys for which the source should have all writes up to the restore point. Nil if missing writes only cause a warning.
    private let keysNeedingAllWrites: KeyFilter?
    /// The keys whose logs must reach the restore point. If they do not, the restore writes nothing.
    private var requiredKeys: KeyFilter? { salvages ? nil : keysNeedingAllWrites }

    /// A flush within this time before the restore point causes a warning, since the operator probably meant to exclude it.
    private static let flushWarningMilliseconds: UInt64 = 60_000

    package init(_ paths: [String], point: RestorePoint, salvages: Bool = false, requiring requiredKeys: KeyFilter? = nil)
        throws(ExitFailure)
    {
        self.salvages = salvages
        keysNeedingAllWrites = requiredKeys
        self.point = point
        let all = try paths.map { (path) throws(ExitFailure) in try DataPath(path) }
        for case (let path, .replica(let folder)) in zip(paths, all) {
            throw .configuration(
                "\(path) is only a part of a node, and lacks writes: name its directory, \(DataPath.node(ofReplica: folder))")
        }
        switch all[0] {
        case _ where paths.count > 1, .node, .replica: kind = .nodes(paths)
        case .continuousBackup(let path):
            guard let generation = try mapToExitFailure({ try BackupGeneration.find(point, in: path, salvages: salvages) }) else {
                throw .configuration("\(path) has no complete restore point: wait for the follower, or copy its directory again")
            }
            kind = .continuousBackup(generation)
        case .tableWithoutLog(let path) where !salvages:
            throw .configuration(
                "\(path) lacks the writes of its log: name the directory of its node or backup. decree restore --salvage does without them")
        case .backup(let path), .file(let path, _), .tableWithoutLog(let path):
            guard point == .end else {
                throw .configuration(
                    "\(path) has no log: --until and --before need a directory of decree backup --follow, or of a stopped node")
            }
            all[0].warning.map(printWarning)
            kind = .backup(path)
        }
    }

    /// The directory of the generation to restore. Nil unless the source is a continuous backup.
    package var generationDirectory: String? { if case .continuousBackup(let generation) = kind { generation.directory } else { nil } }

    /// Restores the tables to the restore point, without resharding. `directory` must exist, and receives copies of the tables to change.
    package func tables(in directory: String, report: (String) -> Void) throws -> PastTables {
        var source = self
        var map: ParsedFile?
        if case .nodes(var paths) = kind {
            if point != .end {
                paths = try paths.enumerated().map { try StoppedNodes.directoryOrCopy($1, copyingTo: "\(directory)/node.\($0)") }
            }
            source.kind = .nodes(paths)
            map = try StoppedNodes.mapFile(of: paths)
            if map == nil { _ = try ReplicaPaths.all(in: paths[0]) }
        }
        return try source.prepareTables(in: directory, for: (map ?? clusterFile(nil).file).cluster, report: report)
    }

    /// The cluster file at `path`, or else the source's own.
    func clusterFile(_ path: String?) throws(ExitFailure) -> (file: ParsedFile, path: String) {
        let directory: String =
            switch kind {
            case .backup(let path): path
            case .continuousBackup(let generation): generation.directory
            case .nodes(let paths): paths.first { FileLookup.mayExist("\($0)/\(SavedClusterFile.name)") } ?? paths[0]
            }
        let own = "\(directory)/\(SavedClusterFile.name)"
        if path == nil, case .continuousBackup(let generation) = kind, let text = generation.manifest.clusterFile {
            return (try ParsedFile(text: text, name: own), own)
        }
        guard path != nil || FileLookup.mayExist(own) else {
            throw .configuration("\(directory) has no \(SavedClusterFile.name): name the new cluster's file with --config")
        }
        let file = try ParsedFile(path: path ?? own)
        guard path == nil, case .nodes(let paths) = kind else { return (file, path ?? own) }
        return (try mapToExitFailure { try StoppedNodes.currentClusterFile(file, among: paths) }, own)
    }

    /// The map as a cluster file, when salvaging nodes whose cluster file is stored elsewhere. Nil for any other source.
    func mapAsClusterFile() throws(ExitFailure) -> ParsedFile? {
        guard salvages, case .nodes(let paths) = kind else { return nil }
        guard !paths.contains(where: { FileLookup.mayExist("\($0)/\(SavedClusterFile.name)") }) else { return nil }
        return try mapToExitFailure { try StoppedNodes.mapFile(of: paths) }
    }

    /// The name of the source's node. Nil unless the source is the directory of exactly one node.
    var nodeName: String? { if case .nodes(let paths) = kind, paths.count == 1 { StoppedNodes.nodeName(of: paths[0]) } else { nil } }

    /// The source's path, if it is a plain backup with the shards of `cluster`, and so needs no conversion.
    func backup(of cluster: ClusterDescription) throws(ExitFailure) -> String? {
        guard case .backup(let path) = kind, !salvages else { return nil }
        return try RestorePlan.hasSameShards(path, cluster) ? path : nil
    }

    /// `decree restore --out`: converts the source at `paths` into a plain backup at `out`.
    package static func writeBackup(
        of paths: [String], point: RestorePoint, salvages: Bool, requiring requiredKeys: KeyFilter?, to out: String,
        configurationPath: String?
    )
        throws
    {
        var dataLossFailure: ExitFailure?
        try BackupOutput.write(to: out) { directory in
            try ScratchDirectory.withBackup(at: paths[0], in: directory, salvages: salvages) { first in
                let source = try RestoreSource(
                    [first] + paths.dropFirst(), point: point, salvages: salvages, requiring: requiredKeys)
                let file = try source.clusterFile(configurationPath).file
                try OutputFile.write(SavedClusterFile.text(of: file), to: "\(directory)/\(SavedClusterFile.name)")
                dataLossFailure = try source.write(to: directory, for: file.cluster, report: printNow)
            }
        }
        printNow(
            "\(BackupOutput.name(of: out)) is a plain backup: \(out == StandardStream.path ? "tar" : "decree sql"), decree export and decree restore take it"
        )
        if let dataLossFailure { throw dataLossFailure }
    }

    /// Writes a plain backup into `directory`, which must exist and have no tables. Returns `PastTables.dataLossFailure`.
    func write(to directory: String, for cluster: ClusterDescription, report: (String) -> Void) throws(ExitFailure) -> ExitFailure? {
        try mapToExitFailure {
            let past = try prepareTables(in: directory, for: cluster, report: report)
            let tables = past.paths
            let users = try users(of: past, report: report)
            let fileSystem = StorageEnvironment.onRealFileSystem().fileSystem
            if past.keys?.matchesShards(cluster) == true {
                invariant(cluster.shards.allSatisfy { tables[$0.name] != nil }, "tables that fit a cluster file include each of its shards")
                for shard in cluster.shards { try fileSystem.rename(tables[shard.name] ?? "", to: "\(directory)/\(shard.name).sqlite") }
            } else {
                let shards = cluster.owners.count == 1 ? "one shard" : "\(cluster.owners.count) shards"
                report("the keys are copied into the \(shards) of the cluster file")
                try Resharding.copy(tables, holding: past.keys, into: cluster, in: directory)
            }
            for shard in tables.keys {
                for suffix in ["", "-log"] { try fileSystem.delete(Self.scratchPath(shard, in: directory) + suffix) }
            }
            let shards: [BackupManifest.Shard] = try cluster.shards.map { shard in
                let table = BackupTable(path: "\(directory)/\(shard.name).sqlite", environment: .onRealFileSystem())
                try table.eraseDeletedValues(keepingSessions: false)
                try fileSystem.sync(table.path)
                return try BackupManifest.shard(
                    shard.name, keys: shard.keys.text, slot: try table.appliedPosition().slot, cut: nil, in: directory)
            }
            var manifest = BackupManifest(
                cluster: past.clusterName, takenAt: Date().formatted(.iso8601), version: Version.text, shards: shards)
            manifest.incomplete = past.incomplete.isEmpty ? nil : past.incomplete
            try manifest.write(in: directory, users: users)
            return past.dataLossFailure
        }
    }

    /// Returns the source's newest ACL users, whatever the restore point is.
    private func users(of past: PastTables, report: (String) -> Void) throws -> SavedUsers? {
        switch kind {
        case .backup(let path): try salvages ? past.salvagedUsers : SavedUsers(backup: path)
        case .continuousBackup(let generation):
            try generation.manifest.usersVersion.map { _ in try SavedUsers(generation: generation.directory) }
        case .nodes(let paths): try SavedUsers(nodes: paths, report: report)
        }
    }

    private static func scratchPath(_ shard: String, in directory: String) -> String { "\(directory)/\(shard).former" }

    /// Rolls the tables forward to the restore point. `cluster` is evaluated only if the source does not describe its own shards.
    private func prepareTables(in directory: String, for cluster: @autoclosure () throws -> ClusterDescription, report: (String) -> Void)
        throws -> PastTables
    {
        var found = SalvageReport()
        func rewind(
            _ shards: [TableWithLog], of former: ClusterDescription, named name: String, nodes: StoppedNodes? = nil,
            followedUntil: UInt64? = nil
        ) throws
            -> PastTables
        {
            let rewind = try Rewind(shards, of: former, to: point, logsMayLag: nodes != nil, allowsGaps: salvages)
            if case .until(let time) = point { report("the restore goes back to \(TimeText.of(time))") }
            try point.sharedEntryWarning(in: shards).map(report)
            let used = shards.filter { rewind.cut[$0.name] != nil }
            for shard in used { try reportRestorePoint(shard, at: Slot(rewind.cut[shard.name] ?? 0), report) }
            var incomplete = try nodes.map { try reportLosses(of: used, in: $0, rewind, report) } ?? []
            for name in try followedUntil.map({ try point.shardsEndingEarlier(among: used, followedUntil: $0, ends: rewind.ends) }) ?? [] {
                report("\(name): WRITES MAY BE MISSING: the backup has not had all logs since before that entry")
                incomplete.insert(name)
            }
            for shard in rewind.keys.laggingShards.sorted() {
                report("\(shard): its log ends before keys have left it, so the keys that are taken from it lack their later writes")
            }
            if !rewind.hasWholeTransactions {
                report("a transaction across shards is only in some of its shards: the log of another one ends before it")
            }
            let advice = nodes != nil ? "give a majority of the nodes as --from" : "wait for the backup"
            try requireLogsReachPoint(rewind, incomplete: incomplete, advice: advice)
            if case .until = point {
                let misdated = try used.filter { try Self.mayBeStampedTooLate(Slot(rewind.cut[$0.name] ?? 0).next, in: $0) }.map(\.name)
                try requireLogsReachPoint(rewind, incomplete: Set(misdated), advice: "name a command with --before")
                incomplete.formUnion(misdated)
            }
            incomplete.formUnion(try shardsWithAmbiguousBoundary(rewind.doubts, report))
            let paths = Dictionary(shards.map { ($0.name, $0.table.path) }) { $1 }
            try found.lines(for: paths).forEach(report)
            incomplete.formUnion(found.incompleteShards)
            // Stopped nodes acknowledged all writes in their logs, so a shard loses writes if another log forces an earlier cut.
            let cutShort = nodes != nil && point == .end ? rewind.heldBackShards : []
            return PastTables(
                clusterName: name, paths: paths, keys: rewind.keys, incomplete: incomplete.sorted(), rewind: rewind,
                dataLossFailure: dataLossFailure(in: shardsLackingWrites(rewind, incomplete: incomplete.union(cutShort))))
        }
        switch kind {
        case .backup(let path) where salvages:
            let saved = try BackupSalvage(path, for: cluster(), report: report) { Self.scratchPath($0, in: directory) }
            try saved.salvageReport.lines(for: saved.tables).forEach(report)
            let keys = KeyOwnership(
                try saved.tables.mapValues { try BackupTable(path: $0, environment: .onRealFileSystem()).keyTransfers() })
            let incomplete = Set(saved.incompleteShards + saved.salvageReport.incompleteShards).sorted()
            return PastTables(
                clusterName: saved.clusterName, paths: saved.tables, keys: keys, incomplete: incomplete, salvagedUsers: saved.users,
                dataLossFailure: dataLossFailure(in: incomplete))
        case .backup(let path):
            let (name, tables): (String, [String: String]) = try RestorePlan.checkedTables(of: path, report: report)
            let incomplete = Self.incompleteShards(ofBackup: path)
            return PastTables(
                clusterName: name, paths: tables, keys: nil, incomplete: incomplete, dataLossFailure: dataLossFailure(in: incomplete))
        case .continuousBackup(let generation):
            defer { withExtendedLifetime(generation.readLock) {} }
            if !salvages { try generation.checkFiles() }
            generation.notes.forEach(report)
            if point == .end { report("the backup has all writes that were acknowledged before \(TimeText.of(generation.manifest.until))") }
            let former = try generation.cluster() ?? cluster()
            let path = { Self.scratchPath($0, in: directory) }
            let shards =
                try salvages
                ? generation.salvagedShards(found: &found, path: path) : generation.shards(environment: .onRealFileSystem(), path: path)
            return try rewind(shards, of: former, named: generation.manifest.cluster, followedUntil: generation.manifest.until)
        case .nodes(let paths):
            let nodes = try StoppedNodes(paths, given: cluster(), salvages: salvages)
            defer { withExtendedLifetime(nodes) {} }
            var shards = try nodes.shards(found: &found, report: report) { Self.scratchPath($0, in: directory) }
            if point == .end, !nodes.salvagedShardNames.isEmpty {
                // Apply each log in full before choosing the cut, which then can't be earlier. Otherwise a single cross-shard transaction
                // could force the intact shards back to where a damaged log ends.
                for shard in shards { try shard.table.rollForward(shard.log, through: shard.log.lastSlot) }
                shards = try shards.map { try TableWithLog(name: $0.name, table: $0.table, log: $0.log) }
            }
            return try rewind(shards, of: nodes.cluster, named: nodes.name, nodes: nodes)
        }
    }

    /// Throws if the log of a required key ends before the restore point, so that the key might get an outdated value.
    private func requireLogsReachPoint(_ rewind: Rewind, incomplete: Set<String>, advice: String) throws(ExitFailure) {
        let short = shardsLackingWrites(rewind, incomplete: incomplete)
        guard point != .end, requiredKeys != nil, !short.isEmpty else { return }
        throw .configuration(
            "nothing has changed: the source is not known to reach that instant in \(NameList.text(short)), so keys may be older than they "
                + "were then: \(advice), or accept that with --allow-missing-writes")
    }

    /// Returns the shards that may lack writes to any of `keysNeedingAllWrites`.
    private func shardsLackingWrites(_ rewind: Rewind, incomplete: Set<String>) -> [String] {
        guard let keysNeedingAllWrites else { return [] }
        // A log that ends early also forces an earlier cut on the shards that share a transaction, a split or a merge with it.
        let heldBack = incomplete.isEmpty ? [] : rewind.heldBackShards
        return incomplete.union(heldBack).union(rewind.keys.laggingShards).sorted().filter { name in
            // When salvaging, ignore the key ranges: a damaged shard may have lost its record of them.
            salvages || (rewind.keys.ranges[name] ?? [.all]).contains { keysNeedingAllWrites.mayMatch(from: $0.lower, before: $0.upper) }
        }
    }

    /// The failure to exit with if the backup's manifest lists incomplete shards.
    func dataLossFailure(ofBackup path: String) -> ExitFailure? { dataLossFailure(in: Self.incompleteShards(ofBackup: path)) }

    private static func incompleteShards(ofBackup path: String) -> [String] { (try? BackupManifest.read(path))?.incomplete ?? [] }

    private func dataLossFailure(in shards: [String]) -> ExitFailure? {
        guard keysNeedingAllWrites != nil, !shards.isEmpty else { return nil }
        return .incomplete(
            "the result is usable, but may lack keys or acknowledged writes of \(NameList.text(shards)); --allow-missing-writes accepts that"
        )
    }

    /// Returns the shards in which `--before` may be inexact. If there are `requiredKeys`, throws if one of them is affected instead.
    private func shardsWithAmbiguousBoundary(_ doubts: [BoundaryDoubt], _ report: (String) -> Void) throws(ExitFailure) -> Set<String> {
        guard let requiredKeys else {
            if let first = doubts.first { report(first.text) }
            return Set(doubts.map(\.shard))
        }
        guard let doubt = doubts.first(where: { $0.keys.isEmpty || $0.keys.contains(where: requiredKeys.matches) }) else { return [] }
        throw .configuration("nothing has changed: \(doubt.text). Use decree undo or --until, or accept that with --allow-missing-writes")
    }

    /// Reports what may have been lost. Returns the shards that may lack acknowledged writes.
    private func reportLosses(of shards: [TableWithLog], in nodes: StoppedNodes, _ rewind: Rewind, _ report: (String) -> Void)
        throws -> Set<String>
    {
        var openEnds = rewind.ends
        // Assume that the entry that `--before` names was chosen, even if a killed node did not get to record that.
        for shard in shards where try point.isNextEntry(after: rewind.ends[shard.name], in: shard) { openEnds[shard.name] = nil }
        let minorities = try nodes.shardsWithoutMajority(upTo: openEnds)
        let lost = nodes.salvages ? nodes.cluster.owners.map(\.name).filter { rewind.cut[$0] == nil } : []
        var incomplete = Set<String>(minorities + rewind.absentShards + nodes.salvagedShardNames + lost)
        for name in lost { report("\(name): ITS KEYS ARE LOST, unless a former shard still has them: no directory has a table of it") }
        for name in nodes.salvagedShardNames where !lost.contains(name) {
            report(
                "\(name): WRITES MAY BE MISSING, also its parts of transactions: it comes from a damaged replica, so keep that directory")
        }
        if !minorities.isEmpty {
            report(
                "\(NameList.text(minorities)): WRITES MAY BE MISSING: the replicas that were read are not a majority of the last members, "
                    + "so keep what is left of the other nodes")
        }
        for shard in shards {
            let name = shard.name
            let last = shard.log.lastSlot
            if let chosen = nodes.chosenUpTo(in: name), chosen > last {
                if rewind.ends[name] == last { incomplete.insert(name) }
                report("\(name): ACKNOWLEDGED WRITES ARE MISSING: no directory has slot \(last.next), and \(chosen) slots were chosen")
            }
            if let end = rewind.ends[name], Slot(rewind.cut[name] ?? 0) < end {
                report(
                    "\(name): WRITES MAY BE MISSING: its log goes on to slot \(end), but another shard's log ends before "
                        + "its part of a transaction, a split or a merge")
            }
        }
        for name in rewind.absentShards where !lost.contains(name) {
            report(
                "\(name): WRITES MAY BE MISSING, also its parts of transactions: no directory has it, so its keys come from a former shard")
        }
        return incomplete
    }

    private func reportWrongClocks(_ shard: TableWithLog, at cut: Slot, _ report: (String) -> Void) throws(StorageError) {
        if let correction = shard.times.stampCorrection(of: cut) {
            report(
                "\(shard.name): a leader's clock was ahead, so the slots from \(correction.correctedSlots.lowerBound) on may be later than that"
            )
        }
        if let last = try Self.row(cut, in: shard), shard.times.estimatedUnixMilliseconds(of: last) != last.entry.stamp.rawValue,
            shard.times.stampCorrection(of: cut) == nil
        {
            report("\(shard.name): the clocks have gone back, so slot \(cut) and some before it may be later than that")
        }
        if try Self.mayBeStampedTooLate(cut.next, in: shard) {
            report("\(shard.name): WRITES MAY BE MISSING: a leader's clock may have been ahead at slot \(cut.next); if so, use --before")
        }
    }

    /// Whether the entry's timestamp is in the future, or later than those of the entries after it. The entry may then have been written
    /// before the restore point.
    private static func mayBeStampedTooLate(_ slot: Slot, in shard: TableWithLog) throws(StorageError) -> Bool {
        guard let row = try row(slot, in: shard) else { return false }
        let now = UInt64(Date().timeIntervalSince1970 * 1000)
        return shard.times.latestPossibleWriteTime(of: row) != nil
            || shard.times.estimatedUnixMilliseconds(of: row) > now + EntryWriteTimes.clockSkewMillisecondsMax
    }

    private static func row(_ slot: Slot, in shard: TableWithLog) throws(StorageError) -> SlottedEntry? {
        try shard.log.entry(at: slot).map { SlottedEntry(slot: slot, entry: $0) }
    }

    private func reportRestorePoint(_ shard: TableWithLog, at cut: Slot, _ report: (String) -> Void) throws(StorageError) {
        let time: UInt64 = max(
            shard.time,
            try shard.log.entry(at: cut).map { shard.times.estimatedUnixMilliseconds(of: SlottedEntry(slot: cut, entry: $0)) } ?? 0)
        report(
            "\(shard.name): " + (cut == .none ? "has not begun" : "with its log up to slot \(cut)")
                + (time > 0 ? ", at \(TimeText.of(time))" : ""))
        if point != .end { try reportWrongClocks(shard, at: cut, report) }
        var flush: Slot?
        try shard.log.forEachEntryBatch(after: shard.start, through: cut) { entries in
            flush =
                entries.last {
                    shard.times.estimatedUnixMilliseconds(of: $0) + Self.flushWarningMilliseconds >= time && $0.entry.flush != nil
                }?.slot ?? flush
        }
        if let flush { report("\(shard.name): that includes a flush; decree restore --before \(shard.name):\(flush) would leave it out") }
    }
}

/// Runs `body`, and converts any error to an `ExitFailure` with the right exit code.
package func mapToExitFailure<Result>(_ body: () throws -> Result) throws(ExitFailure) -> Result {
    do { return try body() } catch {
        throw error as? ExitFailure ?? (error as? StorageError).map { ExitFailure($0) } ?? .inputOutput("\(error)")
    }
}
