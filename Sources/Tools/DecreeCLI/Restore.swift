import ArgumentParser
import DecreeBackup
import DecreeClient
import DecreeClusterFile
import DecreeImport
import Foundation

struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Restore a backup into the directory of a new cluster's node, or with --keys put some keys back into a running cluster.",
        discussion: """
            For a new cluster, run it for each node before you start them. It may have other nodes and other shards, and its replicas \
            never join those of the old one. With --keys it only shows what would change, until you add --yes. With the logs of \
            decree backup --follow, or of stopped nodes, it can go back to any instant.
            """)

    @Option(
        help:
            "What decree backup made, - for its stream on standard input, or the directory of a stopped node. Repeat it for several nodes.",
        completion: .file())
    var from: [String]

    @OptionGroup var instant: InstantOptions
    @OptionGroup var completeness: CompletenessOptions

    @Option(help: "The new cluster's file. By default that of the backup, which the directory then gets.", completion: .file())
    var config: String?

    @Option(help: "The name of the node in the cluster file. By default DECREE_NODE. A salvage finds it in the directory.")
    var node: String?

    @Option(
        help: "The node's directory: new, empty, or left by an unfinished restore. By default DECREE_DATA.", completion: .directory)
    var data: String?

    @Option(
        help: ArgumentHelp(
            "Make a plain backup of that instant instead of a node: in a new or empty directory, or with - as a stream.",
            valueName: "directory"))
    var out: String?

    @Flag(help: "Save what is intact in a damaged backup or in stopped nodes, although writes may be missing. If they may, exit with 65.")
    var salvage = false

    @OptionGroup var selection: KeyOptions

    @Flag(help: "With --keys: only create the keys that the cluster lacks. Overwrite and delete none.")
    var onlyMissing = false

    @Flag(help: "With --keys: change the keys.")
    var yes = false

    @OptionGroup var connection: Connection
    @OptionGroup var log: LogOptions

    mutating func validate() throws {
        try from.validateAsSources()
        guard selection.filter.matchesAllNames else {
            if [out, node, data, config].allSatisfy({ $0 == nil }), !salvage { return }
            throw ValidationError(
                "--keys writes into a running cluster, so it does not go with --out, --node, --data, --config or --salvage")
        }
        guard !yes, !onlyMissing, selection.database == nil, connection.endpoint == nil else {
            throw ValidationError("--endpoint, --database, --only-missing and --yes need --keys")
        }
        guard out == nil else {
            guard node == nil, data == nil else { throw ValidationError("--out does not go with --node and --data") }
            return
        }
        node = node ?? Variable.node.text
        data = data ?? Variable.data.text
        if node == nil, !salvage { throw ValidationError("Missing expected argument '--node <node>'") }
        if data == nil { throw ValidationError("Missing expected argument '--data <data>'") }
    }

    private func restoreKeys(at point: RestorePoint) throws {
        let time = instant.absoluteTime(of: point)
        if let time, yes { printNow("if this is interrupted, run it again with --until \(time)") }
        let restore = try KeyRestore(selection.filter, restoresOnlyMissing: onlyMissing, into: connection.access)
        let loss = try PastKeys.with(from, at: point, requiring: completeness.keysThatMustBeComplete(selection.filter)) { saved in
            let plan = try restore.plan(from: saved)
            plan.lines.forEach(printNow)
            guard !plan.isEmpty else { return }
            guard yes else { return printNow("NOTHING HAS CHANGED: run it again with --yes" + (time.map { " and --until \($0)" } ?? "")) }
            try restore.execute(plan, from: saved)
        }
        if let loss { throw loss }
    }

    func run() throws {
        try log.use()
        let point = try instant.point
        guard selection.filter.matchesAllNames else { return try restoreKeys(at: point) }
        guard let data else {
            return try RestoreSource.writeBackup(
                of: from, point: point, salvages: salvage, requiring: completeness.keysThatMustBeComplete(.all), to: out ?? "",
                configurationPath: config)
        }
        func prepare(_ paths: [String]) throws -> NodeRestore {
            let source = try RestoreSource(paths, point: point, salvages: salvage, requiring: completeness.keysThatMustBeComplete(.all))
            let restore = try NodeRestore(source, configurationPath: config, nodeName: node, directory: data)
            if restore.hasOtherNodes, let until = instant.until, let time = instant.absoluteTime(of: point) {
                throw ExitFailure.usage("'\(until)' would be another instant for each node: give them all --until \(time)")
            }
            return restore
        }
        guard from == [StandardStream.path] else { return try prepare(from).run() }
        try StreamRestore.run(into: data, salvages: salvage) { try prepare([$0]) }
    }
}
