/// What the command line says about a node's password.
package enum LoginRule: Sendable {
    /// The operator supplied a cluster file, and that file decides.
    case followsFiles
    /// A single node without `--no-password`.
    case keepsPassword
    /// A single node with `--no-password`.
    case mayBeOpen
}
