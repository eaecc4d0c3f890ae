import DecreeCommands
package import DecreeRDB
package import DecreeRows

/// A key's earlier value. It is read chunk by chunk, and leaves out the hash fields that have expired since.
package struct SavedValue {
    package typealias ChunkReader = ((RDBChunk) throws -> Void) throws -> Void

    let key: Key
    let expiresAt: Int64?
    let kind: KeyKind
    private let read: ChunkReader
    private var now: Int64

    /// Creates the value. Nil if the key has expired by `now`, which is in milliseconds since 1970.
    package init?(_ key: Key, _ kind: KeyKind, expiresAt: UInt64?, now: Int64, read: @escaping ChunkReader) {
        guard expiresAt ?? .max > now else { return nil }
        self.key = key
        self.kind = kind
        self.expiresAt = expiresAt.map(Int64.init(clamping:))
        self.now = now
        self.read = read
    }

    init?(_ key: Key, in rows: any ReadableRows, now: Int64) throws {
        guard let row = try rows.found(at: key, reading: .max) else { return nil }
        self.init(key, KeyKind(row.content.kind), expiresAt: row.expiresAt, now: now) {
            try KeyExport(rows).forEachChunk(of: row.content, $0)
        }
    }

    /// The digest of the value without the fields that have expired by `time`, which defaults to `now`.
    func digest(at time: Int64? = nil) throws -> ValueDigest {
        var value = self
        value.now = time ?? now
        var digest = ValueDigest()
        try value.forEachChunk { digest.add($0) }
        return digest
    }

    func forEachChunk(_ body: (RDBChunk) throws -> Void) throws {
        try read { chunk in
            guard case .hash(let fields) = chunk else { return try body(chunk) }
            let alive = fields.filter { $0.expiresAt ?? .max > now }
            if !alive.isEmpty { try body(.hash(alive)) }
        }
    }
}

/// A hash for comparing two values, however they are split into chunks. It is valid only within one process.
struct ValueDigest: Equatable {
    private var sum = 0
    private(set) var elementCount = 0
    private(set) var byteCount = 0
    private(set) var isEmpty = true

    mutating func add(_ chunk: RDBChunk) {
        isEmpty = false
        switch chunk {
        case .string(let value): add(.string, [value])
        case .set(let members): for member in members { add(.set, [member]) }
        case .list(let items): for item in items { add(.list, [item], number: Int64(elementCount)) }
        // Adding 0 turns -0 into 0, as a dump does.
        case .sortedSet(let members): for member in members { add(.sortedSet, [member.name, Score(member.score.number + 0).text]) }
        case .entries(let entries): for entry in entries { add(.stream, [entry.id.text] + entry.fields) }
        case .hash(let fields): for field in fields { add(.hash, [field.name, field.value], number: field.expiresAt ?? 0) }
        case .streamEnd(let end): add(end)
        }
    }

    private mutating func add(_ kind: KeyKind, _ words: [Bytes], number: Int64 = 0) {
        var hasher = Hasher()
        hasher.combine(kind)
        hasher.combine(number)
        for word in words {
            hasher.combine(word.count)
            word.withUnsafeBytes { hasher.combine(bytes: $0) }
            byteCount += word.count
        }
        sum &+= hasher.finalize()
        elementCount += 1
    }

    /// Adds a stream's metadata, except for the times at which consumers were last seen, which a dump does not keep exactly.
    private mutating func add(_ end: WholeStream) {
        var hasher = Hasher()
        hasher.combine([end.last, end.maxDeletedID])
        hasher.combine(end.entriesAdded)
        for group in end.groups {
            hasher.combine(group.entriesRead)
            hasher.combine([group.name] + group.consumers.map(\.name))
            hasher.combine(group.last)
            hasher.combine(group.consumers.map(\.pending))
        }
        sum &+= hasher.finalize()
    }
}
