import ArgumentParser
import DecreeLaunch

/// The options that name a node on this machine.
struct NodeOptions: ParsableArguments {
    @Option(help: "The cluster file, the same on every node. By default cluster.yaml in the directory.", completion: .file())
    private var config: String?

    @Option(help: "The name of this node in the cluster file.")
    private var node: String?

    @Option(help: "The directory that holds this node's replicas. decree serve creates it if needed.", completion: .directory)
    private var data: String?

    var configurationPath: String? { config ?? Variable.config.text }
    var name: String? { node ?? Variable.node.text }
    var directory: String? { data ?? Variable.data.text }

    var local: LocalNode { LocalNode(configurationPath: configurationPath, name: name, directory: directory) }
}
