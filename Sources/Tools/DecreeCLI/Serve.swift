import ArgumentParser
import DecreeBackup
import DecreeClusterFile
import DecreeLaunch
import DecreeNode
import DecreeStatus
import DecreeSockets

struct Serve: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Run one node in the foreground, until SIGTERM or SIGINT.",
        discussion: """
            Without options: a cluster of one node on 127.0.0.1:6379, with its data in ./decree-data. It remembers its addresses and ports for later starts. decree apply can add nodes. \
            Variables stand in for all options but --join and those of TLS: DECREE_HTTP_PORT for --http-port, and so on.
            """)

    @OptionGroup var node: NodeOptions

    @OptionGroup var single: SingleNodeOptions

    @Option(help: ArgumentHelp("Take the cluster file from the node at this client address.", valueName: "host:port"))
    var join: String?

    @OptionGroup var login: Login

    @Option(
        help: ArgumentHelp("Threads for clients and shards, 1 to 64. By default one for every two cores, at most 16.", valueName: "count"))
    var eventLoops: Int?

    @Flag(help: ArgumentHelp("Stop, as on SIGTERM, when standard input ends.", visibility: .hidden))
    var untilInputEnds = false

    @OptionGroup var log: LogOptions

    @Option(help: "The lowest level that is logged. By default notice.")
    var logLevel: LogSettings.Level?

    private var isSingleNode: Bool { node.configurationPath == nil && join == nil }

    func run() async throws {
        let logSettings = LogSettings(form: try log.use(), level: try Variable.logLevel.value(unless: logLevel) ?? .notice)
        let loopCount = try Variable.eventLoops.value(unless: eventLoops)
        if let loopCount { try RunningNode.validate(loopCount: loopCount) }
        guard node.directory != "" else { throw ExitFailure.usage("--data is empty: name the node's directory") }
        do { try InheritedSockets.adopt() } catch { throw ExitFailure.configuration("\(error)") }
        let local = node.local
        if isSingleNode {
            single.exportPassword()
            try SingleNode(local, try single.settings()).prepare()
        } else {
            try checkOptionsForFile()
        }
        if let join {
            try ClusterJoin(access: login.access(endpoint: join), nodeName: local.name)
                .fetchFile(to: local.configurationPath, directory: local.directory) {
                    LineOutput.standardError.write(LogLine.json($0) ?? "decree: \($0)")
                }
        }
        if !isSingleNode { local.warnOfUnusedPassword() }
        let rule: PasswordPolicy =
            try !isSingleNode ? .decidedByClusterFile : single.settings().login == .open ? .allowsNoPassword : .requiresPassword
        try await NodeProcess.run(
            configurationPath: local.configurationPath, nodeName: local.name, directory: local.directory, eventLoops: loopCount,
            stopsWhenInputEnds: untilInputEnds, logSettings: logSettings, login: rule, restore: NodeRestore.recover)
    }

    /// Throws if the options do not fit a start with a cluster file. Environment variables for a single node are tolerated, since a
    /// container image sets some of them for all containers.
    private func checkOptionsForFile() throws(ExitFailure) {
        if let option = single.firstGivenOption {
            throw .usage("\(option) does not go with a cluster file, which has the ports and the users")
        }
        if node.name == nil { throw .usage("a cluster file needs this node's name: give --node or DECREE_NODE") }
        if node.directory == nil { throw .usage("a cluster file needs this node's directory: give --data or DECREE_DATA") }
    }
}
