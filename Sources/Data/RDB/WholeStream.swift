package import Rows

/// A stream with its groups, independent of how it is stored.
package struct WholeStream: Hashable, Sendable {
    package struct Entry: Hashable, Sendable {
        package let id: StreamID
        /// Fields and values, alternating.
        package let fields: [Bytes]

        package init(id: StreamID, fields: [Bytes]) { (self.id, self.fields) = (id, fields) }
    }

    /// An entry that a consumer got and has not acknowledged.
    package struct Delivery: Hashable, Sendable {
        package let id: StreamID
        package let time: UInt64
        package let count: UInt64

        package init(id: StreamID, time: UInt64, count: UInt64) { (self.id, self.time, self.count) = (id, time, count) }
    }

    package struct Consumer: Hashable, Sendable {
        package let name: Bytes
        package let seenAt: UInt64
        /// When it last got an entry; 0 if never.
        package let activeAt: UInt64
        /// `pending` may list only the first ones.
        package let pendingCount: UInt64
        package let pending: [Delivery]

        package init(name: Bytes, seenAt: UInt64, activeAt: UInt64, pendingCount: UInt64, pending: [Delivery]) {
            (self.name, self.seenAt, self.activeAt) = (name, seenAt, activeAt)
            (self.pendingCount, self.pending) = (pendingCount, pending)
        }
    }

    package struct Group: Hashable, Sendable {
        package let name: Bytes
        package let last: StreamID
        /// Nil if it is unknown.
        package let readCount: UInt64?
        /// How many entries the group has not read yet; nil if that is unknown.
        package let lag: UInt64?
        package let consumers: [Consumer]

        package init(name: Bytes, last: StreamID, readCount: UInt64?, lag: UInt64?, consumers: [Consumer]) {
            (self.name, self.last, self.readCount, self.lag, self.consumers) = (name, last, readCount, lag, consumers)
        }
    }

    package let last: StreamID
    /// The highest ID that was removed.
    package let removed: StreamID
    /// The number of entries that were ever added.
    package let addedCount: UInt64
    package var entries: [Entry]
    package var groups: [Group]

    package init(last: StreamID, removed: StreamID, addedCount: UInt64, entries: [Entry] = [], groups: [Group] = []) {
        (self.last, self.removed, self.addedCount, self.entries, self.groups) = (last, removed, addedCount, entries, groups)
    }

    /// Whether it can be stored: the IDs of its entries ascend up to the last ID, and no name or pending entry is repeated.
    package var isConsistent: Bool {
        let ids = entries.map(\.id)
        return zip(ids, ids.dropFirst()).allSatisfy { $0 < $1 } && (ids.last ?? .zero) <= last && Self.areUnique(groups.map(\.name))
            && groups.allSatisfy { group in
                Self.areUnique(group.consumers.map(\.name)) && Self.areUnique(group.consumers.flatMap(\.pending).map(\.id))
            }
    }

    private static func areUnique(_ values: [some Hashable]) -> Bool { Set(values).count == values.count }
}
