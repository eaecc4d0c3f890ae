import DecreePaxos
import Synchronization

/// A table's turn for the first check of its rows after an upgrade. If the disk has space, a copy is checked: a read of the table
/// itself keeps its write-ahead log growing for that long. The turn ends with this value.
final class FirstCheck: Sendable {
    /// Elections and catching up come first.
    static let delay = TimeSpan.milliseconds(10_000)
    /// After an attempt that has failed.
    static let retryDelay = TimeSpan.milliseconds(600_000)

    private let registry: SnapshotRegistry

    /// Nil while another table has the turn.
    init?(_ registry: SnapshotRegistry) {
        guard !registry.isCheckingTable.exchange(true, ordering: .relaxed) else { return nil }
        self.registry = registry
    }

    deinit { registry.isCheckingTable.store(false, ordering: .relaxed) }
}
