package import DecreeRows

/// A stream with its groups, independent of how it is stored.
package struct WholeStream: Hashable, Sendable {
    package struct Entry: Hashable, Sendable {
        package let id: StreamID
        /// Fields and values, alternating.
        package let fields: [Bytes]

        package init(id: StreamID, fields: [Bytes]) {
            self.id = id
            self.fields = fields
        }
    }

    /// An entry that a consumer got and has not acknowledged.
    package struct Delivery: Hashable, Sendable {
        package let id: StreamID
        package let time: UInt64
        package let count: UInt64

        package init(id: StreamID, time: UInt64, count: UInt64) {
            self.id = id
            self.time = time
            self.count = count
        }
    }

    package struct Consumer: Hashable, Sendable {
        package let name: Bytes
        package let lastSeenAt: UInt64
        /// When the consumer last received an entry; 0 if never.
        package let lastActiveAt: UInt64
        /// The consumer's total number of pending entries. `pending` may list only the first ones.
        package let pendingCount: UInt64
        package let pending: [Delivery]

        package init(name: Bytes, lastSeenAt: UInt64, lastActiveAt: UInt64, pendingCount: UInt64, pending: [Delivery]) {
            self.name = name
            self.lastSeenAt = lastSeenAt
            self.lastActiveAt = lastActiveAt
            self.pendingCount = pendingCount
            self.pending = pending
        }
    }

    package struct Group: Hashable, Sendable {
        package let name: Bytes
        package let last: StreamID
        /// How many entries the group has read; nil if that is unknown.
        package let entriesRead: UInt64?
        /// How many entries the group has not read yet; nil if that is unknown.
        package let lag: UInt64?
        package let consumers: [Consumer]

        package init(name: Bytes, last: StreamID, entriesRead: UInt64?, lag: UInt64?, consumers: [Consumer]) {
            self.name = name
            self.last = last
            self.entriesRead = entriesRead
            self.lag = lag
            self.consumers = consumers
        }
    }

    package let last: StreamID
    /// The highest entry ID that was deleted.
    package let maxDeletedID: StreamID
    package let entriesAdded: UInt64
    package var entries: [Entry]
    package var groups: [Group]

    package init(last: StreamID, maxDeletedID: StreamID, entriesAdded: UInt64, entries: [Entry] = [], groups: [Group] = []) {
        self.last = last
        self.maxDeletedID = maxDeletedID
        self.entriesAdded = entriesAdded
        self.entries = entries
        self.groups = groups
    }

    /// Whether the stream is valid: its entries' IDs ascend and do not exceed `last`, and no name or pending entry is repeated.
    package var isConsistent: Bool {
        let ids = entries.map(\.id)
        return zip(ids, ids.dropFirst()).allSatisfy { $0 < $1 } && (ids.last ?? .zero) <= last && Self.areUnique(groups.map(\.name))
            && groups.allSatisfy { group in
                Self.areUnique(group.consumers.map(\.name)) && Self.areUnique(group.consumers.flatMap(\.pending).map(\.id))
            }
    }

    private static func areUnique(_ values: [some Hashable]) -> Bool { Set(values).count == values.count }
}
