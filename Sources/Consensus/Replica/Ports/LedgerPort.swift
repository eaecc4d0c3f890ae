package import DecreePaxos

/// The ledger, the file that holds the acceptor's promise and the log. A failed write or sync ends the process, so no event reports a
/// failure.
package protocol LedgerPort: AnyObject {
    /// Commits and syncs a write. The event `ledgerCommitted` follows. At most one write is in flight at a time.
    func commit(_ write: LedgerWrite)
    /// Reads consecutive log entries from slot `from`, up to `through` or `byteLimit` bytes. The event `ledgerEntriesRead` follows.
    func read(_ request: LedgerReadRequest)
    /// Lets the ledger delete its log entries up to `upTo`, all together, during a later commit or while it is idle. While the log exceeds
    /// its size limit, the ledger also deletes later entries, a few at a time. It never goes beyond `durableUpTo`, the slot up to which the
    /// table is durable. No event follows.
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
