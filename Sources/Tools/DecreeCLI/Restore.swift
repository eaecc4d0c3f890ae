import ArgumentParser
import DecreeBackup
import DecreeClient
import DecreeClusterFile
import DecreePaxos
import Foundation

struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Restore a backup into a node's directory. Run it for each node of the new cluster, before you start them.",
        discussion: """
            The new cluster may have other nodes and other shards. Its replicas never join those of the old one. With the logs of \
            decree backup --follow, or of stopped nodes, it can go back to any instant.
            """)

    @Option(
        help:
            "What decree backup made, - for its stream on standard input, or the directory of a stopped node. Repeat it for several nodes.",
        completion: .file())
    var from: [String]

    @Option(
        help: ArgumentHelp(
            "Go back to this instant: 2026-03-01T14:30:00Z, '10m ago', or what date prints. Without a zone it is in UTC.", valueName: "time"
        ))
    var until: String?

    @Option(
        help: ArgumentHelp("Go back to just before this entry. After a flush, the nodes log the value to use.", valueName: "shard:slot"))
    var before: String?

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

    @Flag(help: "Save what is intact in a damaged backup or in stopped nodes, although writes may be missing.")
    var salvage = false

    @OptionGroup var log: LogOptions

    mutating func validate() throws {
        _ = try point
        guard from.count == 1 || !from.contains(StandardStream.path) else {
            throw ValidationError("--from - does not go with another --from")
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

    private var point: RestorePoint {
        get throws {
            guard until == nil || before == nil else { throw ValidationError("--until does not go with --before") }
            if let until {
                let now: UInt64 = UInt64(Date().timeIntervalSince1970 * 1000)
                if let age = TimeText.age(until) { return .until(now - min(age, now)) }
                guard let time = TimeText.parse(until) else { throw ValidationError("--until \(TimeText.problem(until))") }
                return .until(time)
            }
            guard let parts = before?.split(separator: ":").map(String.init) else { return .end }
            guard parts.count <= 2, let slot = parts.last.flatMap({ Int64($0) }), slot > 0 else {
                throw ValidationError("--before takes a shard and a slot, as in shard1:4711")
            }
            return .before(shard: parts.dropLast().first, Slot(UInt64(slot)))
        }
    }

    func run() throws {
        try log.use()
        let point: RestorePoint = try point
        guard let data else {
            return try RestoreSource.writeBackup(of: from, point: point, salvages: salvage, to: out ?? "", configurationPath: config)
        }
        func prepare(_ paths: [String]) throws -> NodeRestore {
            let source: RestoreSource = try RestoreSource(paths, point: point, salvages: salvage)
            let restore: NodeRestore = try NodeRestore(source, configurationPath: config, nodeName: node, directory: data)
            if restore.hasOtherNodes, let until, TimeText.age(until) != nil, case .until(let time) = point {
                throw ExitFailure.usage("'\(until)' would be another instant for each node: give them all --until \(TimeText.of(time))")
            }
            return restore
        }
        guard from == [StandardStream.path] else { return try prepare(from).run() }
        try StreamRestore.run(into: data, salvages: salvage) { try prepare([$0]) }
    }
}
