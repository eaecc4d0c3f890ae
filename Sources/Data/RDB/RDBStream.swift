import DecreeRows

/// The flags of a stream entry in a listpack. Redis packs about a hundred entries into one listpack. The listpack begins with a list of
/// field names, and an entry that has those same names omits them.
private enum EntryFlags {
    static let isRemoved: Int64 = 1
    static let hasSameNames: Int64 = 2
}

extension RDBWriter {
    private static let entriesPerListpack: Int = 100

    mutating func write(_ stream: WholeStream) {
        let packs = stride(from: 0, to: stream.entries.count, by: Self.entriesPerListpack).map {
            stream.entries[$0..<min($0 + Self.entriesPerListpack, stream.entries.count)]
        }
        write(list: packs) { $0.write($1) }
        write(endOf: stream, count: stream.entries.count, first: stream.entries.first?.id)
    }

    mutating func write(endOf stream: WholeStream, count: Int, first: StreamID?) {
        write(length: UInt64(count))
        write(id: stream.last)
        write(id: first ?? .zero)
        write(id: stream.maxDeletedID)
        write(length: stream.entriesAdded)
        write(list: stream.groups) { $0.write($1) }
    }

    mutating func write(_ entries: ArraySlice<WholeStream.Entry>) {
        guard let first = entries.first else { return }
        func names(_ entry: WholeStream.Entry) -> [Bytes] { stride(from: 0, to: entry.fields.count, by: 2).map { entry.fields[$0] } }
        var pack = ListpackWriter(hasShortBackLengths: hasShortBackLengths)
        let ownNames = names(first)
        for number in [entries.count, 0, ownNames.count] { pack.write(Int64(number)) }
        for name in ownNames { pack.write(text: name) }
        pack.write(0)
        for entry in entries {
            let isSame = names(entry) == ownNames
            pack.write(isSame ? EntryFlags.hasSameNames : 0)
            pack.write(Int64(bitPattern: entry.id.milliseconds &- first.id.milliseconds))
            pack.write(Int64(bitPattern: entry.id.sequence &- first.id.sequence))
            if !isSame { pack.write(Int64(entry.fields.count / 2)) }
            for (index, text) in entry.fields.enumerated() where !isSame || !index.isMultiple(of: 2) { pack.write(text: text) }
            // Each entry ends with its number of items, so that it can be read backwards.
            pack.write(Int64(isSame ? 3 + entry.fields.count / 2 : 4 + entry.fields.count))
        }
        write(length: 16)
        write(rawID: first.id)
        write(text: pack.bytes)
        if pack.hasAmbiguousBackLength { hasAmbiguousBackLength = true }
    }

    private mutating func write(_ group: WholeStream.Group) {
        write(text: group.name)
        write(id: group.last)
        write(length: group.entriesRead ?? .max)
        write(list: group.consumers.flatMap(\.pending).sorted { $0.id < $1.id }) {
            $0.write(rawID: $1.id)
            $0.write($1.time)
            $0.write(length: $1.count)
        }
        write(list: group.consumers) {
            $0.write(text: $1.name)
            $0.write($1.lastSeenAt)
            $0.write(list: $1.pending) { $0.write(rawID: $1.id) }
        }
    }
}

extension RDBReader {
    mutating func stream(_ type: RDBType, _ take: (RDBChunk) throws -> Void) throws {
        var count = 0
        var firstID: StreamID?
        for _ in 0..<(try length()) {
            try require(length() == 16)
            let (first, pack): (StreamID, [Bytes]) = try (rawID(), listpack())
            let entries = pack.isEmpty && skippedByteCount != nil ? [] : try Self.entries(pack, from: first)
            count += entries.count
            firstID = firstID ?? entries.first?.id
            if !entries.isEmpty { try take(.entries(entries)) }
        }
        try require(length() == count || skippedByteCount != nil)
        let last = try id()
        var maxDeletedID = StreamID.zero
        var entriesAdded = UInt64(count)
        if type != .streamVersion1 {
            _ = try id()
            (maxDeletedID, entriesAdded) = (try id(), try length())
        }
        // The oldest format does not store a group's read count, but it can be derived at either end of the stream.
        func entriesRead(upTo id: StreamID) -> UInt64 {
            guard let firstID, id < last else { return entriesAdded }
            return id < firstID ? 0 : id == firstID ? 1 : .max
        }
        let groups = try list { try $0.group(type, estimate: entriesRead) }
        if type.rawValue >= RDBType.streamWithProducers.rawValue { try skipProducers() }
        try take(.streamEnd(WholeStream(last: last, maxDeletedID: maxDeletedID, entriesAdded: entriesAdded, groups: groups)))
    }

    /// Skips the state of Redis 8.6's `XADD … IDMP`: two settings, each producer's recent messages, and two counts.
    private mutating func skipProducers() throws {
        _ = try (length(), length())
        for _ in 0..<(try length()) {
            _ = try text()
            for _ in 0..<(try length()) { _ = try (text(), id()) }
        }
        _ = try (length(), length())
    }

    private mutating func id() throws -> StreamID { StreamID(try length(), try length()) }

    private mutating func rawID() throws -> StreamID { StreamID(try bigEndian(byteCount: 8), try bigEndian(byteCount: 8)) }

    private static func entries(_ pack: [Bytes], from first: StreamID) throws -> [WholeStream.Entry] {
        var rest = pack[...]
        func text() throws -> Bytes {
            guard let text = rest.popFirst() else { throw badFormatError }
            return text
        }
        func number() throws -> Int64 {
            guard let number = Int64(String(decoding: try text(), as: UTF8.self)) else { throw badFormatError }
            return number
        }
        func texts(_ count: Int64) throws -> [Bytes] {
            try require(0...Int64(rest.count) ~= count)
            defer { rest = rest.dropFirst(Int(count)) }
            return Array(rest.prefix(Int(count)))
        }
        _ = (try number(), try number())
        let names = try texts(try number())
        _ = try text()
        var entries: [WholeStream.Entry] = []
        while !rest.isEmpty {
            let flags = try number()
            let id = StreamID(first.milliseconds &+ UInt64(bitPattern: try number()), first.sequence &+ UInt64(bitPattern: try number()))
            let fields: [Bytes]
            if flags & EntryFlags.hasSameNames != 0 {
                fields = zip(names, try texts(Int64(names.count))).flatMap { [$0, $1] }
            } else {
                let (count, overflows) = try number().multipliedReportingOverflow(by: 2)
                try require(!overflows)
                fields = try texts(count)
            }
            _ = try text()
            if flags & EntryFlags.isRemoved == 0 { entries.append(WholeStream.Entry(id: id, fields: fields)) }
        }
        return entries
    }

    private mutating func group(_ type: RDBType, estimate: (StreamID) -> UInt64) throws -> WholeStream.Group {
        let name = try text()
        let last = try id()
        let entriesRead = type == .streamVersion1 ? estimate(last) : try length()
        var pending: [StreamID: WholeStream.Delivery] = [:]
        for _ in 0..<(try length()) {
            let id = try rawID()
            pending[id] = WholeStream.Delivery(id: id, time: try uint64(), count: try length())
        }
        var consumers = try list { reader in
            let name = try reader.text()
            let lastSeenAt = try reader.uint64()
            let lastActiveAt = type.rawValue >= RDBType.streamVersion3.rawValue ? try reader.uint64() : lastSeenAt
            let own = try reader.deliveries(from: &pending)
            return WholeStream.Consumer(
                // Redis stores -1 for a consumer that never received an entry.
                name: name, lastSeenAt: lastSeenAt, lastActiveAt: lastActiveAt == .max ? 0 : lastActiveAt, pendingCount: UInt64(own.count),
                pending: own)
        }
        // Redis 8.8's `XNACK` leaves entries pending without a consumer. Assign them to an unnamed one, so that they can be claimed.
        let released = type == .streamWithReleasedEntries ? try deliveries(from: &pending) : []
        if !released.isEmpty {
            let all = released + consumers.filter(\.name.isEmpty).flatMap(\.pending)
            consumers.removeAll(where: \.name.isEmpty)
            consumers.append(WholeStream.Consumer(name: [], lastSeenAt: 0, lastActiveAt: 0, pendingCount: UInt64(all.count), pending: all))
        }
        try require(pending.isEmpty)
        return WholeStream.Group(
            name: name, last: last, entriesRead: entriesRead == .max ? nil : entriesRead, lag: nil, consumers: consumers)
    }

    private mutating func deliveries(from pending: inout [StreamID: WholeStream.Delivery]) throws -> [WholeStream.Delivery] {
        try list { reader in
            guard let delivery = pending.removeValue(forKey: try reader.rawID()) else { throw badFormatError }
            return delivery
        }
    }
}
