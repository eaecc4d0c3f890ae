package import DecreeReplica
package import DecreeSQLite

/// The callbacks through which a replica's ledger, table and snapshot stores report results and problems. Each store calls them on its own
/// executor, and not on the event loop.
package struct StorageHandlers: Sendable {
    /// Receives the results of storage requests. Each store delivers its results in the order in which it got the requests.
    package let onCompletion: @Sendable (StorageEvent) -> Void
    /// Receives a fatal storage error, and ends the process with its message and exit code 74. The store that failed handles no further
    /// requests. Damage to a table or a ledger is not fatal: it is reported as the event `fileDamaged` instead.
    package let onFailure: @Sendable (StorageError) -> Void
    /// Receives a report that a write is blocked. The write continues by itself once the cause is gone.
    package let onStall: @Sendable (StorageStall) -> Void
    /// Receives one line about something that an operator should know of, such as a repair.
    package let onOperatorNotice: @Sendable (String) -> Void

    package init(
        onCompletion: @escaping @Sendable (StorageEvent) -> Void, onFailure: @escaping @Sendable (StorageError) -> Void,
        onStall: @escaping @Sendable (StorageStall) -> Void, onOperatorNotice: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.onCompletion = onCompletion
        self.onFailure = onFailure
        self.onStall = onStall
        self.onOperatorNotice = onOperatorNotice
    }
}
