package import DecreeCommands
import DecreeHashing
package import DecreeRows

/// Commands for keys of one shard that take effect together, at one slot, or not at all.
package struct Transaction: Hashable, Sendable {
    /// The watched keys. If any of them has changed when the transaction is applied, the transaction has no effect.
    package let conditions: [WatchedKey]
    /// The rows that a script read, which must still be unchanged. Empty without a script.
    package let expected: [ExpectedRow]
    package let commands: [Command]
    /// The script's reply. If set, it is the outcome, instead of the outcomes of the commands.
    package let reply: [UInt8]?
    /// Empty unless this is a *batch*: independent client commands that a coordinator combined. In a batch, `positions[i]` is the index of
    /// the client command that `commands[i]` belongs to. That index is the same in all shards. Needs feature level 7.
    package let positions: [UInt32]

    package init(
        conditions: [WatchedKey], expected: [ExpectedRow] = [], commands: [Command], reply: [UInt8]? = nil, positions: [UInt32] = []
    ) {
        self.positions = positions
        self.conditions = conditions
        self.expected = expected
        self.commands = commands
        self.reply = reply
    }

    /// The maximum total size of the answers of a read-only transaction. It is more than a gateway buffers for its clients.
    package static let readBytesMax = 256 << 20

    /// What a script's effects depend on. Nil unless this transaction holds a script's effects, at feature level 3 or above.
    package var preconditions: Preconditions? {
        if case .query(.preconditions(let preconditions))? = commands.first { preconditions } else { nil }
    }

    package func with(preconditions: Preconditions) -> Transaction {
        var all: [Command] = []
        all.reserveCapacity(commands.count + 1)
        all.append(.query(.preconditions(preconditions)))
        all += commands
        return Transaction(
            conditions: conditions, expected: expected, commands: all, reply: reply, positions: positions.prefix(1) + positions)
    }

    package var isBatch: Bool { !positions.isEmpty }

    /// The position of the client's command that `commands[index]` belongs to. Nil unless this is a batch.
    package func position(ofCommandAt index: Int) -> Int? { isBatch ? Int(positions[index]) : nil }

    /// Returns a transaction with only the commands at these indexes, and without conditions.
    package func withOnlyCommands(_ indexes: [Int], reply: [UInt8]? = nil) -> Transaction {
        Transaction(
            conditions: [], commands: indexes.map { commands[$0] }, reply: reply, positions: isBatch ? indexes.map { positions[$0] } : [])
    }

    var neededLevel: UInt16 { commands.reduce(0) { max($0, $1.neededLevel) } }

    package var writes: [any WriteOperation] { commands.compactMap { $0.write?.operation } }

    var keys: CommandKeys {
        // Include the rows that a script read: it must not rely on leftover rows of keys that moved. Release 0.2.0 does not check this.
        var named = conditions.map(\.key)
        named.reserveCapacity(named.count + commands.count + expected.count)
        for command in commands { if case .one(let key) = command.keys { named.append(key) } else { named += command.keys.all } }
        if preconditions != nil { for row in expected { named.append(row.key) } }
        return named.isEmpty ? .none : .several(named)
    }

    func matchesExpectedRows(in rows: some ReadableRows) throws -> Bool {
        for row in expected where try !row.isUnchanged(in: rows) { return false }
        return true
    }

    /// The first key of the first mutation that has one. The ledger's views show it for the transaction.
    var firstWrittenKey: [UInt8] {
        for case .mutation(let mutation) in commands where !mutation.firstKey.isEmpty { return mutation.firstKey }
        return []
    }

    /// Whether the transaction only reads, so that it need not go through the log.
    package var isReadOnly: Bool {
        commands.allSatisfy { if case .query = $0 { true } else { false } }
    }

    /// Whether the transaction holds only a pipeline's reads. They go through the log to stay in order with the pipeline's writes.
    var isPipelinedRead: Bool { reply == nil && isReadOnly }
}

/// A key, and the slot of its last write. For an absent key, `modifiedSlot` is its version in `AbsentKeys`, or 0.
package struct WatchedKey: Hashable, Sendable {
    package let key: [UInt8]
    package let modifiedSlot: UInt64

    package init(key: [UInt8], modifiedSlot: UInt64) {
        self.key = key
        self.modifiedSlot = modifiedSlot
    }

    /// Whether the key is unchanged, given its `current` version. A key that was watched at version 0 need only be absent.
    package func isUnchanged(_ current: UInt64) -> Bool {
        current == modifiedSlot || modifiedSlot == 0 && AbsentKeys.isAbsentKeyVersion(current)
    }
}

/// A row as a script read it. It is compared by content and not by slot, since a script can build on an earlier script's writes that have
/// no slot yet.
package struct ExpectedRow: Hashable, Sendable {
    package let key: [UInt8]
    /// The row's encoded content, or nil if the key does not exist. A long value is represented by its hash.
    package let content: [UInt8]?
    package let expiresAt: UInt64?

    /// The lowest provisional collection id. A collection has such an id until the command that creates it is applied. An `ExpectedRow`
    /// stores a provisional id as 0, which matches any id.
    package static let firstProvisionalID: UInt64 = 1 << 61

    /// From feature level 4 on, a value of at least this length is represented by `StringValue.digest`. A SHA-1 hash would have to reread
    /// the whole value after each change.
    private static let digestThresholdBytes: Int = 4096
    private static let digestTag: UInt8 = 255

    /// Encodes `content` in the form that the group's feature level `level` allows.
    package init(key: [UInt8], content: RowContent?, expiresAt: UInt64?, atLevel level: UInt16 = 2) {
        self.key = key
        self.content = content.map { Self.bytes(of: $0, atLevel: level) }
        self.expiresAt = expiresAt
    }

    private var encodingFeatureLevel: UInt16 { content?.last == Self.digestTag ? 4 : 2 }

    /// Encodes content for comparison: a short string as it is, a long one as its hash and length, and a collection as its row, which
    /// includes a hash of the elements. The last byte says which form it is.
    private static func bytes(of content: RowContent, atLevel level: UInt16) -> [UInt8] {
        switch content {
        case .collection(var collection):
            if collection.id >= firstProvisionalID { collection.id = 0 }
            return collection.summary.bytes(followedBy: 1 + collection.kind.rawValue)
        case .string(let value) where value.count <= 64: return value.bytes.appending(0)
        case .string(let value) where level >= 4 && value.count >= digestThresholdBytes:
            return [value.digest.littleEndian, UInt64(value.count).littleEndian].withUnsafeBytes { Bytes($0) } + [digestTag]
        case .string(let value): return SHA1.hash(value.bytes) + withUnsafeBytes(of: UInt64(value.count).littleEndian) { Array($0) } + [1]
        }
    }

    fileprivate init(key: [UInt8], content: [UInt8]?, expiresAt: UInt64?) {
        self.key = key
        self.content = content
        self.expiresAt = expiresAt
    }

    func isUnchanged(in rows: some ReadableRows) throws -> Bool {
        guard let row = try rows.found(at: key, reading: content?.last == Self.digestTag ? 0 : .max) else {
            return content == nil && expiresAt == nil
        }
        guard let content, row.expiresAt == expiresAt else { return false }
        var found = row.content
        if content.first == UInt8(ascii: "0"), case .collection(var collection) = found {
            collection.id = 0
            found = .collection(collection)
        }
        return Self.bytes(of: found, atLevel: encodingFeatureLevel).isSame(as: content)
    }
}

/// The byte form: count of conditions, then for each the key and its slot u64; count of expected rows, then for each the key, its optional
/// content, and 0 or when it expires u64; the optional reply; count of commands, then for each 0 u8 and a query in its own
/// form, or the kind u8, the first key and the rest of a mutation.
///
/// The `positions` of a batch are encoded as one more command, which the ledger's views skip as a query: 0 u8, then counted bytes with
/// `positionsPrefix` and one u32 for each position.
extension Transaction {
    /// The prefix of the encoded positions. No encoded query begins with these bytes.
    private static let positionsPrefix: [UInt8] = [0, 0]

    var byteCount: Int {
        let commandBytes = commands.reduce(15 + (reply?.count ?? 0) + (isBatch ? 8 + 4 * positions.count : 0)) { $0 + $1.byteCount }
        let expectedBytes = expected.reduce(commandBytes) { $0 + $1.key.count + ($1.content?.count ?? 0) + 14 }
        return conditions.reduce(expectedBytes) { $0 + $1.key.count + 11 }
    }

    func write(to writer: inout ByteWriter) {
        conditions.write(to: &writer)
        writer.write(list: expected) { writer, row in
            writer.write(counted: row.key)
            writer.write(optional: row.content)
            writer.write(row.expiresAt ?? 0)
        }
        writer.write(optional: reply)
        writer.writeVarint(UInt64(commands.count + (isBatch ? 1 : 0)))
        for command in commands {
            switch command {
            case .query(let query):
                writer.write(0 as UInt8)
                writer.write(counted: query.bytes)
            case .mutation(let mutation):
                writer.write(mutation.kind)
                writer.write(counted: mutation.firstKey)
                mutation.writeRest(to: &writer)
            }
        }
        guard isBatch else { return }
        writer.write(0 as UInt8)
        writer.writeVarint(UInt64(Self.positionsPrefix.count + 4 * positions.count))
        writer.write(raw: Self.positionsPrefix)
        for position in positions { writer.write(position) }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        let conditions = try [WatchedKey](from: &reader)
        let expected = try reader.readList { (reader) throws(CodingError) in
            let key = try reader.readCounted()
            let content = try reader.readOptional()
            let expiresAt = try reader.read(UInt64.self)
            return ExpectedRow(key: key, content: content, expiresAt: expiresAt == 0 ? nil : expiresAt)
        }
        let reply = try reader.readOptional()
        var positions: [UInt32] = []
        var commands: [Command] = []
        let count = try reader.readCount()
        commands.reserveCapacity(min(count, 1024))
        for index in 0..<count {
            let kind = try reader.read(UInt8.self)
            let bytes = try reader.readCounted()
            if kind != 0 {
                commands.append(.mutation(.write(try Mutation.write(kind: kind, firstKey: bytes, restFrom: &reader))))
            } else if index > 0, index == count - 1, bytes.starts(with: Self.positionsPrefix) {
                positions = try Self.positions(in: bytes, count: index)
            } else {
                // Check before decoding, since deeply nested transactions would overflow the stack.
                guard !Query.hasTransaction(bytes) else { throw .malformed("a transaction in another one") }
                commands.append(.query(try Query(bytes: bytes)))
            }
        }
        guard positions.isEmpty || reply != nil || conditions.isEmpty && expected.isEmpty else {
            throw .malformed("a batch with conditions")
        }
        self.init(conditions: conditions, expected: expected, commands: commands, reply: reply, positions: positions)
    }

    private static func positions(in bytes: [UInt8], count: Int) throws(CodingError) -> [UInt32] {
        try ByteReader.reading(bytes) { (reader) throws(CodingError) in
            _ = try reader.read(raw: positionsPrefix.count)
            return try (0..<count).map { (_) throws(CodingError) in try reader.read(UInt32.self) }
        }
    }
}

extension [WatchedKey] {
    func write(to writer: inout ByteWriter) {
        writer.write(list: self) { writer, watched in
            writer.write(counted: watched.key)
            writer.write(watched.modifiedSlot)
        }
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        self = try reader.readList { (item) throws(CodingError) in WatchedKey(key: try item.readCounted(), modifiedSlot: try item.read()) }
    }
}
