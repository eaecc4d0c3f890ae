import ArgumentParser
import DecreeClient
import DecreeClusterFile
import DecreeNode

struct Check: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Check whether a cluster file is valid, and whether a node would start with it on this machine.",
        discussion: """
            It prints a line for each finding, and changes nothing. It exits with 0 if the node would start, otherwise with the exit code that the node would \
            have. A certificate that other nodes would refuse is an error too. Run it as the user that the node runs as.
            """)

    @Option(help: "The cluster file. Without it, the command reads DECREE_CONFIG, DECREE_NODE and DECREE_DATA.", completion: .file())
    var config: String?

    @Option(help: "The name of a node in it: check this machine's ports and limits for the node, too.")
    var node: String?

    @Option(help: "The node's directory: check its owner and its free space, too.", completion: .directory)
    var data: String?

    mutating func validate() throws {
        // Use the environment only without `--config`: it describes one node, which another cluster file may not have.
        if config == nil {
            config = Variable.config.text
            node = node ?? Variable.node.text
            if node != nil { data = data ?? Variable.data.text }
        }
        guard data == nil || node != nil else { throw ValidationError("--data needs --node") }
    }

    func run() async throws {
        guard let config else { throw ExitFailure.usage("name the cluster file with --config or DECREE_CONFIG") }
        var check = StartCheck(configurationPath: config, nodeName: node, directory: data)
        await check.addAccessFindings(configurationPath: config, nodeName: node)
        for finding in check.findings { printNow("\(finding)") }
        if check.exitCode != 0 { throw ExitCode(check.exitCode) }
    }
}
