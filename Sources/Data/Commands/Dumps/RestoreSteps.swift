import DecreeRDB
import DecreeRows

/// Stores a valid `FlatCollection` in steps. `progress.count` is the number of its elements already in the draft.
struct RestoreSteps {
    private typealias Reader = FlatStreamReader<Slice<PackedStrings>>

    let collection: FlatCollection<PackedStrings>
    let key: Key
    let expiry: Expiry
    let context: OperationContext

    /// Runs one step. Returns true once the collection is stored under the key.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows) throws -> Bool {
        let strings = collection.strings
        let numbers = collection.numbers
        guard collection.kind != .sortedSet else {
            return try SortedSetDraft.proceed(&progress, for: key, expiry: expiry, on: &rows, slot: context.slot) { draft, progress, rows in
                try Self.forEach(below: strings.count, &progress, work: Work.lookUp + Work.write) { index in
                    let subkey = MemberSubkey.of(strings[index])
                    let score = Score(operand: numbers[index])
                    let old = try rows.element(subkey, of: draft.set.header).map(Score.init(bytes:))
                    if old?.number != score.number { try draft.put(score, at: subkey, insteadOf: old, in: &rows) }
                }
            } != nil
        }
        var draft = OpenCollection(draft: progress, collection.kind, for: key, in: &rows)
        let isDone: Bool =
            switch collection.kind {
            case .hash: try addFields(to: &draft, &progress, in: &rows)
            case .stream: try addEntries(to: &draft, &progress, in: &rows)
            case .list:
                try Self.forEach(below: strings.count, &progress, work: Work.write) { try draft.push(strings[$0], at: .right, in: &rows) }
            case .set, .sortedSet:
                try Self.forEach(below: strings.count, &progress, work: Work.lookUp + Work.write) {
                    try draft.addMember(strings[$0], in: &rows, context)
                }
            }
        progress.draft = draft.header
        if isDone { try draft.storeDraft(in: &rows, expiry: expiry, slot: context.slot) }
        return isDone
    }

    /// Calls `body` for the next indexes that fit in this step. Returns true after the last index.
    private static func forEach(below end: Int, _ progress: inout WriteProgress, work: Int, _ body: (Int) throws -> Void) rethrows -> Bool {
        let indexes = progress.count..<min(end, progress.count + progress.affordableCount(work))
        for index in indexes { try body(index) }
        progress.count = indexes.upperBound
        progress.workLeft = progress.workLeft - indexes.count * work
        return progress.count == end
    }

    private func addFields(to hash: inout OpenCollection, _ progress: inout WriteProgress, in rows: inout some Rows) throws -> Bool {
        let strings = collection.strings
        let times = collection.numbers
        let work = times.isEmpty ? Work.lookUp + Work.write : OpenCollection.fieldExpiryWork
        return try Self.forEach(below: strings.count / 2, &progress, work: work) { index in
            let field = MemberSubkey.of(strings[2 * index])
            try hash.putField(strings[2 * index + 1], at: field, insteadOf: rows.element(field, of: hash.header), in: &rows, context)
            if !times.isEmpty, times[index] > 0 { try hash.setExpiry(UInt64(times[index]), ofFieldAt: field, in: &rows) }
        }
    }

    /// Adds a stream's entries, and then in phase 2 its groups' pending entries. `progress.numbers` holds the next entry's offsets in the
    /// collection's `numbers` and `strings`.
    private func addEntries(to stream: inout OpenCollection, _ progress: inout WriteProgress, in rows: inout some Rows) throws -> Bool {
        let starts = progress.numbers.map { Int(clamping: $0) }
        var reader = Reader(
            numbers: collection.numbers.dropFirst(starts.first ?? 0), strings: collection.strings.dropFirst(starts.last ?? 0))
        if progress.phase == 2 { return try addPending(reader, to: &stream, &progress, in: &rows) }
        if starts.isEmpty {
            let (last, maxDeletedID, entriesAdded) = try (reader.id(), reader.id(), reader.count())
            stream.header.streamState = StreamState(last: last, entriesAdded: entriesAdded, maxDeletedID: maxDeletedID, groupCount: 0)
            stream.header.count = try reader.count()
        }
        let isLast = try Self.forEach(below: Int(clamping: stream.header.count), &progress, work: 2 * Work.write) { _ in
            let entry = try reader.entry()
            try stream.put(StreamFields.bytes(entry.fields), at: StreamSubkey.entry(entry.id), insteadOf: nil, in: &rows)
        }
        progress.numbers = [UInt64(reader.numbers.startIndex), UInt64(reader.strings.startIndex)]
        guard isLast else { return false }
        let rest = reader
        reader.skippedPendingNumbers = []
        try rows.addGroups(reader.groups(), to: &stream)
        progress.phase = 2
        progress.count = 0
        return try addPending(rest, to: &stream, &progress, in: &rows)
    }

    /// Adds pending entries. `reader` must be positioned at the groups. `progress.count` is the number already added.
    private func addPending(
        _ reader: Reader, to stream: inout OpenCollection, _ progress: inout WriteProgress, in rows: inout some Rows
    ) throws -> Bool {
        var reader = reader
        var doneCount = progress.count
        reader.skippedPendingNumbers = []
        let consumers = try reader.groups().flatMap { group in group.consumers.map { (group: group.name, name: $0.name) } }
        for (consumer, numbers) in zip(consumers, reader.skippedPendingNumbers ?? []) {
            var left = Reader(numbers: numbers.dropFirst(doneCount * Reader.numbersPerDelivery), strings: reader.strings)
            doneCount = max(0, doneCount - numbers.count / Reader.numbersPerDelivery)
            guard !left.numbers.isEmpty, var group = try OpenGroup(consumer.group, of: stream, in: rows) else { continue }
            let count = min(left.numbers.count / Reader.numbersPerDelivery, progress.affordableCount(OpenGroup.workPerPendingEntry))
            for _ in 0..<count {
                let delivery = try left.delivery()
                try group.addPending(
                    delivery.id, StreamDelivery(time: delivery.time, count: delivery.count, consumer: consumer.name), in: &rows)
            }
            try group.changeConsumer(consumer.name, in: &rows) { $0.pendingCount += UInt64(count) }
            group.state.pendingCount += UInt64(count)
            try group.save(in: &rows)
            stream = group.stream
            progress.count = progress.count + count
            progress.workLeft = progress.workLeft - count * OpenGroup.workPerPendingEntry
            guard left.numbers.isEmpty, progress.workLeft > 0 else { return false }
        }
        return true
    }
}
