import ArgumentParser
import Foundation
import Node
import Operator

struct Serve: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run one node in the foreground, until SIGTERM or SIGINT.",
        discussion:
            "Without options: a cluster of one node on 127.0.0.1:6379, with its data in ./decree-data. decree apply can add nodes later.")

    @Option(help: "The cluster file, the same on every node. By default cluster.yaml in the directory.", completion: .file())
    var config: String?

    @Option(help: "The name of this node in the cluster file.")
    var node: String?

    @Option(help: "The directory that holds this node's replicas; made where there is none.", completion: .directory)
    var data: String?

    @Option(help: "The client port of a new cluster of one node; by default 6379.")
    var port: Int?

    @Option(help: ArgumentHelp("Take the cluster file from the node at this client address.", valueName: "host:port"))
    var join: String?

    @OptionGroup var login: Login

    @Option(
        help: ArgumentHelp("Threads for clients and shards, 1 to 64. By default one for every two cores, at most 16.", valueName: "count"))
    var eventLoops: Int?

    @Flag(help: ArgumentHelp("Stop, as on SIGTERM, when standard input ends.", visibility: .hidden))
    var untilInputEnds = false

    @Option(help: "How the log is written: text, or json with one object on each line.")
    var logFormat = LogSettings.Form.text

    @Option(help: "The least weight of what is written to the log.")
    var logLevel = LogSettings.Level.notice

    func validate() throws {
        let portMax: Int = 65_535 - SingleNode.peerPortDistance
        guard 1...portMax ~= port ?? 1 else {
            throw ValidationError("--port goes from 1 to \(portMax), so that the peer port above it exists")
        }
        guard config != nil || join != nil else { return }
        if port != nil { throw ValidationError("--port does not go with a cluster file, which has the ports") }
        if node == nil { throw ValidationError("Missing expected argument '--node <node>'") }
        if data == nil { throw ValidationError("Missing expected argument '--data <data>'") }
    }

    func run() async throws {
        let node: String = node ?? SingleNode.name
        let data: String = data ?? SingleNode.directory
        if config == nil, join == nil {
            let isNew: Bool = !FileManager.default.fileExists(atPath: data + "/cluster.yaml")
            let address: String = try SingleNode.prepare(data + "/cluster.yaml", node: node, port: port)
            printNow("\(node) starts on \(address). Its data and its cluster.yaml are in \(URL(fileURLWithPath: data).path)")
            if isNew {
                printNow(
                    "This is a new, empty cluster. A node that has lost its directory needs --join HOST:PORT and a new --data instead.")
            }
        }
        let config = config ?? data + "/cluster.yaml"
        if let join {
            try JoinedCluster(access: login.access(endpoint: join), nodeName: node).takeFile(to: config, directory: data) {
                LineOutput.standardError.write("decree: \($0)")
            }
        }
        try await NodeProcess.run(
            configurationPath: config, nodeName: node, directory: data, eventLoops: eventLoops, stopsWhenInputEnds: untilInputEnds,
            logSettings: LogSettings(form: logFormat, level: logLevel), restore: NodeRestore.recover)
    }
}

extension LogSettings.Form: ExpressibleByArgument {}
extension LogSettings.Level: ExpressibleByArgument {}
