import Rows

/// Redis packs about a hundred entries of a stream into one listpack. It begins with field names, and an entry that has these leaves them out.
private enum EntryFlags {
    static let isRemoved: Int64 = 1
    static let hasSameNames: Int64 = 2
}

extension RDBWriter {
    private static let entriesPerPack: Int = 100

    mutating func write(_ stream: WholeStream) {
        let packs = stride(from: 0, to: stream.entries.count, by: Self.entriesPerPack).map {
            stream.entries[$0..<min($0 + Self.entriesPerPack, stream.entries.count)]
        }
        write(list: packs) { $0.write($1) }
        write(length: UInt64(stream.entries.count))
        write(id: stream.last)
        write(id: stream.entries.first?.id ?? .zero)
        write(id: stream.removed)
        write(length: stream.addedCount)
        write(list: stream.groups) { $0.write($1) }
    }

    private mutating func write(_ entries: ArraySlice<WholeStream.Entry>) {
        guard let first = entries.first else { return }
        func names(_ entry: WholeStream.Entry) -> [Bytes] { stride(from: 0, to: entry.fields.count, by: 2).map { entry.fields[$0] } }
        var pack = ListpackWriter()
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
            // The number of the entry's items, for reading backwards.
            pack.write(Int64(isSame ? 3 + entry.fields.count / 2 : 4 + entry.fields.count))
        }
        write(length: 16)
        write(wholeID: first.id)
        write(text: pack.bytes)
    }

    private mutating func write(_ group: WholeStream.Group) {
        write(text: group.name)
        write(id: group.last)
        write(length: group.readCount ?? .max)
        write(list: group.consumers.flatMap(\.pending).sorted { $0.id < $1.id }) {
            $0.write(wholeID: $1.id)
            $0.write($1.time)
            $0.write(length: $1.count)
        }
        write(list: group.consumers) {
            $0.write(text: $1.name)
            $0.write($1.seenAt)
            $0.write(list: $1.pending) { $0.write(wholeID: $1.id) }
        }
    }
}

extension RDBReader {
    mutating func stream(_ type: RDBType) throws -> WholeStream {
        let packs = try list { reader in
            try require(reader.length() == 16)
            let first = try reader.wholeID()
            return try Self.entries(reader.listpack(), from: first)
        }
        let entries = Array(packs.joined())
        try require(length() == entries.count)
        let last = try id()
        var (removed, addedCount) = (StreamID.zero, UInt64(entries.count))
        if type != .oldStream {
            _ = try id()
            (removed, addedCount) = (try id(), try length())
        }
        let groups = try list { try $0.group(type) }
        return WholeStream(last: last, removed: removed, addedCount: addedCount, entries: entries, groups: groups)
    }

    private mutating func id() throws -> StreamID { StreamID(try length(), try length()) }

    private mutating func wholeID() throws -> StreamID { StreamID(try bigEndian(byteCount: 8), try bigEndian(byteCount: 8)) }

    private static func entries(_ pack: [Bytes], from first: StreamID) throws -> [WholeStream.Entry] {
        var rest = pack[...]
        func text() throws -> Bytes {
            guard let text = rest.popFirst() else { throw badFormat }
            return text
        }
        func number() throws -> Int64 {
            guard let number = Int64(String(decoding: try text(), as: UTF8.self)) else { throw badFormat }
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

    private mutating func group(_ type: RDBType) throws -> WholeStream.Group {
        let (name, last) = (try text(), try id())
        let readCount = type == .oldStream ? .max : try length()
        var pending: [StreamID: WholeStream.Delivery] = [:]
        for _ in 0..<(try length()) {
            let id = try wholeID()
            pending[id] = WholeStream.Delivery(id: id, time: try bits(), count: try length())
        }
        let consumers = try list { reader in
            let (name, seenAt) = (try reader.text(), try reader.bits())
            let activeAt = type == .newStream ? try reader.bits() : seenAt
            let own = try reader.list { reader in
                guard let delivery = pending.removeValue(forKey: try reader.wholeID()) else { throw badFormat }
                return delivery
            }
            return WholeStream.Consumer(
                // Redis has -1 for a consumer that has never got an entry.
                name: name, seenAt: seenAt, activeAt: activeAt == .max ? 0 : activeAt, pendingCount: UInt64(own.count), pending: own)
        }
        try require(pending.isEmpty)
        return WholeStream.Group(name: name, last: last, readCount: readCount == .max ? nil : readCount, lag: nil, consumers: consumers)
    }
}
