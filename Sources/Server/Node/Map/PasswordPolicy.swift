/// What the command line says about a node's password.
package enum PasswordPolicy: Sendable {
    /// The operator supplied a cluster file, and that file decides.
    case decidedByClusterFile
    /// A single node without `--no-password`.
    case requiresPassword
    /// A single node with `--no-password`.
    case allowsNoPassword
}
