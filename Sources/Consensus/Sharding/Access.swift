/// How connections are encrypted.
package struct EncryptionSettings: Hashable, Sendable {
    /// The path of the folder with the TLS certificates, as written in the cluster file.
    package let folder: String
    /// Whether unencrypted connections are accepted too. This lets a running cluster migrate to TLS node by node.
    package let acceptsPlaintext: Bool
    /// Whether clients have to present a certificate from the cluster's certificate authority.
    package let clientsNeedCertificates: Bool

    package init(folder: String, acceptsPlaintext: Bool, clientsNeedCertificates: Bool) {
        self.folder = folder
        self.acceptsPlaintext = acceptsPlaintext
        self.clientsNeedCertificates = clientsNeedCertificates
    }
}

/// Where the users are defined, in the form of Redis's ACL files.
package enum UsersSource: Hashable, Sendable {
    /// Inline in the cluster file, starting at line `firstLine`.
    case text(String, firstLine: Int)
    /// In a separate file, whose path is given in the cluster file.
    case file(String)
}
