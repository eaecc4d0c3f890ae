package import DecreeRDB
package import DecreeRows

/// Writes a table's keys to an RDB file. Only a stream's groups are held in memory in full.
package struct KeyExport {
    private let rows: any ReadableRows

    /// Redis's own limit for the entries of one listpack.
    private static let pageSizeMax: Int = 100

    package init(_ rows: any ReadableRows) { self.rows = rows }

    /// Writes one key. Returns false if it has expired. `didWrite` is called after each chunk, so that the caller can flush the bytes.
    package func write(_ key: Key, to file: inout RDBFileWriter, didWrite: (inout RDBFileWriter) throws -> Void) throws -> Bool {
        let state = try rows.state(of: key)
        switch try rows.content(of: key, state) {
        case nil: return false
        case .string(let value):
            file.begin(key, .string, count: 1, expiresAt: state?.expiresAt, earliestFieldExpiry: nil)
            file.write(.string(value.bytes))
        case .collection(let collection):
            var count = collection.kind == .stream ? 0 : collection.count
            if collection.kind == .stream { try forEachPage(of: collection) { _ in count += 1 } }
            let earliestFieldExpiry = collection.kind == .hash ? collection.details.first.map(Int64.init(clamping:)) : nil
            file.begin(key, KeyKind(collection.kind), count: count, expiresAt: state?.expiresAt, earliestFieldExpiry: earliestFieldExpiry)
            try forEachChunk(of: .collection(collection)) {
                file.write($0)
                try didWrite(&file)
            }
        }
        try didWrite(&file)
        return true
    }

    package func forEachChunk(of content: RowContent, _ body: (RDBChunk) throws -> Void) throws {
        switch content {
        case .string(let value): try body(.string(value.bytes))
        case .collection(let collection):
            try forEachPage(of: collection) { try body(try chunk($0, of: collection)) }
            if collection.kind == .stream, let end = try rows.streamWithoutEntries(collection, .newest) { try body(.streamEnd(end)) }
        }
    }

    private func forEachPage(of collection: Collection, _ body: ([Element]) throws -> Void) throws {
        var page: [Element] = []
        var byteCount = 0
        func add(_ element: Element) throws -> Bool {
            page.append(element)
            byteCount += element.subkey.count + element.value.count
            if page.count == Self.pageSizeMax || byteCount >= RDBChunk.bytesMax {
                try body(page)
                page = []
                byteCount = 0
            }
            return true
        }
        switch collection.kind {
        case .hash, .set, .sortedSet: try rows.forEachMember(of: collection, isOrdered: true, add)
        case .list: try rows.forEachElement(in: ListPositions.all, of: collection, add)
        case .stream: try rows.forEachElement(in: StreamSubkey.entries, of: collection, add)
        }
        if !page.isEmpty { try body(page) }
    }

    private func chunk(_ page: [Element], of collection: Collection) throws -> RDBChunk {
        switch collection.kind {
        case .list: .list(page.map(\.value))
        case .set: .set(page.map { MemberSubkey.member($0.subkey) })
        case .sortedSet: .sortedSet(page.map { RDBValue.Member(name: MemberSubkey.member($0.subkey), score: Score(bytes: $0.value)) })
        case .stream: .entries(page.map { WholeStream.Entry(id: $0.streamID, fields: StreamFields.fields($0.value)) })
        case .hash:
            .hash(
                try page.map {
                    let time = collection.details.isEmpty ? nil : try rows.expiry(ofFieldAt: $0.subkey, of: collection)
                    return RDBValue.Field(name: MemberSubkey.member($0.subkey), value: $0.value, expiresAt: time.map(Int64.init(clamping:)))
                })
        }
    }
}
