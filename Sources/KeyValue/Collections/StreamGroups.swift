/// Groups of consumers, each of which gets other entries of a stream.
extension StateMachine {
    // MARK: Groups and consumers

    func createGroup(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        if command.number(3) != 1, try rows.collection(of: command.key, .stream) == nil { return .failed(.streamMissing) }
        var open = try OpenCollection(command.key, .stream, in: rows)
        var state = StreamState(open.header)
        let place = StreamPlace.group(command.item(0))
        let old = try rows.element(place, of: open.header)
        let isNew = command.operation == .groupCreate
        guard isNew == (old == nil) else { return .failed(isNew ? .groupExists : .noGroup) }
        let last = command.streamID(0) == .last ? state.last : command.streamID(0)
        var group = StreamGroup(last: last, readCount: command.number(2) >= 0 ? UInt64(command.number(2)) : nil)
        if let old { group.pendingCount = StreamGroup(bytes: old).pendingCount }
        try open.put(group.bytes, at: place, insteadOf: old, in: &rows)
        if old == nil { state.groupCount += 1 }
        open.header.details = state.details
        try open.finish(in: &rows, slot: slot)
        return .done
    }

    func removeGroup(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard var open = try OpenCollection(existing: command.key, .stream, in: rows) else { return .failed(.streamMissing) }
        let name = command.item(0)
        guard let group = try rows.element(StreamPlace.group(name), of: open.header) else { return .integer(0) }
        try open.remove(Element(place: StreamPlace.group(name), value: group), from: &rows)
        for consumer in try consumers(of: name, open.header, rows) { _ = try remove(consumer.name, of: name, from: &open, &rows) }
        var state = StreamState(open.header)
        state.groupCount -= min(1, state.groupCount)
        open.header.details = state.details
        try open.finish(in: &rows, slot: slot)
        return .integer(1)
    }

    func createConsumer(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard var open = try OpenCollection(existing: command.key, .stream, in: rows) else { return .failed(.streamMissing) }
        guard try rows.element(StreamPlace.group(command.item(0)), of: open.header) != nil else { return .failed(.noGroup) }
        let place = StreamPlace.consumer(command.item(0), command.item(1))
        guard try rows.element(place, of: open.header) == nil else { return .integer(0) }
        try open.put(StreamConsumer(seenAt: rows.time).bytes, at: place, insteadOf: nil, in: &rows)
        try open.finish(in: &rows, slot: slot)
        return .integer(1)
    }

    func removeConsumer(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard var open = try OpenCollection(existing: command.key, .stream, in: rows) else { return .failed(.streamMissing) }
        let place = StreamPlace.group(command.item(0))
        guard let old = try rows.element(place, of: open.header) else { return .failed(.noGroup) }
        let count = try remove(command.item(1), of: command.item(0), from: &open, &rows)
        var group = StreamGroup(bytes: old)
        group.pendingCount -= min(UInt64(count), group.pendingCount)
        try open.put(group.bytes, at: place, insteadOf: old, in: &rows)
        try open.finish(in: &rows, slot: slot)
        return .integer(Int64(count))
    }

    /// Removes a consumer and what it has not acknowledged. Returns how many entries these were.
    private func remove(
        _ consumer: [UInt8], of group: [UInt8], from open: inout OpenCollection, _ rows: inout some Rows
    ) throws -> Int {
        let place = StreamPlace.consumer(group, consumer)
        guard let value = try rows.element(place, of: open.header) else { return 0 }
        var count = 0
        var pages = ElementPages(StreamPlace.pending(of: group, consumer), of: open.header)
        while case let page = try pages.next(from: rows), !page.isEmpty {
            for element in page {
                let pending = StreamPlace.pending(group, StreamPlace.id(element.place))
                if let delivery = try rows.element(pending, of: open.header) {
                    try open.remove(Element(place: pending, value: delivery), from: &rows)
                }
                try open.remove(element, from: &rows)
                count += 1
            }
        }
        try open.remove(Element(place: place, value: value), from: &rows)
        return count
    }

    // MARK: Reading

    /// Of each stream the place of its key, and its entries. An entry that has been removed has no fields.
    func readGroup(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        for key in command.keys {
            guard let stream = try rows.collection(of: key, .stream),
                try rows.element(StreamPlace.group(command.item(0)), of: stream) != nil
            else { return .failed(.noGroup) }
        }
        var answer: [Outcome] = []
        for (place, key) in command.keys.enumerated() {
            guard var open = try OpenCollection(existing: key, .stream, in: rows) else { continue }
            let isNew = command.streamID(2 + 2 * place) == .last
            let entries =
                isNew
                ? try deliver(command, from: &open, &rows)
                : try deliverAgain(command, behind: command.streamID(2 + 2 * place), from: &open, &rows)
            try open.finish(in: &rows, slot: slot)
            if !isNew || !entries.isEmpty { answer.append(.items([.integer(Int64(place)), .items(entries)])) }
        }
        return .items(answer)
    }

    private func deliver(_ command: CollectionCommand, from open: inout OpenCollection, _ rows: inout some Rows) throws -> [Outcome] {
        let (name, consumer) = (command.item(0), command.item(1))
        let groupPlace = StreamPlace.group(name)
        guard let oldGroup = try rows.element(groupPlace, of: open.header) else { return [] }
        var group = StreamGroup(bytes: oldGroup)
        var entries: [Element] = []
        var byteCount = 0
        if let first = group.last.next {
            try rows.forEachElement(in: StreamPlace.entries(first, .last), of: open.header) { element in
                entries.append(element)
                byteCount += element.value.count + 64
                // The rest comes with the next command.
                let hasRoom = byteCount < min(Self.answerBytesMax, rules.answerBytesMax) / 2
                return (command.number(0) < 0 || entries.count < command.number(0)) && hasRoom
            }
        }
        let (isKept, now) = (command.number(1) != 1, rows.time)
        try change(consumer, of: name, in: &open, &rows) {
            $0.seenAt = now
            if !entries.isEmpty { $0.activeAt = now }
            if isKept { $0.pendingCount += UInt64(entries.count) }
        }
        guard let last = entries.last else { return [] }
        if isKept {
            for entry in entries {
                let id = StreamPlace.id(entry.place)
                // After `XGROUP SETID` an entry may come a second time, also while it is pending.
                if try release(id, of: name, from: &open, &rows) != nil { group.pendingCount -= min(1, group.pendingCount) }
                try hold(id, StreamDelivery(time: rows.time, count: 1, consumer: consumer), of: name, in: &open, &rows)
            }
            group.pendingCount += UInt64(entries.count)
        }
        let state = StreamState(open.header)
        group.last = StreamPlace.id(last.place)
        group.readCount = try group.readCount.map { $0 + UInt64(entries.count) } ?? countUp(to: group.last, in: open.header, rows)
        if group.last == state.last { group.readCount = state.addedCount }
        try open.put(group.bytes, at: groupPlace, insteadOf: oldGroup, in: &rows)
        return entries.map(StreamFields.entry)
    }

    /// The consumer's pending entries. `groupRead` changes nothing here: replicas of release 0.2.0 apply it so.
    private func deliverAgain(
        _ command: CollectionCommand, behind id: StreamID, from open: inout OpenCollection, _ rows: inout some Rows
    ) throws -> [Outcome] {
        let (name, consumer, now) = (command.item(0), command.item(1), rows.time)
        var ids: [StreamID] = []
        if let first = id.next, command.number(0) != 0 {
            try rows.forEachElement(in: StreamPlace.pending(of: name, consumer, first), of: open.header) { element in
                ids.append(StreamPlace.id(element.place))
                return command.number(0) < 0 || ids.count < command.number(0)
            }
        }
        let entries = try ids.map { try entry($0, of: open.header, rows) }
        guard command.operation == .groupReadAgain else { return entries }
        try change(consumer, of: name, in: &open, &rows) { $0.seenAt = now }
        for (id, entry) in zip(ids, entries) where entry != Self.removedEntry(id) {
            let place = StreamPlace.pending(name, id)
            guard let old = try rows.element(place, of: open.header) else { continue }
            var delivery = StreamDelivery(bytes: old)
            delivery.time = now
            if delivery.count < .max { delivery.count += 1 }
            try open.put(delivery.bytes, at: place, insteadOf: old, in: &rows)
        }
        return entries
    }

    private static func removedEntry(_ id: StreamID) -> Outcome { .items([.value(id.text), .transaction(nil)]) }

    private func entry(_ id: StreamID, of stream: Collection, _ rows: some ReadableRows) throws -> Outcome {
        let place = StreamPlace.entry(id)
        guard let value = try rows.element(place, of: stream) else { return Self.removedEntry(id) }
        return StreamFields.entry(Element(place: place, value: value))
    }

    // MARK: Pending entries

    private func change(
        _ consumer: [UInt8], of group: [UInt8], in open: inout OpenCollection, _ rows: inout some Rows,
        _ body: (inout StreamConsumer) -> Void
    ) throws {
        let place = StreamPlace.consumer(group, consumer)
        let old = try rows.element(place, of: open.header)
        var state = old.map(StreamConsumer.init(bytes:)) ?? StreamConsumer(seenAt: rows.time)
        body(&state)
        try open.put(state.bytes, at: place, insteadOf: old, in: &rows)
    }

    func hold(
        _ id: StreamID, _ delivery: StreamDelivery, of group: [UInt8], in open: inout OpenCollection, _ rows: inout some Rows
    ) throws {
        try open.put(delivery.bytes, at: StreamPlace.pending(group, id), insteadOf: nil, in: &rows)
        try open.put([], at: StreamPlace.pending(group, delivery.consumer, id), insteadOf: nil, in: &rows)
    }

    /// Returns what was known of the entry, and counts it no more for its consumer. The caller counts for the group.
    private func release(
        _ id: StreamID, of group: [UInt8], from open: inout OpenCollection, _ rows: inout some Rows
    ) throws -> StreamDelivery? {
        let place = StreamPlace.pending(group, id)
        guard let value = try rows.element(place, of: open.header) else { return nil }
        let delivery = StreamDelivery(bytes: value)
        try open.remove(Element(place: place, value: value), from: &rows)
        try open.remove(Element(place: StreamPlace.pending(group, delivery.consumer, id), value: []), from: &rows)
        try change(delivery.consumer, of: group, in: &open, &rows) { $0.pendingCount -= min(1, $0.pendingCount) }
        return delivery
    }

    func acknowledge(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard var open = try OpenCollection(existing: command.key, .stream, in: rows) else { return .integer(0) }
        let place = StreamPlace.group(command.item(0))
        guard let old = try rows.element(place, of: open.header) else { return .integer(0) }
        var count: Int64 = 0
        for id in command.streamIDs(from: 0) where try release(id, of: command.item(0), from: &open, &rows) != nil { count += 1 }
        guard count > 0 else { return .integer(0) }
        var group = StreamGroup(bytes: old)
        group.pendingCount -= min(UInt64(count), group.pendingCount)
        try open.put(group.bytes, at: place, insteadOf: old, in: &rows)
        try open.finish(in: &rows, slot: slot)
        return .integer(count)
    }

    /// The summary: how many, the first and the last ID, and each consumer with its number. Or entries: ID, consumer, idle time, deliveries.
    func pendingEntries(_ command: CollectionCommand, _ rows: some ReadableRows, at now: UInt64) throws -> Outcome {
        let name = command.item(0)
        guard let stream = try rows.collection(of: command.key, .stream), let value = try rows.element(StreamPlace.group(name), of: stream)
        else {
            return .failed(.noGroup)
        }
        guard command.number(4) >= 0 else {
            let ends = try [false, true].map { isReversed in
                var range = StreamPlace.pending(of: name)
                range.isReversed = isReversed
                return Outcome.value(try rows.elements(in: range, of: stream, limit: 1).first.map { StreamPlace.id($0.place).text })
            }
            let consumers = try consumers(of: name, stream, rows).filter { $0.consumer.pendingCount > 0 }
            return .items(
                [.integer(Int64(clamping: StreamGroup(bytes: value).pendingCount))] + ends + [
                    consumers.isEmpty
                        ? .transaction(nil)
                        : .items(consumers.map { .values([$0.name, [UInt8](String($0.consumer.pendingCount).utf8)]) })
                ])
        }
        var found: [Outcome] = []
        let (first, last) = (command.streamID(0), command.streamID(2))
        let consumer = command.items.count > 1 ? command.item(1) : nil
        let range = consumer.map { StreamPlace.pending(of: name, $0, first, last) } ?? StreamPlace.pending(of: name, first, last)
        guard command.number(4) > 0, !range.isEmpty else { return .items([]) }
        try rows.forEachElement(in: range, of: stream) { element in
            let id = StreamPlace.id(element.place)
            let value = try consumer == nil ? element.value : rows.element(StreamPlace.pending(name, id), of: stream) ?? []
            let delivery = StreamDelivery(bytes: value)
            let idle = now - min(delivery.time, now)
            guard idle >= UInt64(clamping: command.number(5)) else { return true }
            found.append(
                .items([
                    .value(id.text), .value(delivery.consumer), .integer(Int64(clamping: idle)), .integer(Int64(clamping: delivery.count)),
                ]))
            return found.count < command.number(4)
        }
        return .items(found)
    }

    // MARK: Taking over

    func claim(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard var open = try OpenCollection(existing: command.key, .stream, in: rows),
            try rows.element(StreamPlace.group(command.item(0)), of: open.header) != nil
        else { return .failed(.noGroup) }
        var claimed: [Outcome] = []
        var reads = SharedReads<StreamID, Outcome>()
        for id in command.streamIDs(from: 7) {
            let time: UInt64 =
                switch command.number(5) {
                case 1: UInt64(clamping: command.number(6))
                case 2: rows.time - min(UInt64(clamping: command.number(6)), rows.time)
                default: rows.time
                }
            let deliveries = command.number(3) == 1 ? UInt64(clamping: command.number(4)) : nil
            let isTaken = try take(id, command, at: time, deliveries, isForced: command.number(2) == 1, &open, &rows)
            guard isTaken == .taken else { continue }
            let found =
                command.number(1) == 1 ? nil : try reads.value(of: id, byteCount: \.byteCount) { try entry(id, of: open.header, rows) }
            claimed.append(found ?? .value(id.text))
        }
        try open.finish(in: &rows, slot: slot)
        return .items(claimed)
    }

    private enum Claim { case taken, left, removed }

    /// What is pending for an entry that has been removed from the stream goes.
    private func take(
        _ id: StreamID, _ command: CollectionCommand, at time: UInt64, _ deliveries: UInt64?, isForced: Bool, _ open: inout OpenCollection,
        _ rows: inout some Rows
    ) throws -> Claim {
        let (name, consumer) = (command.item(0), command.item(1))
        let old = try rows.element(StreamPlace.pending(name, id), of: open.header).map(StreamDelivery.init(bytes:))
        let exists = try rows.element(StreamPlace.entry(id), of: open.header) != nil
        guard let old else {
            guard isForced, exists else { return .left }
            try changeGroup(name, in: &open, &rows) { $0.pendingCount += 1 }
            try hold(id, StreamDelivery(time: time, count: deliveries ?? 1, consumer: consumer), of: name, in: &open, &rows)
            try change(consumer, of: name, in: &open, &rows) { $0.pendingCount += 1 }
            return .taken
        }
        guard exists else {
            _ = try release(id, of: name, from: &open, &rows)
            try changeGroup(name, in: &open, &rows) { $0.pendingCount -= min(1, $0.pendingCount) }
            return .removed
        }
        guard rows.time - min(old.time, rows.time) >= UInt64(clamping: command.number(0)) else { return .left }
        _ = try release(id, of: name, from: &open, &rows)
        let isOnlyNamed = command.number(1) == 1
        let count = deliveries ?? old.count + (isOnlyNamed ? 0 : 1)
        try hold(id, StreamDelivery(time: time, count: count, consumer: consumer), of: name, in: &open, &rows)
        let now = rows.time
        try change(consumer, of: name, in: &open, &rows) {
            $0.pendingCount += 1
            ($0.seenAt, $0.activeAt) = (now, now)
        }
        return .taken
    }

    private func changeGroup(
        _ name: [UInt8], in open: inout OpenCollection, _ rows: inout some Rows, _ body: (inout StreamGroup) -> Void
    ) throws {
        let place = StreamPlace.group(name)
        guard let old = try rows.element(place, of: open.header) else { return }
        var group = StreamGroup(bytes: old)
        body(&group)
        try open.put(group.bytes, at: place, insteadOf: old, in: &rows)
    }

    /// Returns where to go on (0-0 at the end), the entries, and the IDs of those that have been removed.
    func claimNext(_ command: CollectionCommand, _ slot: UInt64, _ rows: inout some Rows) throws -> Outcome {
        guard var open = try OpenCollection(existing: command.key, .stream, in: rows),
            try rows.element(StreamPlace.group(command.item(0)), of: open.header) != nil
        else { return .failed(.noGroup) }
        let count = min(max(Int(clamping: command.number(3)), 1), Self.scanCountMax)
        // So many are looked at, at most.
        let looked = try rows.elements(
            in: StreamPlace.pending(of: command.item(0), command.streamID(1)), of: open.header,
            limit: count * 10 + 1)
        var (claimed, removed): ([Outcome], [[UInt8]?]) = ([], [])
        var next = StreamID.zero
        // The operands of `claim` stand elsewhere.
        let taking = CollectionCommand(
            .groupClaim, command.keys, numbers: [command.number(0), command.number(4)], items: command.items)
        for (place, element) in looked.enumerated() {
            let id = StreamPlace.id(element.place)
            guard claimed.count + removed.count < count, place < looked.count - 1 || looked.count <= count * 10 else {
                next = id
                break
            }
            switch try take(id, taking, at: rows.time, nil, isForced: false, &open, &rows) {
            case .left: break
            case .removed: removed.append(id.text)
            case .taken: claimed.append(command.number(4) == 1 ? .value(id.text) : try entry(id, of: open.header, rows))
            }
        }
        try open.finish(in: &rows, slot: slot)
        return .items([.value(next.text), .items(claimed), .values(removed)])
    }
}
