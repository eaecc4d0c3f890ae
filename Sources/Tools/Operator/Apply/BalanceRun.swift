package import DecreeClient
package import DecreeClusterFile
import DecreeRESP
import DecreeSharding
import DecreeStatus
import Foundation

/// `decree balance`: prints the advice of `ClusterBalance`, or writes it into the cluster file and carries it out.
package struct BalanceRun {
    private let path: String
    private let access: NodeAccess
    /// The shards of `--split`. If there are any, the advice is only to split them.
    private let shardsToSplit: [String]
    /// The nodes of `--drain`. If there are any, the advice is only to drain them.
    private let nodesToDrain: [String]
    /// When this process last split each shard. A shard's files shrink only some minutes after a split.
    private var lastSplitTimes: [String: Int] = [:]
    /// Why an advised split failed. It is thrown after the rest of the advice was carried out.
    private var splitFailure: ExitFailure?

    private static let secondsBetweenSplits: Int = 3600

    package init(path: String, shardsToSplit: [String], nodesToDrain: [String], access: NodeAccess) {
        self.path = path
        self.shardsToSplit = shardsToSplit
        self.nodesToDrain = nodesToDrain
        self.access = access
    }

    package mutating func printAdvice() throws(ExitFailure) {
        let (file, status): (ParsedFile, ClusterStatus) = try currentFileAndStatus()
        if try rowsWithAdvice(file, status) != file.rows {
            printNow("write this into \(path), and run decree apply for \(status.title(access))")
        }
    }

    /// Writes the advice into the cluster file, and applies the file. The file must match the running cluster, or else this would also
    /// apply an operator's pending edits, or revert applied ones.
    package mutating func apply(waitSeconds: Int) throws(ExitFailure) {
        splitFailure = nil
        try carryOutAdvice(waitSeconds: waitSeconds)
        if let splitFailure { throw splitFailure }
    }

    private mutating func carryOutAdvice(waitSeconds: Int) throws(ExitFailure) {
        let (file, status): (ParsedFile, ClusterStatus) = try currentFileAndStatus()
        var change = try ClusterChange(file, path: path, access: access, epoch: nil, waitSeconds: waitSeconds)
        guard change.map.next == change.map.former else {
            throw .configuration("the cluster does not run with \(path): see the difference with decree apply --plan, and apply it first")
        }
        if let unfinished = change.map.former.change {
            try change.run()
            // Give no new advice right after a split: files shrink only minutes later, so the advice would be to split again.
            let isOfShards = unfinished.contains("shards/")
            if !nodesToDrain.isEmpty || shardsToSplit.isEmpty && !isOfShards { return try carryOutAdvice(waitSeconds: waitSeconds) }
            // Skip the shards that the unfinished change split, since it may come from an earlier run of this same command.
            let changed = unfinished.split { $0 == "," || $0 == " " }
            let left = shardsToSplit.filter { !changed.contains("shards/\($0)") }
            guard !left.isEmpty else { return }
            throw .unavailable("this has only finished an earlier change: run it again to split \(NameList.text(left)), unless that did")
        }
        let next = try file.with(try rowsWithAdvice(file, status), name: path)
        guard next.rows != file.rows else { return }
        change = try ClusterChange(next, path: path, access: access, epoch: change.map.former.epoch, waitSeconds: waitSeconds)
        guard try change.showPlan() else { return }
        if isWritable { try next.store(at: path) } else { try printMissingLines(of: next) }
        try change.run()
    }

    /// Balances periodically. It continues after every failure, since the nodes may be back or the file applied by the next round.
    package mutating func apply(everySeconds: Int, waitSeconds: Int) throws(ExitFailure) -> Never {
        _ = try ParsedFile(path: path)
        while true {
            do { try apply(waitSeconds: waitSeconds) } catch { printNow("\(error)") }
            sleep(UInt32(clamping: everySeconds))
        }
    }

    /// Whether the file may be replaced, which needs a writable directory too. It checks the mode, since root could write a read-only file.
    private var isWritable: Bool {
        let file = URL(fileURLWithPath: path).resolvingSymlinksInPath()
        var facts = stat()
        return stat(file.path, &facts) == 0 && facts.st_mode & 0o222 != 0
            && [file, file.deletingLastPathComponent()].allSatisfy { FileManager.default.isWritableFile(atPath: $0.path) }
    }

    /// Returns the cluster file and its nodes' status. A read-only file lacks the edits of earlier runs, so the map's copy is used instead.
    private func currentFileAndStatus() throws(ExitFailure) -> (file: ParsedFile, status: ClusterStatus) {
        let file = try ParsedFile(path: path)
        let addresses = try MapChange.currentAddresses(access, file.cluster, path)
        let status = ClusterStatus.gather(file.cluster, access, at: addresses).withoutMisdirectedReplies
        try status.requireSupportedReleases()
        guard !isWritable, status.newestMap?.epoch ?? 0 > ClusterMap.firstEpoch else { return (file, status) }
        let current = try file.with(MapChange.currentMap(status, access).rows, name: path)
        return (current, ClusterStatus.gather(current.cluster, access, at: addresses).withoutMisdirectedReplies)
    }

    private func printMissingLines(of next: ParsedFile) throws(ExitFailure) {
        let keys = next.rows.keys(changedSince: try ParsedFile(path: path).rows).filter { !ClusterRows.rowsAddedByApply.contains($0) }
        guard !keys.isEmpty else { return }
        printNow(
            "\(path) is read-only, so only the cluster changes. Give its source these lines, or the next decree apply reverts them:")
        printLines(keys, of: next.rows)
    }

    private func printLines(_ keys: [String], of rows: ClusterRows) {
        for key in keys { printNow("  \(key.drop { $0 != "/" }.dropFirst()): \(rows.values[key] ?? "(delete this line)")") }
    }

    private func rowsAfterDrain(_ file: ParsedFile, placed: ClusterDescription) throws(ExitFailure) -> ClusterRows {
        let drain = try NodeDrain(nodesToDrain, of: placed)
        var rows = file.rows
        drain.edit(&rows)
        printLines(rows.keys(changedSince: file.rows), of: rows)
        if rows == file.rows { printNow("no shard has a replica on \(NameList.text(nodesToDrain)): there is nothing to change") }
        return rows
    }

    /// Prints the advice, and returns the file's rows with the advice applied.
    private mutating func rowsWithAdvice(_ file: ParsedFile, _ status: ClusterStatus) throws(ExitFailure) -> ClusterRows {
        var rows = file.rows
        for shard in Set(shardsToSplit).sorted() { try split(shard, of: file.cluster, in: &rows, status) }
        guard shardsToSplit.isEmpty else { return rows }
        let running: ClusterDescription? = status.nodes.first { $0.status != nil }.flatMap {
            try? MapChange.cluster(of: $0.name, status, access)
        }
        let placed = running.flatMap { try? RememberedRows.add(of: $0, to: file, name: path).cluster } ?? file.cluster
        guard nodesToDrain.isEmpty else { return try rowsAfterDrain(file, placed: placed) }
        if case let silent = status.nodes.filter({ $0.status == nil && placed.node(named: $0.name)?.isDrained != true }).map(\.name),
            !silent.isEmpty
        {
            throw .unavailable("\(silent.joined(separator: ", ")) of \(path) do not answer, so the load of the nodes is unknown")
        }
        let advice = ClusterBalance(placed, status).advice
        if advice.isEmpty { printNow("cluster \(file.cluster.name) is balanced: there is nothing to change") }
        for item in advice {
            printNow(item.description)
            switch item {
            case .nodes(let shard, let nodes):
                rows.change(shard: shard, dropping: ["replicas"], adding: ["nodes: [\(nodes.joined(separator: ", "))]"])
            case .leader(let shard, let node): rows.change(shard: shard, adding: ["leader: \(node)"])
            case .split(let shard, _) where time(nil) >= (lastSplitTimes[shard] ?? 0) + Self.secondsBetweenSplits:
                do { try split(shard, of: file.cluster, in: &rows, status) } catch {
                    printNow("\(error)")
                    splitFailure = splitFailure ?? error
                }
            case .split: break
            }
        }
        return rows
    }

    /// Splits a shard's line in `rows`, and prints the two new lines. Both halves keep its other fields.
    private mutating func split(_ name: String, of cluster: ClusterDescription, in rows: inout ClusterRows, _ status: ClusterStatus)
        throws(ExitFailure)
    {
        guard let shard = cluster.owners.first(where: { $0.name == name }) else {
            throw .configuration(
                "there is no shard '\(name)': the shards are \(cluster.owners.prefix(16).map(\.name).joined(separator: ", "))")
        }
        guard let leader = status.leader(of: name) else {
            throw .unavailable("\(name) has no leader at the moment: check decree status")
        }
        let reply: Reply
        do throws(QueryError) { reply = try status.ask(leader, ["MIDDLE", name], access, seconds: 60) } catch {
            throw .unavailable(error.reason)
        }
        // Validate the leader's split key, since the file may define a key-family delimiter that the nodes do not know yet.
        guard case .bulk(let key) = reply, case let middle = cluster.settings.families.start(of: key), shard.keys.contains(middle),
            middle != shard.keys.lower
        else { throw .configuration("\(leader) has other keys or families for \(name) than the file: run decree apply first") }
        let halves = shard.keys.halves(at: middle)
        let new = (2...rows.values.count).map { "\(name.prefix(59))-\($0)" }.first { rows.values["shards/\($0)"] == nil } ?? name
        let fields = rows.fields(ofShard: name).filter { !$0.hasPrefix("keys:") }
        let lower = ["keys: '\(halves.lower)'"] + fields
        let upper = ["keys: '\(halves.upper)'", "from: \(name)"] + fields.filter { !$0.hasPrefix("from:") }
        for (shard, fields) in [(name, lower), (new, upper)] {
            let value = "{ \(fields.joined(separator: ", ")) }"
            printNow("  \(shard): \(value)")
            rows.set("shards/\(shard)", to: value, after: name)
        }
        lastSplitTimes[name] = time(nil)
    }
}
