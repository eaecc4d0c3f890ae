package import DecreeClusterFile
package import DecreeSharding

/// The configuration with which a node starts: its cluster file, together with its copy of the map.
package struct NodePreview {
    package let cluster: ClusterDescription
    package let node: NodeDescription

    package init(configurationPath: String, nodeName: String, directory: String) throws(ExitFailure) {
        let configuration = try NodeConfiguration(path: configurationPath, nodeName: nodeName, directory: directory)
        cluster = configuration.cluster
        node = configuration.node
    }

    package var listeningAddress: Address { node.listenAddress(for: node.client) }
}
