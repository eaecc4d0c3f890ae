import DecreeClient
package import DecreeClusterFile
import DecreeNode
import DecreeSharding

/// A node on this machine, as `decree serve` finds it.
package struct LocalNode {
    package let configurationPath: String
    package let name: String
    package let directory: String

    private static let pingTimeoutSeconds: Int = 5

    /// Each nil argument gets the default that `decree serve` uses without a cluster file.
    package init(configurationPath: String?, name: String?, directory: String?) {
        self.name = name ?? "node1"
        self.directory = directory ?? "decree-data"
        self.configurationPath = configurationPath ?? self.directory + "/cluster.yaml"
    }

    /// The address for commands on this machine. With TLS it is the one that the node's certificate names.
    package func endpoint() throws(ExitFailure) -> String {
        let preview = try preview()
        return Self.connectableAddress(preview.cluster.encryption == nil ? preview.listeningAddress : preview.node.client).description
    }

    /// Pings the node, and returns the address at which it answered. An error that demands a login or TLS counts as an answer.
    package func ping() throws(ExitFailure) -> String {
        let address = Self.connectableAddress(try preview().listeningAddress)
        do throws(QueryError) {
            _ = try NodeClient(address, NodeAccess(endpoint: address.description)).ask(["PING"], timeoutSeconds: Self.pingTimeoutSeconds)
        } catch {
            guard error.serverReplied else { throw .unavailable("\(error)") }
        }
        return address.description
    }

    /// Warns if DECREE_PASSWORD is set but has no effect. Setting it is enough to protect a single node, but not one with a cluster file.
    package func warnOfUnusedPassword() {
        guard (try? Secret.readEnvironment(Secret.passwordVariable)) != nil, let cluster = try? preview().cluster, cluster.users == nil,
            (try? LoginPreview(cluster, configurationPath: configurationPath, directory: directory))?.isOpen == true
        else { return }
        printWarning("DECREE_PASSWORD does not protect this node: \(configurationPath) needs a user with password-env=DECREE_PASSWORD")
    }

    func preview() throws(ExitFailure) -> NodePreview {
        try NodePreview(configurationPath: configurationPath, nodeName: name, directory: directory)
    }

    private static func connectableAddress(_ address: Address) -> Address {
        let loopback = ["0.0.0.0": "127.0.0.1", "::": "::1"]
        return Address(host: loopback[address.host] ?? address.host, port: address.port)
    }
}
