package import DecreePaxos

/// The ledger, which holds the promise and the log. A failed write or sync ends the process; it never comes back as an event.
package protocol LedgerPort: AnyObject {
    /// Commits and syncs a write; answered by `ledgerCommitted`. At most one write is in flight at a time.
    func commit(_ write: LedgerWrite)
    /// Reads rows `from` to at most `through`, without a gap and at most `byteLimit` bytes; answered by `ledgerEntries`.
    func read(_ request: LedgerRead)
    /// Allows the ledger to delete its rows up to `upTo`. It does so along with later commits, or while it is idle: all in one go, but in
    /// small steps while the log is too large. It may delete only rows that the table holds durably (`durableUpTo`). Never answered.
    func compact(upTo: Slot, durableUpTo: Slot)
    /// Lets the log exceed its size limit by this many bytes, as long as the disk has ample free space. Never answered.
    func extendLog(byBytes count: Int)
}

extension LedgerPort {
    package func extendLog(byBytes count: Int) {}
}

package struct LedgerRead: Hashable, Sendable {
    package let token: UInt64
    package let from: Slot
    package let through: Slot
    package let byteLimit: Int

    package init(token: UInt64, from: Slot, through: Slot, byteLimit: Int) {
        self.token = token
        self.from = from
        self.through = through
        self.byteLimit = byteLimit
    }
}
