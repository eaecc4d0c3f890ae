package import ClusterFile
import Foundation
import Node
import RESP
import Sharding

/// `decree balance`: prints the advice of `ClusterBalance`, or writes it into the cluster file and carries it out.
package struct BalanceRun {
    private let path: String
    private let access: NodeAccess
    /// With these, the advice is only to split them.
    private let splitting: [String]
    /// With these, it is only to empty them.
    private let draining: [String]
    /// When this process has last split each shard. Its files shrink only some minutes later.
    private var splitAt: [String: Int] = [:]

    private static let secondsBetweenSplits: Int = 3600

    package init(path: String, splitting: [String], draining: [String], access: NodeAccess) {
        self.path = path
        self.splitting = splitting
        self.draining = draining
        self.access = access
    }

    package mutating func advise() throws(ExitFailure) {
        let file: ParsedFile = try ParsedFile(path: path)
        if try edited(file) != file.rows { printNow("write this into \(path), and run decree apply") }
    }

    /// Only a file that the cluster runs with is edited. Any other has changes of an operator, or would take such changes back.
    package mutating func apply(waitSeconds: Int) throws(ExitFailure) {
        let file: ParsedFile = try ParsedFile(path: path)
        var change: ClusterChange = try ClusterChange(file, path: path, access: access, epoch: nil, waitSeconds: waitSeconds)
        guard change.map.next == change.map.former else {
            throw .configuration("the cluster does not run with \(path): see the difference with decree apply --plan, and apply it first")
        }
        if change.map.former.change == nil {
            let next: ParsedFile = try file.with(try edited(file), name: path)
            guard next.rows != file.rows else { return }
            change = try ClusterChange(next, path: path, access: access, epoch: change.map.former.epoch, waitSeconds: waitSeconds)
            guard try change.showPlan() else { return }
            try next.store(at: path)
        }
        try change.run()
    }

    /// Goes on after every failure: the next round may find the nodes back, or the file applied.
    package mutating func apply(everySeconds: Int, waitSeconds: Int) throws(ExitFailure) -> Never {
        _ = try ParsedFile(path: path)
        while true {
            do { try apply(waitSeconds: waitSeconds) } catch { printNow("\(error)") }
            sleep(UInt32(clamping: everySeconds))
        }
    }

    /// Prints the advice, and returns the file's rows with it.
    private mutating func edited(_ file: ParsedFile) throws(ExitFailure) -> ClusterRows {
        let status: ClusterStatus = ClusterStatus.gather(file.cluster, access).withoutOtherNodes
        var rows: ClusterRows = file.rows
        for shard in Set(splitting).sorted() { try split(shard, of: file.cluster, in: &rows, status) }
        guard splitting.isEmpty else { return rows }
        let running: ClusterDescription? = status.nodes.first { $0.status != nil }.flatMap {
            try? MapChange.cluster(of: $0.name, status, access)
        }
        let placed: ClusterDescription = running.flatMap { try? FileMemory.add(of: $0, to: file, name: path).cluster } ?? file.cluster
        guard draining.isEmpty else {
            try NodeDrain(draining, of: placed).edit(&rows)
            for name in placed.shards.map(\.name) where rows.fields(ofShard: name) != file.rows.fields(ofShard: name) {
                printNow("  \(name): \(rows.values["shards/\(name)"] ?? "")")
            }
            if rows == file.rows { printNow("no shard has a replica on \(NameList.text(draining)): there is nothing to change") }
            return rows
        }
        if case let silent = status.nodes.filter({ $0.status == nil }).map(\.name), !silent.isEmpty {
            throw .unavailable("\(silent.joined(separator: ", ")) of \(path) do not answer, so nobody knows what every node has to do")
        }
        let advice: [ClusterBalance.Advice] = ClusterBalance(placed, status).advice
        if advice.isEmpty { printNow("every node has about the same to do: there is nothing to change") }
        for item in advice {
            printNow(item.description)
            switch item {
            case .nodes(let shard, let nodes):
                rows.change(shard: shard, dropping: ["replicas"], adding: ["nodes: [\(nodes.joined(separator: ", "))]"])
            case .leader(let shard, let node): rows.change(shard: shard, adding: ["leader: \(node)"])
            case .split(let shard, _) where time(nil) >= (splitAt[shard] ?? 0) + Self.secondsBetweenSplits:
                do { try split(shard, of: file.cluster, in: &rows, status) } catch { printNow("\(error)") }
            case .split: break
            }
        }
        return rows
    }

    /// Prints the lines that replace the shard's line. Both halves keep its other fields.
    private mutating func split(_ name: String, of cluster: ClusterDescription, in rows: inout ClusterRows, _ status: ClusterStatus)
        throws(ExitFailure)
    {
        guard let shard = cluster.owners.first(where: { $0.name == name }) else {
            throw .configuration(
                "there is no shard '\(name)': the shards are \(cluster.owners.prefix(16).map(\.name).joined(separator: ", "))")
        }
        guard let leader = status.leader(of: name) else {
            throw .unavailable("\(name) has no leader at the moment: look with decree status")
        }
        let reply: Reply
        do throws(QueryError) { reply = try status.ask(leader, ["MIDDLE", name], access, seconds: 60) } catch {
            throw .unavailable(error.reason)
        }
        // The file may name a delimiter that the nodes do not know yet.
        guard case .bulk(let key) = reply, case let middle = cluster.settings.families.start(of: key), shard.keys.contains(middle),
            middle != shard.keys.lower
        else { throw .configuration("\(leader) has other keys or families for \(name) than the file: run decree apply first") }
        let halves: (lower: String, upper: String) = shard.keys.halves(at: middle)
        let new: String = (2...rows.values.count).map { "\(name.prefix(59))-\($0)" }.first { rows.values["shards/\($0)"] == nil } ?? name
        let fields: [String] = rows.fields(ofShard: name).filter { !$0.hasPrefix("keys:") }
        let lower: [String] = ["keys: '\(halves.lower)'"] + fields
        let upper: [String] = ["keys: '\(halves.upper)'", "from: \(name)"] + fields.filter { !$0.hasPrefix("from:") }
        for (shard, fields) in [(name, lower), (new, upper)] {
            let value: String = "{ \(fields.joined(separator: ", ")) }"
            printNow("  \(shard): \(value)")
            rows.set("shards/\(shard)", to: value, after: name)
        }
        splitAt[name] = time(nil)
    }
}
