import ArgumentParser
import Node
import Operator

struct Serve: AsyncParsableCommand {
    static let configuration = CommandConfiguration(abstract: "Run one node in the foreground, until SIGTERM or SIGINT.")

    @Option(help: "The cluster file, the same on every node. With --join, by default cluster.yaml in the directory.", completion: .file())
    var config: String?

    @Option(help: "The name of this node in the cluster file.")
    var node: String

    @Option(help: "The directory that holds this node's replicas; made where there is none.", completion: .directory)
    var data: String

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
        if config == nil, join == nil { throw ValidationError("Missing expected argument '--config <config>'") }
    }

    func run() async throws {
        let config = config ?? data + "/cluster.yaml"
        if let join {
            try JoinedCluster(access: login.access(endpoint: join), nodeName: node).takeFile(to: config, directory: data) {
                LineOutput.standardError.write("decree: \($0)")
            }
        }
        try await NodeProcess.run(
            configurationPath: config, nodeName: node, directory: data, eventLoops: eventLoops, stopsWhenInputEnds: untilInputEnds,
            logSettings: LogSettings(form: logFormat, level: logLevel))
    }
}

extension LogSettings.Form: ExpressibleByArgument {}
extension LogSettings.Level: ExpressibleByArgument {}
