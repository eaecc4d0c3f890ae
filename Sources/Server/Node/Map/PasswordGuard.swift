import DecreeClusterFile
package import DecreeGateway
package import DecreeSharding

/// Keeps a node from serving the network without a password by accident: at its start, by `ACL LOAD`, or by a change of its files.
package struct PasswordGuard: Sendable {
    /// The cluster that the node currently runs with. It may have gained non-loopback addresses since the start.
    var cluster: ClusterDescription
    let login: PasswordPolicy

    package init(_ cluster: ClusterDescription, login: PasswordPolicy) {
        self.cluster = cluster
        self.login = login
    }

    /// Why the cluster must not run with these files, or nil if it may. `users` is `files` plus the changes made with `ACL SETUSER`.
    package func refusal(ofRunningWith files: Users, users: Users) -> String? {
        guard login != .allowsNoPassword, files.hasNoConfiguredUsers, !users.needsLogin, let address = cluster.exposedAddress else {
            return nil
        }
        return "the cluster file has no users, so everybody who reaches \(address) could read and write: add 'users: |', and below it "
            + "'user default on password-env=DECREE_PASSWORD ~* &* +@all'. To allow open access, write nopass in place of the password"
    }

    func checkRunning(with files: Users, users: Users) throws(ExitFailure) {
        if let refusal = refusal(ofRunningWith: files, users: users) { throw .configuration(refusal) }
    }

    /// The error for `ACL LOAD`, or nil if the files' users may replace the current ones. May do DNS lookups.
    package func refusal(ofLoading files: Users, over current: Users) -> String? {
        guard dropsPassword(files, over: current) else {
            return current.needsLogin ? refusal(ofRunningWith: files, users: files).map { "ERR \($0)" } : nil
        }
        let exposed = cluster.nodes.map { $0.listenAddress(for: $0.client) }.first { !PortCheck.isLoopback($0) }
        return exposed.map {
            "ERR everybody who reaches \($0) could read and write after ACL LOAD: give the user default a password in the files or by "
                + "DECREE_PASSWORD, or allow that first with ACL SETUSER default on nopass"
        }
    }

    /// Why the node refuses to change its users to `next`, or nil if it accepts them. Even a node that listens only on loopback refuses,
    /// since the same change of the files may be about to give it other addresses.
    package func refusal(ofChangeTo next: Users, from current: Users) -> String? {
        guard dropsPassword(next, over: current) else { return nil }
        return "the node's files have lost its password, so everybody could read and write: add 'users: |' and below it "
            + "'user default on password-env=DECREE_PASSWORD ~* &* +@all' to each cluster file, or start the node with --no-password"
    }

    /// Whether `next` would drop the password of a node that runs without `--config`. Such a node needs `--no-password` for that, even if
    /// its files say `nopass`.
    private func dropsPassword(_ next: Users, over current: Users) -> Bool {
        login == .requiresPassword && current.needsLogin && !next.needsLogin && !cluster.needsClientCertificates
    }
}
