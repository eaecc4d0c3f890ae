import DecreeClusterFile
import DecreeGateway
import DecreeSharding
import DecreeStorage
import Glibc

/// Records which protections, such as users and TLS, a node has had. If one is removed from the files by mistake, a running node keeps it,
/// and this record lets the next start detect the loss (docs/security.md, "Dropping a protection").
///
/// Each protection is an empty file in the node's directory, so a full disk or a damaged block can't change the record.
struct ProtectionMarkers: Sendable {
    enum Kind: String {
        case users = "had-users"
        case encryption = "had-tls"
        case clientCertificates = "had-client-certificates"
        /// This node is protected, in the sense of `ClusterProtection`. `NodeProtection` manages this marker and the next.
        case nodeProtection = "node-was-protected"
        case clusterProtection = "cluster-is-protected"
    }

    static let markerWriteFailureText = "a later start would not notice if the node's files lost their users or tls"

    let directory: String

    /// Throws if the node had users before, and would now be open although its files do not explicitly allow that. `users` is `files` plus
    /// the changes made with `ACL SETUSER`.
    /// - Parameter hasHadUsers: whether the running node remembers having had users, in case writing the marker failed.
    func checkUsers(files: Users, users: Users, hasHadUsers: Bool = false) throws(ExitFailure) {
        guard files.hasNoConfiguredUsers, !users.needsLogin, hasHadUsers || hasMarker(.users) else { return }
        throw lostProtectionError(
            .users, "lost their users, so everybody could read and write",
            "To let everybody in, write 'user default on nopass ~* &* +@all'")
    }

    func checkEncryption(_ settings: EncryptionSettings?, users: Users) throws(ExitFailure) {
        guard let settings else {
            guard hasMarker(.encryption) else { return }
            throw lostProtectionError(
                .encryption, "lost tls:, so anybody could act as a node", "To do without, start the node once with 'plain: accept' in tls:")
        }
        guard !settings.acceptsPlaintext, !settings.clientsNeedCertificates, !users.needsLogin, hasMarker(.clientCertificates) else {
            return
        }
        throw lostProtectionError(
            .clientCertificates, "lost 'clients: certified', so everybody could read and write", "To do without, give default a password")
    }

    func record(files: Users) throws(ExitFailure) { try record(.users, isInForce: files.hasAnyAccessRestriction) }

    func record(_ settings: EncryptionSettings?) throws(ExitFailure) {
        try record(.encryption, isInForce: settings?.acceptsPlaintext == false)
        try record(.clientCertificates, isInForce: settings?.acceptsPlaintext == false && settings?.clientsNeedCertificates == true)
    }

    func record(_ kind: Kind, isInForce: Bool) throws(ExitFailure) {
        guard hasMarker(kind) != isInForce else { return }
        if isInForce { return try OutputFile.write("", to: path(kind)) }
        guard unlink(path(kind)) == 0 else { throw OutputFile.failure("delete", path(kind)) }
        try OutputFile.syncDirectory(of: path(kind))
    }

    func hasMarker(_ kind: Kind) -> Bool { FileLookup.mayExist(path(kind)) }

    private func path(_ kind: Kind) -> String { "\(directory)/\(ClusterDescription.mapName)/\(kind.rawValue)" }

    private func lostProtectionError(_ kind: Kind, _ loss: String, _ advice: String) -> ExitFailure {
        .configuration("the node's files have \(loss): put that back. \(advice), or delete \(path(kind)) and start the node")
    }
}
