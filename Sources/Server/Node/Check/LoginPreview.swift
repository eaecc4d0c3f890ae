package import DecreeClusterFile
import DecreeGateway
package import DecreeSharding

/// Which clients a node would let in, by its files and the changes of `ACL SETUSER`.
package struct LoginPreview {
    /// A client needs neither a password nor a certificate.
    package let isOpen: Bool
    /// The password of `default` does not follow the files.
    package let isDefaultOverridden: Bool
    package let usesPasswordVariable: Bool

    package init(_ cluster: ClusterDescription, configurationPath: String, directory: String) throws(ExitFailure) {
        let users: Users
        let sources: [PasswordSource]
        do throws(ConfigurationProblem) {
            let text: UsersText? = try UsersText(of: cluster, at: configurationPath)
            users = try text?.users() ?? .unrestricted
            sources = try text?.passwordSources() ?? []
        } catch { throw .configuration("\(error)") }
        let changes = try NodeUsers.copy(in: directory) ?? UserChanges()
        isOpen = !cluster.needsClientCertificates && !changes.applied(to: users).needsLogin
        isDefaultOverridden = changes.overridesDefaultLogin(of: users)
        usesPasswordVariable = sources.contains(.environmentVariable(Secret.passwordVariable))
    }
}
