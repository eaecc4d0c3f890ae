package import Gateway
package import Sharding

/// Keeps `ACL LOAD` from opening a single node to the network, when its only password came from `ACL SETUSER`.
package struct PasswordGuard: Sendable {
    private let cluster: ClusterDescription
    /// True for a single node without `--no-password`. It would not start with open users, unlike a node with a cluster file.
    private let needsPassword: Bool

    package init(_ cluster: ClusterDescription, needsPassword: Bool) {
        self.cluster = cluster
        self.needsPassword = needsPassword
    }

    /// The error for `ACL LOAD`. Nil if the users of the files may replace the current ones. It may look up the nodes' names.
    package func refusal(ofLoading files: Users, over current: Users) -> String? {
        guard needsPassword, current.needsLogin, !files.needsLogin, !cluster.needsClientCertificates else { return nil }
        let exposed: Address? = cluster.nodes.map { $0.listening(for: $0.client) }.first { !PortCheck.isLoopback($0) }
        return exposed.map {
            "ERR everybody who reaches \($0) could read and write after ACL LOAD: give the user default a password in the files or by "
                + "DECREE_PASSWORD, or allow that first with ACL SETUSER default on nopass"
        }
    }
}

extension ClusterDescription {
    var needsClientCertificates: Bool { encryption.map { $0.clientsNeedCertificates && !$0.acceptsPlain } ?? false }
}
