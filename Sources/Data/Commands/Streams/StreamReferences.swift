import DecreeRows

/// Applies `KEEPREF`, `DELREF` or `ACKED` to entries that are being removed while consumer groups may still refer to them.
struct StreamReferences {
    /// What happens to an entry that groups still refer to. The raw values are part of the log format.
    enum Policy: UInt8 {
        /// `KEEPREF`: a removed entry stays in the groups' pending lists.
        case keep = 0
        case delete = 1
        /// `ACKED`: an entry is removed only after every group has read and acknowledged it.
        case onlyAcknowledged = 2

        static let keywords: KeyValuePairs<StaticString, Policy> = ["KEEPREF": .keep, "DELREF": .delete, "ACKED": .onlyAcknowledged]

        var commandWords: CommandText { self == .keep ? "" : self == .delete ? "DELREF" : "ACKED" }
    }

    private let policy: Policy
    /// The names of the groups that have pending entries.
    private let groupsWithPending: [Bytes]
    /// No entry after this ID may be removed.
    let lastRemovableID: StreamID
    /// The largest number of pending entries in any group.
    let largestPendingCount: UInt64

    init(_ policy: Policy, of stream: Collection, in rows: some ReadableRows) throws {
        let all = try policy == .keep ? [] : rows.groups(of: stream)
        self.policy = policy
        groupsWithPending = all.filter { $0.state.pendingCount > 0 }.map(\.name)
        largestPendingCount = all.map(\.state.pendingCount).max() ?? 0
        lastRemovableID = policy == .onlyAcknowledged ? all.map(\.state.last).min() ?? .last : .last
    }

    /// The `Work` needed to check or remove all groups' references to one entry.
    var workPerEntry: Int { groupsWithPending.count * (policy == .delete ? OpenGroup.workPerPendingEntry : Work.lookUp) }

    func allowsRemoval(of id: StreamID, from stream: Collection, in rows: some ReadableRows) throws -> Bool {
        guard policy == .onlyAcknowledged else { return true }
        return try id <= lastRemovableID && groupsWithPending.allSatisfy { try rows.delivery(id, of: $0, in: stream) == nil }
    }

    /// Removes the entry from every group's pending entries, if the policy is `delete`.
    func removeReferences(_ id: StreamID, of stream: inout OpenCollection, in rows: inout some Rows) throws {
        guard policy == .delete else { return }
        for group in groupsWithPending { _ = try stream.acknowledge(id, for: group, in: &rows) }
    }
}

extension OpenCollection {
    /// Acknowledges an entry. Returns false if the group does not exist, or the entry is not pending in it.
    mutating func acknowledge(_ id: StreamID, for group: Bytes, in rows: inout some Rows) throws -> Bool {
        guard var open = try OpenGroup(group, of: self, in: rows), try open.removePending(id, from: &rows) else { return false }
        open.state.pendingCount = open.state.pendingCount.saturatingMinus(1)
        try open.save(in: &rows)
        self = open.stream
        return true
    }

    /// Removes an entry. Returns false if the stream has no such entry.
    mutating func removeEntry(_ id: StreamID, from rows: inout some Rows) throws -> Bool {
        guard let entry: Element = try rows.entry(id, of: header) else { return false }
        try remove(entry, from: &rows)
        header.count -= 1
        if id > header.streamState.maxDeletedID { header.streamState.maxDeletedID = id }
        return true
    }
}
