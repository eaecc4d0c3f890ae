package import DecreeReplica
package import DecreeSQLite

/// The callbacks to which a replica's stores report. The stores call them on their executors.
package struct StorageHandlers: Sendable {
    /// Receives the results of storage requests. A store delivers them in the order of its requests.
    package let onCompletion: @Sendable (StorageEvent) -> Void
    /// Receives a fatal error, and ends the process with its message and exit code 74. Afterwards the store does nothing and answers
    /// nothing. Damage to a table is not fatal: it is reported as the event `tableDamaged` instead.
    package let onFailure: @Sendable (StorageError) -> Void
    /// Receives a report that a write is blocked. The write continues by itself once the cause is gone.
    package let onStall: @Sendable (StorageStall) -> Void
    /// Receives one line about something that an operator should know of, such as a repair.
    package let onNotice: @Sendable (String) -> Void

    package init(
        onCompletion: @escaping @Sendable (StorageEvent) -> Void, onFailure: @escaping @Sendable (StorageError) -> Void,
        onStall: @escaping @Sendable (StorageStall) -> Void, onNotice: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.onCompletion = onCompletion
        self.onFailure = onFailure
        self.onStall = onStall
        self.onNotice = onNotice
    }
}
