package import DecreeSharding

/// Loading for the command line: an error in the file ends the command.
extension ClusterFile {
    package static func cluster(at path: String) throws(ExitFailure) -> ClusterDescription {
        do { return try load(path: path) } catch { throw .configuration("\(error)") }
    }

    /// Loads the cluster, and looks up the node with this name.
    package static func clusterAndNode(
        at path: String, named name: String
    ) throws(ExitFailure) -> (cluster: ClusterDescription, node: NodeDescription) {
        let cluster = try cluster(at: path)
        return (cluster, try node(named: name, in: cluster, of: path))
    }

    package static func node(named name: String, in cluster: ClusterDescription, of path: String) throws(ExitFailure) -> NodeDescription {
        guard let node = cluster.node(named: name) else {
            let names = cluster.nodes.map(\.name).joined(separator: ", ")
            throw .configuration("\(path) has no node '\(name)': the nodes are \(names)")
        }
        return node
    }
}
