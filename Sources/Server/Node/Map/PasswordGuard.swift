package import Gateway
package import Sharding

/// Keeps `ACL LOAD` from opening a cluster to the network, when its only password came from `ACL SETUSER`.
package struct PasswordGuard: Sendable {
    /// Whether the operator has allowed clients without a password.
    package enum Consent: Sendable {
        /// `--no-password`
        case given
        /// A single node without that option. It would not start with open users.
        case absent
        /// A node with a cluster file. A line with `nopass` is consent, and a file without users is not.
        case byFiles
    }

    private let cluster: ClusterDescription
    private let consent: Consent

    package init(_ cluster: ClusterDescription, _ consent: Consent) {
        self.cluster = cluster
        self.consent = consent
    }

    /// The error for `ACL LOAD`. Nil if the users of the files may replace the current ones. It may look up the nodes' names.
    package func refusal(ofLoading files: Users, over current: Users) -> String? {
        let hasConsent: Bool = consent == .given || consent == .byFiles && !files.isOpen
        guard current.needsLogin, !files.needsLogin, !hasConsent, !cluster.needsClientCertificates else { return nil }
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
