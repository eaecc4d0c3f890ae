import DecreeRDB
import DecreeRows

extension ReadableRows {
    /// Reads a whole stream; nil if it is too large for an answer. `countMax` limits the entries, and each consumer's pending entries.
    func wholeStream(_ stream: Collection, countMax: Int = .max, _ rules: EntryRules, budget: AnswerBudget = .unlimited) throws
        -> WholeStream?
    {
        var entries: [WholeStream.Entry] = []
        var byteCount = 0
        try forEachElement(in: StreamSubkey.entries, of: stream) {
            entries.append(WholeStream.Entry(id: $0.streamID, fields: StreamFields.fields($0.value)))
            byteCount += $0.streamEntryByteCount
            return entries.count < countMax && byteCount <= Outcome.bytesMax
        }
        var whole: WholeStream? = try streamWithoutEntries(
            stream, countMax: countMax, bytesMax: Outcome.bytesMax - byteCount, rules, budget: budget)
        whole?.entries = entries
        return whole
    }

    /// Reads a stream's state and groups. `budget` is charged for the consumer's name once per pending entry, since the reply repeats it.
    func streamWithoutEntries(
        _ stream: Collection, countMax: Int = .max, bytesMax: Int = .max, _ rules: EntryRules, budget: AnswerBudget = .unlimited
    ) throws -> WholeStream? {
        let state = stream.streamState
        var whole = WholeStream(last: state.last, maxDeletedID: state.maxDeletedID, entriesAdded: state.entriesAdded)
        var byteCount = 0
        var budget = budget
        whole.groups = try groups(of: stream, budget: budget).map { name, group in
            let consumers = try consumers(of: name, in: stream, rules, budget: budget).map { consumer, state in
                var pending: [WholeStream.Delivery] = []
                try forEachPending(of: name, consumer, in: stream) { id, delivery in
                    pending.append(WholeStream.Delivery(id: id, time: delivery.time, count: delivery.count))
                    byteCount += 64
                    try budget.spend(consumer.count)
                    return pending.count < countMax && byteCount <= bytesMax
                }
                return WholeStream.Consumer(
                    name: consumer, lastSeenAt: state.lastSeenAt, lastActiveAt: state.lastActiveAt, pendingCount: state.pendingCount,
                    pending: pending)
            }
            return WholeStream.Group(
                name: name, last: group.last, entriesRead: group.entriesRead, lag: try lag(of: group, in: stream, rules),
                consumers: consumers)
        }
        return byteCount <= bytesMax ? whole : nil
    }
}

extension Rows {
    /// Stores a stream, replacing the key's value and TTL. The stream must be consistent.
    mutating func storeStream(_ whole: WholeStream, at key: Key, slot: UInt64) throws {
        var stream = try OpenCollection(replacing: key, .stream, in: &self)
        stream.header.count = UInt64(whole.entries.count)
        stream.header.streamState = StreamState(
            last: whole.last, entriesAdded: whole.entriesAdded, maxDeletedID: whole.maxDeletedID, groupCount: 0)
        for entry in whole.entries {
            try stream.put(StreamFields.bytes(entry.fields), at: StreamSubkey.entry(entry.id), insteadOf: nil, in: &self)
        }
        try addGroups(whole.groups, to: &stream)
        stream.markChanged()
        try stream.writeHeader(in: &self, expiry: .never, slot: slot)
    }

    mutating func addGroups(_ groups: [WholeStream.Group], to stream: inout OpenCollection) throws {
        for group in groups {
            var open = OpenGroup(adding: group.name, StreamGroup(last: group.last, entriesRead: group.entriesRead), to: stream)
            for consumer in group.consumers {
                for delivery in consumer.pending {
                    try open.addPending(
                        delivery.id, StreamDelivery(time: delivery.time, count: delivery.count, consumer: consumer.name), in: &self)
                }
                let state = StreamConsumer(
                    lastSeenAt: consumer.lastSeenAt, lastActiveAt: consumer.lastActiveAt, pendingCount: UInt64(consumer.pending.count))
                try open.changeConsumer(consumer.name, in: &self) { $0 = state }
                open.state.pendingCount += state.pendingCount
            }
            try open.save(in: &self)
            stream = open.stream
        }
    }
}
