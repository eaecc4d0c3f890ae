import DecreeClusterFile

/// Lets a node that runs in its own process ask that process to stop or restart it.
package struct ProcessControl: Sendable {
    enum Request: Hashable, Sendable {
        case stop(reason: String)
        case fail(ExitFailure)
        case restart
        /// Restart as a single-node cluster.
        case recover
    }

    /// Sends a request to the process. May be called on any thread.
    let request: @Sendable (Request) -> Void
    /// The report of this process's last recovery, or why it failed.
    let recovery: Result<[String], ExitFailure>?
}
