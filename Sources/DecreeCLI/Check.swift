import ArgumentParser
import Node
import Operator

struct Check: ParsableCommand {
    static let configuration = CommandConfiguration(
        abstract: "Say whether a cluster file is sound, and whether a node would start with it on this machine.",
        discussion: """
            One line for each finding; nothing is changed. It ends with 0 if the node would start, otherwise with the exit code that the node would \
            have. Run it as the user that the node runs as.
            """)

    @Option(help: "The cluster file.", completion: .file())
    var config: String

    @Option(help: "The name of a node in it: check this machine's ports and limits for the node, too.")
    var node: String?

    @Option(help: "The node's directory: whose it is, and whether its disk has room.", completion: .directory)
    var data: String?

    func validate() throws {
        guard data == nil || node != nil else { throw ValidationError("--data needs --node: whose directory is it to be?") }
    }

    func run() throws {
        let check = StartCheck(configurationPath: config, nodeName: node, directory: data)
        for finding in check.findings { printNow("\(finding)") }
        if check.exitCode != 0 { throw ExitCode(check.exitCode) }
    }
}
