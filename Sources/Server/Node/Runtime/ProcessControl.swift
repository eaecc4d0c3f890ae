import DecreeClusterFile

/// What a node that has a process to itself can ask of that process.
package struct ProcessControl: Sendable {
    enum Request: Hashable, Sendable {
        case stop(reason: String)
        case fail(ExitFailure)
        case restart
        /// Start again as a cluster of one node.
        case recover
    }

    /// May be called on any thread.
    let request: @Sendable (Request) -> Void
    /// The report of this process's last recovery, or why that has failed.
    let recovery: Result<[String], ExitFailure>?
}
