package import DecreePaxos

/// The ledger, the file that holds the acceptor's promise and the log. A failed write or sync ends the process, so no event reports a
/// failure.
package protocol LedgerPort: AnyObject {
    /// Commits and syncs a write. The event `ledgerCommitted` follows. At most one write is in flight at a time.
    func commit(_ write: LedgerWrite)
    /// Reads consecutive log entries from slot `from`, and stops at `through` or at `byteLimit` bytes. The event `ledgerEntriesRead`
    /// follows.
    func read(_ request: LedgerReadRequest)
    /// Lets the ledger discard its log entries up to `upTo`. It does so in one go, along with a later commit or while it is idle. While the
    /// log exceeds its size limit it also discards later entries, in small steps, but only up to `durableUpTo`, which the table holds
    /// durably. No event follows.
    func compact(upTo: Slot, durableUpTo: Slot)
    /// Lets the log exceed its size limit by this many bytes, as long as the disk has ample free space. No event follows.
    func setExtraLogAllowance(bytes count: Int)
}

extension LedgerPort {
    package func setExtraLogAllowance(bytes count: Int) {}
}

package struct LedgerReadRequest: Hashable, Sendable {
    package let requestID: UInt64
    package let from: Slot
    package let through: Slot
    package let byteLimit: Int

    package init(requestID: UInt64, from: Slot, through: Slot, byteLimit: Int) {
        self.requestID = requestID
        self.from = from
        self.through = through
        self.byteLimit = byteLimit
    }
}
