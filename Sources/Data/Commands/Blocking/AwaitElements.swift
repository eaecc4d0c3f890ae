package import DecreeRows

/// Asks the leader to answer once a blocked client can be served. The leader queues the request, and evaluates it whenever a key changes.
///
/// The outcome has the number of available elements for each key. Nil means that the client's command would fail, because the key has
/// another type or the consumer group is missing.
package struct AwaitElements: ReadOperation, Hashable {
    package var keys: [Key]
    /// When the client blocked, in microseconds. The leader serves the earliest one first.
    package var arrival: Int64
    package var awaited: Blocking.Awaited
    /// Whether the client has already waited. If so, it keeps waiting when a key changes to another type, instead of getting an error.
    package var hasWaited: Bool

    package init(keys: [Key] = [], arrival: Int64 = 0, awaited: Blocking.Awaited = .elements(.list), hasWaited: Bool = false) {
        self.keys = keys
        self.arrival = arrival
        self.awaited = awaited
        self.hasWaited = hasWaited
    }

    package init(_ blocking: Blocking, arrival: Int64) {
        self.init(keys: blocking.keys, arrival: arrival, awaited: blocking.awaited)
        // A client that asks for the stream's last entry can be served as soon as there is any entry.
        if case .entries(let ids) = awaited { awaited = .entries(ids.map { $0 == .lastEntry ? .zero : $0 }) }
    }

    /// Whether the leader made this request itself, to decide which clients to wake, instead of receiving it from a client.
    package var isLeadersOwnRequest: Bool { arrival == 0 }

    /// Whether serving the client consumes an element. A plain stream read leaves the entry for other clients.
    package var consumesElement: Bool { if case .entries = awaited { false } else { true } }

    private var kind: Collection.Kind { if case .elements(let kind) = awaited { kind } else { .stream } }
    private var ids: [StreamID] { if case .entries(let ids) = awaited { ids } else { [] } }
    private var group: Bytes? { if case .groupEntries(let group) = awaited { group } else { nil } }

    package var code: OperationCode { .collection(6) }

    package mutating func operands(_ coder: inout OperandCoder) {
        var signedKind = Int8(kind.rawValue) * (hasWaited ? -1 : 1)
        var ids = ids
        var group = group
        coder.keys(&keys, .read)
        coder.trailingString(&group)
        coder.number(&arrival)
        coder.number(&signedKind)
        coder.streamIDs(&ids)
        guard let kind = Collection.Kind(rawValue: signedKind.magnitude) else { return coder.require(false, "the awaited type") }
        coder.require(ids.count == (kind == .stream && group == nil ? keys.count : 0), "an ID for each stream")
        coder.require(kind == .stream || group == nil, "a consumer group")
        hasWaited = signedKind < 0
        awaited = group.map { .groupEntries($0) } ?? (ids.isEmpty ? .elements(kind) : .entries(ids))
    }

    package func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        .integers(try keys.indices.map { try availableCount(at: $0, in: rows) })
    }

    private func availableCount(at index: Int, in rows: some ReadableRows) throws -> Int64? {
        guard let state = try rows.state(of: keys[index]) else { return group == nil ? 0 : nil }
        guard state.kind == kind, let collection = try rows.collection(of: keys[index]) else { return hasWaited && group == nil ? 0 : nil }
        let last: StreamID
        switch awaited {
        case .elements: return Int64(clamping: collection.count)
        case .entries(let ids): last = ids[index]
        case .groupEntries(let name):
            guard let group = try rows.group(name, of: collection) else { return nil }
            last = group.last
        }
        guard let first = last.next else { return 0 }
        return Int64(try rows.elements(in: StreamSubkey.entries(first, .last), of: collection, limit: 1).count)
    }
}

/// Tells the leader that a blocked client has stopped waiting.
package struct StopAwaiting: ReadOperation {
    package var keys: [Key]
    /// The `arrival` of the client's `AwaitElements`.
    package var arrival: Int64

    package init(keys: [Key] = [], arrival: Int64 = 0) {
        self.keys = keys
        self.arrival = arrival
    }

    package var code: OperationCode { .collection(9) }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.keys(&keys, .read)
        coder.number(&arrival)
    }

    /// Does nothing: the leader has already removed the client from its queue.
    package func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome { .done }
}

/// Returns the last ID of each stream, so that a blocked `XREAD` can resolve `$` before it waits.
package struct StreamLastIDs: ReadOperation {
    package var keys: [Key]

    package init(keys: [Key] = []) { self.keys = keys }

    package var code: OperationCode { .collection(107) }

    package mutating func operands(_ coder: inout OperandCoder) { coder.keys(&keys, .read) }

    package func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        let ids = try keys.map { try rows.collection(of: $0, .stream)?.streamState.last ?? .zero }
        return .integers(ids.flatMap { [Int64(bitPattern: $0.milliseconds), Int64(bitPattern: $0.sequence)] })
    }

    /// Decodes one ID for each key from this read's outcome. Returns nil for any other outcome.
    package func ids(in outcome: Outcome) -> [StreamID]? {
        guard case .integers(let numbers) = outcome, numbers.count == 2 * keys.count else { return nil }
        let parts = numbers.map { UInt64(bitPattern: $0 ?? 0) }
        return keys.indices.map { StreamID(parts[2 * $0], parts[2 * $0 + 1]) }
    }
}
