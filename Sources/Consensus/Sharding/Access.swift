/// How connections are encrypted.
package struct EncryptionSettings: Hashable, Sendable {
    /// The folder with the certificates, as the cluster file names it.
    package let folder: String
    /// Others may also connect without encryption. So a running cluster can migrate to TLS node by node.
    package let acceptsPlain: Bool
    /// Clients have to show a certificate of the cluster's authority.
    package let clientsNeedCertificates: Bool

    package init(folder: String, acceptsPlain: Bool, clientsNeedCertificates: Bool) {
        self.folder = folder
        self.acceptsPlain = acceptsPlain
        self.clientsNeedCertificates = clientsNeedCertificates
    }
}

/// Where the users are defined, in the form of Redis's ACL files.
package enum UsersSource: Hashable, Sendable {
    /// In the cluster file, whose line `firstLine` has the text's first.
    case text(String, firstLine: Int)
    /// In a file of their own, as the cluster file names it.
    case file(String)
}
