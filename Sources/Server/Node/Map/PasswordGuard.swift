package import DecreeGateway
package import DecreeSharding

/// Keeps a node from losing its password while it runs, by `ACL LOAD` or by a change of its files.
package struct PasswordGuard: Sendable {
    /// The cluster as the node runs it now. It may have grown beyond loopback.
    var cluster: ClusterDescription
    /// True for a single node without `--no-password`. It would not start with open users, unlike a node with a cluster file.
    private let needsPassword: Bool

    package init(_ cluster: ClusterDescription, needsPassword: Bool) {
        self.cluster = cluster
        self.needsPassword = needsPassword
    }

    /// The error for `ACL LOAD`. Nil if the users of the files may replace the current ones. It may look up the nodes' names.
    package func refusal(ofLoading files: Users, over current: Users) -> String? {
        guard opens(files, over: current) else { return nil }
        let exposed: Address? = cluster.nodes.map { $0.listening(for: $0.client) }.first { !PortCheck.isLoopback($0) }
        return exposed.map {
            "ERR everybody who reaches \($0) could read and write after ACL LOAD: give the user default a password in the files or by "
                + "DECREE_PASSWORD, or allow that first with ACL SETUSER default on nopass"
        }
    }

    /// Why the node does not take up changed files that would give it the users `next`. Nil if it does. Loopback is no exception, since the
    /// same files may be about to give the node other addresses.
    package func refusal(ofChangeTo next: Users, from current: Users) -> String? {
        guard opens(next, over: current) else { return nil }
        return "the node's files have lost its password, so everybody could read and write: add 'users: |' and below it "
            + "'user default on password-env=DECREE_PASSWORD ~* &* +@all' to each cluster file, or start the node with --no-password"
    }

    private func opens(_ next: Users, over current: Users) -> Bool {
        needsPassword && current.needsLogin && !next.needsLogin && !cluster.needsClientCertificates
    }
}

extension ClusterDescription {
    var needsClientCertificates: Bool { encryption.map { $0.clientsNeedCertificates && !$0.acceptsPlain } ?? false }
}
