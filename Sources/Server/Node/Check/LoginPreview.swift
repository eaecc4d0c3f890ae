package import DecreeClusterFile
import DecreeGateway
package import DecreeSharding

/// Which clients a node would admit, given its files and the changes made with `ACL SETUSER`.
package struct LoginPreview {
    /// Whether clients need neither a password nor a certificate.
    package let isOpen: Bool
    /// Whether an ACL command has overridden the password that the files give `default`.
    package let isDefaultOverridden: Bool
    package let usesPasswordVariable: Bool

    package init(_ cluster: ClusterDescription, configurationPath: String, directory: String) throws(ExitFailure) {
        let users: Users
        let sources: [PasswordSource]
        do throws(ConfigurationProblem) {
            let text = try UsersText(of: cluster, at: configurationPath)
            users = try text?.users() ?? .unrestricted
            sources = try text?.passwordSources() ?? []
        } catch { throw .configuration("\(error)") }
        let changes = try NodeUsers.readStoredChanges(in: directory) ?? ACLUserChanges()
        isOpen = !cluster.needsClientCertificates && !changes.applied(to: users).needsLogin
        isDefaultOverridden = changes.overridesDefaultLogin(of: users)
        usesPasswordVariable = sources.contains(.environmentVariable(Secret.passwordVariable))
    }
}
