import DecreeRows

/// A consumer group that a command is changing.
struct OpenGroup {
    var stream: OpenCollection
    let name: Bytes
    var state: StreamGroup
    /// The stored value of the group's element; nil until a new group is saved.
    private var storedValue: Bytes?

    static let workPerPendingEntry: Int = 3 * (Work.lookUp + Work.write)

    /// Nil if the stream or the group does not exist.
    init?(_ name: Bytes, of stream: OpenCollection?, in rows: some ReadableRows) throws {
        guard let stream, let storedValue = try rows.element(StreamSubkey.group(name), of: stream.header) else { return nil }
        self.stream = stream
        self.name = name
        state = StreamGroup(bytes: storedValue)
        self.storedValue = storedValue
    }

    init?(_ name: Bytes, at key: Key, in rows: some ReadableRows) throws {
        try self.init(name, of: OpenCollection(existing: key, .stream, in: rows), in: rows)
    }

    /// Adds a group that the stream does not have.
    init(adding name: Bytes, _ state: StreamGroup, to stream: OpenCollection) {
        self.stream = stream
        self.name = name
        self.state = state
        self.stream.header.streamState.groupCount += 1
    }

    /// Writes `state` to the group's element.
    mutating func save(in rows: inout some Rows) throws {
        let bytes = state.bytes
        try stream.put(bytes, at: StreamSubkey.group(name), insteadOf: storedValue, in: &rows)
        storedValue = bytes
    }

    mutating func remove(from rows: inout some Rows, _ rules: EntryRules) throws {
        if let storedValue { try stream.remove(Element(subkey: StreamSubkey.group(name), value: storedValue), from: &rows) }
        for consumer in try rows.consumers(of: name, in: stream.header, rules) { _ = try removeConsumer(consumer.name, from: &rows) }
        stream.header.streamState.groupCount = stream.header.streamState.groupCount.saturatingMinus(1)
    }

    /// Applies `change` to a consumer, which is first created if it does not exist.
    mutating func changeConsumer(_ consumer: Bytes, in rows: inout some Rows, _ change: (inout StreamConsumer) -> Void) throws {
        let subkey = StreamSubkey.consumer(consumer, of: name)
        let old = try rows.element(subkey, of: stream.header)
        var new = old.map(StreamConsumer.init(bytes:)) ?? StreamConsumer(lastSeenAt: rows.time)
        change(&new)
        try stream.put(new.bytes, at: subkey, insteadOf: old, in: &rows)
    }

    /// Removes a consumer and its pending entries. Returns the number of those entries.
    mutating func removeConsumer(_ consumer: Bytes, from rows: inout some Rows) throws -> UInt64 {
        guard let storedValue = try rows.elementWithSubkey(StreamSubkey.consumer(consumer, of: name), of: stream.header) else { return 0 }
        var count: UInt64 = 0
        var pages = ElementPages(StreamSubkey.pending(of: name, consumer), of: stream.header)
        while case let page = try pages.next(from: rows), !page.isEmpty {
            for element in page {
                _ = try removeDelivery(element.streamID, from: &rows)
                try stream.remove(element, from: &rows)
                count += 1
            }
        }
        try stream.remove(storedValue, from: &rows)
        state.pendingCount = state.pendingCount.saturatingMinus(count)
        return count
    }

    /// Returns true if this step has enough work left to remove all pending entries of the group, or of `consumer`. Otherwise it removes
    /// some, adds their number to `progress.count`, and returns false.
    mutating func drainPending(of consumer: Bytes?, _ progress: inout WriteProgress, in rows: inout some Rows, slot: UInt64) throws
        -> Bool
    {
        let limit = progress.affordableCount(Self.workPerPendingEntry)
        let page = try rows.elements(in: StreamSubkey.pending(of: name, consumer), of: stream.header, limit: limit + 1)
        progress.workLeft -= page.count * Self.workPerPendingEntry
        guard page.count > limit else { return true }
        for element in page.dropLast() { try removePending(element.streamID, from: &rows) }
        state.pendingCount = state.pendingCount.saturatingMinus(UInt64(limit))
        progress.count += limit
        try save(in: &rows)
        try stream.writeHeader(in: &rows, slot: slot)
        return false
    }

    /// Adds a pending entry. The caller must update the pending counts of the group and the consumer.
    mutating func addPending(_ id: StreamID, _ delivery: StreamDelivery, in rows: inout some Rows) throws {
        try stream.put(delivery.bytes, at: StreamSubkey.pending(id, of: name), insteadOf: nil, in: &rows)
        try stream.put([], at: StreamSubkey.pending(id, of: name, delivery.consumer), insteadOf: nil, in: &rows)
    }

    /// Removes a pending entry, and updates its consumer's count; the caller updates the group's. Returns false if it was not pending.
    @discardableResult mutating func removePending(_ id: StreamID, from rows: inout some Rows) throws -> Bool {
        guard let consumer = try removeDelivery(id, from: &rows)?.consumer else { return false }
        try stream.remove(Element(subkey: StreamSubkey.pending(id, of: name, consumer), value: []), from: &rows)
        try changeConsumer(consumer, in: &rows) { $0.pendingCount = $0.pendingCount.saturatingMinus(1) }
        return true
    }

    private mutating func removeDelivery(_ id: StreamID, from rows: inout some Rows) throws -> StreamDelivery? {
        guard let element = try rows.elementWithSubkey(StreamSubkey.pending(id, of: name), of: stream.header) else { return nil }
        try stream.remove(element, from: &rows)
        return StreamDelivery(bytes: element.value)
    }
}
