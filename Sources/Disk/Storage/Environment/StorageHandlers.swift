package import DecreeReplica
package import DecreeSQLite

/// The callbacks to which a replica's stores report. The stores call them on their executors.
package struct StorageHandlers: Sendable {
    /// Receives completions. Those of one store come in the order of its calls.
    package let completed: @Sendable (StorageEvent) -> Void
    /// Ends the process with exit code 74 and the error's line. Afterwards the store does nothing and answers nothing. Damage to a table
    /// is the event `tableDamaged` instead.
    package let failed: @Sendable (StorageError) -> Void
    /// Receives a report that a write waits. The write continues by itself once the obstacle is gone.
    package let stalled: @Sendable (StorageStall) -> Void
    /// Receives one line about something that an operator should know of, such as a repair.
    package let noticed: @Sendable (String) -> Void

    package init(
        completed: @escaping @Sendable (StorageEvent) -> Void, failed: @escaping @Sendable (StorageError) -> Void,
        stalled: @escaping @Sendable (StorageStall) -> Void, noticed: @escaping @Sendable (String) -> Void = { _ in }
    ) {
        self.completed = completed
        self.failed = failed
        self.stalled = stalled
        self.noticed = noticed
    }
}
