/// What one slot of the log holds, with the ballot at which this replica accepted it.
package struct Entry: Hashable, Sendable {
    /// The ballot of the acceptance (an acceptor's *vbal* in The Part-Time Parliament).
    package var ballot: Ballot
    /// The leader's wall clock time when it first proposed this content. A later leader that proposes the content again keeps the time,
    /// unless it has to raise it so that timestamps never decrease along the log.
    package var stamp: Stamp
    package var content: Content

    package enum Content: Hashable, Sendable {
        /// Fills a gap, or is a new leader's own first entry.
        case noOperation
        /// A command for the state machine. Paxos does not interpret its bytes.
        case command([UInt8])
        /// A change of members. It takes effect α slots after this one.
        indirect case configuration(Configuration)
        /// A change of the replicated settings, in force from this slot on.
        indirect case settings(ReplicatedSettings)
    }

    package init(ballot: Ballot, stamp: Stamp, content: Content) {
        self.ballot = ballot
        self.stamp = stamp
        self.content = content
    }

    /// The entry's nominal size, for limits on memory, message size and flow control.
    package var byteCount: Int {
        switch content {
        case .noOperation: 32
        case .command(let bytes): 32 + bytes.count
        case .configuration(let configuration): 64 + configuration.members.count * 24
        case .settings: 64
        }
    }
}

extension [Entry] {
    var byteCount: Int { reduce(0) { $0 + $1.byteCount } }
}

package struct SlottedEntry: Hashable, Sendable {
    package let slot: Slot
    package var entry: Entry

    package init(slot: Slot, entry: Entry) {
        self.slot = slot
        self.entry = entry
    }
}
