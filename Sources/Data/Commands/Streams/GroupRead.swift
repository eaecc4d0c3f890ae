import DecreeRESP
package import DecreeRows

/// Delivers entries to a consumer of a group. Returns them by stream, as `StreamRead` does.
package struct GroupRead: WriteOperation {
    var keys: [Key] = []
    var count: Int64?
    var skipsAcknowledgement: Bool = false
    /// An ID for each key. `.last` asks for new entries, and any other ID for the consumer's pending entries after it.
    var ids: [StreamID] = []
    var group: Bytes = []
    var consumer: Bytes = []
    /// Whether reading pending entries counts as a redelivery. Release 0.2.0 does not support that, so the leader sets it, from feature
    /// level 3 on.
    package var countsRedelivery: Bool = false

    package static let commands: [DataCommand] = .single(
        "xreadgroup", arity: -7, [.write, .movableKeys, .blocking], keys: .streams, .stream, since: "5.0.0", complexity: "O(N)",
        "Returns new or pending entries for a consumer of a group."
    ) {
        let options = try StreamReadOptions($0, isForGroup: true)
        let read = options.read
        let form: ReplyForm = .entries(byStream: read.keys)
        let command = ParsedCommand.write(
            read, form.withNoGroupError(group: read.group, orKeys: read.keys, suffix: " in XREADGROUP with GROUP option"))
        // A read of pending entries never blocks.
        return read.readsPending ? command : options.blockingIfRequested(command, for: .groupEntries(read.group))
    }

    package var readsPending: Bool { ids.contains { $0 != .last } }

    /// The operation code of a read as parsed from a client's request, without `countsRedelivery`.
    package static let number: UInt8 = 102

    package var code: OperationCode { countsRedelivery ? .collection(108, level: 3) : .collection(Self.number) }
    package var name: String { countsRedelivery ? "group read again" : "group read" }
    package var variants: [GroupRead] { [GroupRead(), GroupRead(countsRedelivery: true)] }
    package var mayAnswerManyElements: Bool { true }
    /// False for several keys or for pending entries, where steps would cut off an oversized answer at a different entry than `apply` does.
    package var hasSameEffectInSteps: Bool { keys.count == 1 && !readsPending }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.keys(&keys, .readWrite)
        coder.string(&group)
        coder.string(&consumer)
        coder.optionalCount(&count)
        coder.flag(&skipsAcknowledgement)
        coder.streamIDs(&ids)
        coder.require(ids.count == keys.count, "an ID for each stream")
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        for key in keys where try OpenGroup(group, at: key, in: rows) == nil { return .failed(.noGroup) }
        var answer: [Outcome] = []
        var budget = context.budget
        for (index, (key, id)) in zip(keys, ids).enumerated() {
            guard var open = try OpenGroup(group, at: key, in: rows) else { continue }
            let entries = id == .last ? try deliverNew(&open, &rows, in: context) : try deliverPending(after: id, &open, &rows, budget)
            for entry in entries { try budget.spend(entry.byteCount) }
            try open.stream.writeHeader(in: &rows, slot: context.slot)
            if id != .last || !entries.isEmpty { answer.append(.entries(entries, ofStreamAt: index)) }
        }
        return .items(answer)
    }

    /// Runs one step. Phase n reads the nth stream. `progress.outcomes` holds the answers of the finished streams, followed by the current
    /// stream's entries so far. `progress.count` is the size of all entries in bytes. `progress.numbers` holds the number of finished
    /// answers, and the last entry's ID.
    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard progress.phase > 0 else {
            let isShort = count.map { $0 <= progress.affordableCount(OpenGroup.workPerPendingEntry * keys.count) } ?? false
            let isWhole = isShort || keys.count > 1 && readsPending
            return try isWhole ? apply(to: &rows, in: context) : applyIfWithinBudget(&progress, to: &rows, in: context)
        }
        if progress.numbers.isEmpty {
            for key in keys where try OpenGroup(group, at: key, in: rows) == nil { return .failed(.noGroup) }
            progress.numbers = [0, ids[0].milliseconds, ids[0].sequence]
        }
        repeat {
            if let outcome: Outcome = try deliverPage(&progress, on: &rows, in: context) { return outcome }
        } while progress.workLeft > 0
        return nil
    }

    private func deliverPage(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        progress.workLeft -= OpenGroup.workPerPendingEntry
        let index = progress.phase - 1
        let start = Int(clamping: progress.numbers[0])
        guard var open = try OpenGroup(group, at: keys[index], in: rows) else { return .failed(.noGroup) }
        let after = readsPending ? StreamID(progress.numbers[1], progress.numbers[2]) : open.state.last
        let wanted = (count ?? .max) - Int64(progress.outcomes.count - start)
        let page = try nextPage(after: after, atMost: wanted, of: open.stream.header, &progress, rows, in: context)
        // Even the first entry exceeds the limit, so apply the write without steps.
        if page.isAnswerFull, progress.count == 0 { return try apply(to: &rows, in: context) }
        if page.count > 0 || !page.isAnswerFull {
            var slice = self
            slice.count = max(page.count, 1)
            progress.outcomes +=
                try readsPending
                ? slice.deliverPending(after: after, &open, &rows, .unlimited) : slice.deliverNew(&open, &rows, in: context)
            try open.stream.writeHeader(in: &rows, slot: context.slot)
        }
        progress.numbers[1...] = [page.last.milliseconds, page.last.sequence]
        guard page.isLast else { return nil }
        if readsPending || progress.outcomes.count > start {
            progress.outcomes[start...] = [.entries(Array(progress.outcomes[start...]), ofStreamAt: index)]
        }
        progress.phase = progress.phase + 1
        progress.numbers[0] = UInt64(progress.outcomes.count)
        return index + 1 == keys.count ? .items(progress.outcomes) : nil
    }

    /// The entries that one step delivers.
    private struct Page {
        var count: Int64 = 0
        var last: StreamID
        var isLast: Bool = true
        var isAnswerFull: Bool = false
    }

    private func nextPage(
        after id: StreamID, atMost wanted: Int64, of stream: Collection, _ progress: inout WriteProgress, _ rows: some ReadableRows,
        in context: OperationContext
    ) throws -> Page {
        var page = Page(last: id)
        var byteCount = progress.count
        guard let first: StreamID = id.next else { return page }
        let range = readsPending ? StreamSubkey.pending(of: group, consumer, from: first) : StreamSubkey.entries(first, .last)
        let isPending = readsPending
        let bytesMax = min(Outcome.bytesMax, context.answerBytesMax)
        let isLast: Bool = try progress.scan(range, of: stream, in: rows, work: OpenGroup.workPerPendingEntry) { element in
            let size: Int =
                try isPending
                ? pendingAnswer(element.streamID, rows.entry(element.streamID, of: stream)).byteCount : element.streamEntryByteCount
            // Stop before the answer gets too large, since earlier steps can't be undone.
            page.isAnswerFull = byteCount + size >= (isPending ? bytesMax - 128 : newEntriesBytesMax(in: context))
            guard !page.isAnswerFull else { return false }
            page.count = page.count + 1
            page.last = element.streamID
            byteCount = byteCount + size
            return page.count < wanted
        }
        page.isLast = isLast
        progress.count = byteCount
        progress.cursor = nil
        return page
    }

    private func newEntriesBytesMax(in context: OperationContext) -> Int {
        min(Outcome.bytesMax, context.answerBytesMax) / 2 - 64 * keys.count
    }

    private func deliverNew(_ open: inout OpenGroup, _ rows: inout some Rows, in context: OperationContext) throws -> [Outcome] {
        var entries: [Element] = []
        var byteCount = 0
        if let first = open.state.last.next {
            try rows.forEachElement(in: StreamSubkey.entries(first, .last), of: open.stream.header) {
                byteCount += $0.streamEntryByteCount
                if context.rules >= .level7, !entries.isEmpty, byteCount >= newEntriesBytesMax(in: context) { return false }
                entries.append($0)
                // Entries that don't fit are left for the next command.
                return entries.count < count ?? .max && byteCount < min(Outcome.bytesMax, context.answerBytesMax) / 2
            }
        }
        let now = rows.time
        let pending = skipsAcknowledgement ? [] : entries
        try open.changeConsumer(consumer, in: &rows) {
            $0.lastSeenAt = now
            if !entries.isEmpty { $0.lastActiveAt = now }
            $0.pendingCount += UInt64(pending.count)
        }
        guard let last = entries.last?.streamID else { return [] }
        for entry in pending {
            // After `XGROUP SETID`, an entry that is still pending may be delivered again. Remove its earlier delivery.
            if try open.removePending(entry.streamID, from: &rows) { open.state.pendingCount = open.state.pendingCount.saturatingMinus(1) }
            try open.addPending(entry.streamID, StreamDelivery(time: now, count: 1, consumer: consumer), in: &rows)
        }
        open.state.pendingCount += UInt64(pending.count)
        let stream = open.stream.header
        if context.rules >= .level8, try rows.mayHaveRemoved(after: open.state.last, before: entries[0].streamID, in: stream) {
            open.state.entriesRead = nil
        }
        open.state.last = last
        // If the group's read count is unknown, derive it from the first delivered entry. Using the last would make it depend on where a
        // step ends.
        if open.state.entriesRead == nil, !context.isBelowLevel3 {
            open.state.entriesRead = try rows.entriesAdded(upTo: entries[0].streamID, in: stream)?.saturatingMinus(1)
        }
        open.state.entriesRead = try open.state.entriesRead.map { $0 + UInt64(entries.count) } ?? rows.entriesAdded(upTo: last, in: stream)
        if last == stream.streamState.last { open.state.entriesRead = stream.streamState.entriesAdded }
        try open.save(in: &rows)
        return entries.map(\.streamEntry)
    }

    /// Returns the answer for a pending entry. One that was deleted from the stream has no fields.
    private func pendingAnswer(_ id: StreamID, _ entry: Element?) -> Outcome {
        entry?.streamEntry ?? .items([.value(id.text), .nullArray])
    }

    private func deliverPending(after id: StreamID, _ open: inout OpenGroup, _ rows: inout some Rows, _ budget: AnswerBudget) throws
        -> [Outcome]
    {
        var budget = budget
        var pending: [(id: StreamID, entry: Element?)] = []
        if let first = id.next, count != 0 {
            let stream = open.stream.header
            let range = StreamSubkey.pending(of: group, consumer, from: first)
            let ids = try rows.allElements(in: range, of: stream, limit: Int(clamping: count ?? .max)).map(\.streamID)
            pending = try ids.map { id in
                let entry = try rows.entry(id, of: stream)
                try budget.spend(entry?.value.count ?? 0)
                return (id, entry)
            }
        }
        if countsRedelivery {
            let now = rows.time
            try open.changeConsumer(consumer, in: &rows) { $0.lastSeenAt = now }
            for (id, entry) in pending where entry != nil {
                let subkey = StreamSubkey.pending(id, of: group)
                guard let old = try rows.element(subkey, of: open.stream.header) else { continue }
                var delivery = StreamDelivery(bytes: old)
                delivery.time = now
                if delivery.count < .max { delivery.count += 1 }
                try open.stream.put(delivery.bytes, at: subkey, insteadOf: old, in: &rows)
            }
        }
        return pending.map(pendingAnswer)
    }

    package func events(for key: Key) -> [KeyEvent] { [] }

    package var redisCommand: CommandText {
        let options: CommandText = "\(option: "COUNT", count) \("NOACK", if: skipsAcknowledgement)"
        let starts = ids.map { $0 == StreamID.last ? Bytes(">".utf8) : $0.text }
        return "XREADGROUP GROUP \(group) \(consumer) \(options) STREAMS \(keys: keys) \(starts)"
    }
}

/// Removes entries from a group's pending entries. Returns how many.
struct GroupAcknowledge: WriteOperation {
    var key: Key = []
    var ids: [StreamID] = []
    var group: Bytes = []

    static let commands: [DataCommand] = .single(
        "xack", arity: -4, .fastRemoval, keys: .updatesKey, .stream, since: "5.0.0", complexity: "O(N)",
        "Acknowledges entries for a consumer group."
    ) { .write(GroupAcknowledge(key: try $0.key(1), ids: try $0.streamIDs(from: 3), group: try $0.value(2)), .integer) }

    var code: OperationCode { .collection(103) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.string(&group)
        coder.streamIDs(&ids)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var open = try OpenGroup(group, at: key, in: rows) else { return .integer(0) }
        var count: UInt64 = 0
        for id in ids where try open.removePending(id, from: &rows) { count += 1 }
        guard count > 0 else { return .integer(0) }
        open.state.pendingCount = open.state.pendingCount.saturatingMinus(count)
        try open.save(in: &rows)
        try open.stream.writeHeader(in: &rows, slot: context.slot)
        return .count(count)
    }

    func events(for key: Key) -> [KeyEvent] { [] }

    var redisCommand: CommandText { "XACK \(key: key) \(group) \(ids.map(\.text))" }
}

/// Returns a group's pending entries, each with its ID, consumer, idle time and number of deliveries.
struct GroupPending: ReadOperation {
    var key: Key = []
    var group: Bytes = []
    var first: StreamID = .zero
    var last: StreamID = .zero
    /// The most entries to return. Nil asks for the summary form instead.
    var count: Int64?
    var idleMillisecondsMin: Int64 = 0
    var consumer: Bytes?

    static let commands: [DataCommand] = .single(
        "xpending", arity: -3, [.readonly], keys: .reads, .stream, tips: [.anyOutput], since: "5.0.0", complexity: "O(N)",
        "Returns what consumers still have to deal with."
    ) {
        let pending = try parse($0)
        return .read(pending, .nested.withNoGroupError(group: pending.group, orKeys: [pending.key]))
    }

    /// `XPENDING key group [[IDLE milliseconds] start end count [consumer]]`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> GroupPending {
        var pending = GroupPending(key: try request.key(1), group: try request.value(2))
        guard request.count > 3 else { return pending }
        let hasIdleTime = request.isWord(3, "IDLE")
        let start = hasIdleTime ? 5 : 3
        guard start + 3...start + 4 ~= request.count else { throw .syntax }
        if hasIdleTime { pending.idleMillisecondsMin = try request.integer(4) }
        pending.first = try request.streamBound(start, isLower: true) ?? .last
        pending.last = try request.streamBound(start + 1, isLower: false) ?? .zero
        pending.count = max(try request.integer(start + 2), 0)
        pending.consumer = try request.values(from: start + 3).first
        return pending
    }

    var code: OperationCode { .collection(104) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.streamID(&first)
        coder.streamID(&last)
        coder.optionalCount(&count)
        coder.number(&idleMillisecondsMin)
        coder.string(&group)
        coder.trailingString(&consumer)
    }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let stream = try rows.collection(of: key, .stream), let state = try rows.group(group, of: stream) else {
            return .failed(.noGroup)
        }
        guard let count else { return try summary(of: state, in: stream, rows, context.rules) }
        guard count > 0 else { return .items([]) }
        var found: [Outcome] = []
        var budget = context.budget
        try rows.forEachPending(of: group, consumer, from: first, to: last, in: stream) { id, delivery in
            let idle = context.now.saturatingMinus(delivery.time)
            guard idle >= idleMillisecondsMin else { return true }
            let item: Outcome = .items([.value(id.text), .value(delivery.consumer), .count(idle), .count(delivery.count)])
            try budget.spend(item.byteCount)
            found.append(item)
            return found.count < count
        }
        return .items(found)
    }

    /// Returns the number of pending entries, their first and last ID, and each consumer's pending count.
    private func summary(of state: StreamGroup, in stream: Collection, _ rows: some ReadableRows, _ rules: EntryRules) throws -> Outcome {
        let ends = try [false, true].map { isReversed in
            var range = StreamSubkey.pending(of: group)
            range.isReversed = isReversed
            return Outcome.value(try rows.elements(in: range, of: stream, limit: 1).first?.streamID.text)
        }
        let consumers = try rows.consumers(of: group, in: stream, rules).filter { $0.state.pendingCount > 0 }
            .map { Outcome.values([$0.name, Bytes(numbers: [$0.state.pendingCount])]) }
        return .items([.count(state.pendingCount)] + ends + [consumers.isEmpty ? .nullArray : .items(consumers)])
    }
}

extension GroupAcknowledge: SlicedWrite {
    var items: [StreamID] {
        get { ids }
        set { ids = newValue }
    }
    var workPerItem: Int { OpenGroup.workPerPendingEntry }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context)
    }
}
