import ArgumentParser
import Operator
import Paxos

struct Restore: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Make a node's directory of a backup: once for each node of a new cluster, before any of them is started.",
        discussion: """
            The new cluster may have other nodes and other shards. Its replicas can't be taken for those of the old one. With the logs of \
            decree backup --follow, or of stopped nodes, it can go back to any instant.
            """)

    @Option(help: "What decree backup made, or the directory of a stopped node. Repeat it for several nodes.", completion: .file())
    var from: [String]

    @Option(help: ArgumentHelp("Go back to this instant, as in 2026-03-01T14:30:00Z. Without an offset it is in UTC.", valueName: "time"))
    var until: String?

    @Option(help: ArgumentHelp("Go back to just before this entry. A node's log names the one of a flush.", valueName: "shard:slot"))
    var before: String?

    @Option(help: "The new cluster's file. By default that of the backup, which the directory then gets.", completion: .file())
    var config: String?

    @Option(help: "The name of the node in it.")
    var node: String?

    @Option(
        help: "The node's directory; must not be there yet, or be empty, or hold a restore that did not finish.", completion: .directory)
    var data: String?

    @Option(help: ArgumentHelp("Make a plain backup of that instant in this new directory, instead of a node.", valueName: "directory"))
    var out: String?

    func validate() throws {
        _ = try point
        guard out == nil else {
            guard node == nil, data == nil else { throw ValidationError("--out does not go with --node and --data") }
            return
        }
        if node == nil { throw ValidationError("Missing expected argument '--node <node>'") }
        if data == nil { throw ValidationError("Missing expected argument '--data <data>'") }
    }

    private var point: RestorePoint {
        get throws {
            guard until == nil || before == nil else { throw ValidationError("--until does not go with --before") }
            if let until {
                guard let time = TimeText.parse(until) else { throw ValidationError("--until takes a time such as 2026-03-01T14:30:00Z") }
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
        let source: RestoreSource = try RestoreSource(from, point: try point)
        guard let node, let data else { return try source.writeBackup(to: out ?? "", configurationPath: config) }
        try NodeRestore(source, configurationPath: config, nodeName: node, directory: data).run()
    }
}
