package import DecreeRows

/// Writes a key's new state, as the coordinator of a cross-shard command computed it. Clients never send this. The shard first checks that
/// the rows which the coordinator read are unchanged (docs/internals/transactions.md, "Transactions across shards").
package struct PutRow: WriteOperation {
    /// What the write stores. The raw values are the operation codes.
    enum ContentKind: UInt8, CaseIterable {
        case removed = 140
        case string = 141
        case collection = 142
    }

    /// The maximum number of elements per write, since a commit can pause only between writes.
    private static let elementsMax: Int = 512

    var contentKind: ContentKind = .removed
    var key: Key = []
    /// When the key expires, in milliseconds since 1970; 0 for never.
    var expiresAt: UInt64 = 0
    var kind: Collection.Kind = .hash
    /// Whether the collection is new, and replaces the key's current value. Otherwise the write changes the existing collection.
    var isNewCollection: Bool = false
    var count: UInt64 = 0
    var details: [Int64] = []
    /// The keyspace events, separated by spaces. Each is its class's letter, followed by its name.
    var eventText: Bytes = []
    /// How many leading `strings` are the subkeys of elements to remove.
    var removedCount: UInt32 = 0
    /// The removed subkeys, followed by the subkey and value of each element to write. For a string key, just its value.
    ///
    /// An unpaired last string is the collection's order. Entries below feature level 4 ignore it, as release 0.3.0 does, so a coordinator
    /// need not know the shard's level.
    var strings: [Bytes] = [[]]

    /// Returns the writes that give `key` its state in `rows`. `formerID` is the id of the key's previous collection, if it still exists.
    package static func all(for key: Key, in rows: StagedRows, formerID: UInt64?, events: [KeyEvent]) throws -> [PutRow] {
        var first = PutRow(key: key, eventText: Bytes(events.map { "\($0.letter)\($0.name)" }.joined(separator: " ").utf8))
        let state = try rows.state(of: key)
        first.expiresAt = state?.expiresAt ?? 0
        switch try rows.content(of: key, state) {
        case nil: return [first]
        case .string(let value):
            first.contentKind = .string
            first.strings = [value.bytes]
            return [first]
        case .collection(let collection):
            first.contentKind = .collection
            first.kind = collection.kind
            first.isNewCollection = collection.id != formerID
            (first.count, first.details) = (collection.count, collection.details.map { Int64(bitPattern: $0) })
            var slices: [PutRow] = first.slices(
                of: first.isNewCollection ? try elements(of: collection, in: rows) : rows.changedElements(of: collection.id))
            if let order = collection.order { slices[slices.count - 1].strings.append(order) }
            return slices
        }
    }

    private static func elements(of collection: Collection, in rows: StagedRows) throws -> [(key: Bytes, value: Bytes?)] {
        var all: [(key: Bytes, value: Bytes?)] = []
        var range: ElementRange = .all
        while case let page = try rows.elements(in: range, of: collection.id, limit: min(64 + all.count, 16_384)), let last = page.last {
            all += page.map { ($0.subkey, $0.value) }
            range = range.following(last.subkey)
        }
        return all
    }

    /// Splits `changes` over several writes. Only the last one sets the key's expiry, which may already have passed.
    private func slices(of changes: [(key: Bytes, value: Bytes?)]) -> [PutRow] {
        stride(from: 0, to: max(changes.count, 1), by: Self.elementsMax).map { start in
            var slice = self
            let part = changes.dropFirst(start).prefix(Self.elementsMax)
            slice.strings = part.filter { $0.value == nil }.map(\.key)
            slice.removedCount = UInt32(slice.strings.count)
            for case (let subkey, let value?) in part { slice.strings += [subkey, value] }
            if start > 0 {
                slice.isNewCollection = false
                slice.eventText = []
            }
            if part.endIndex < changes.count { slice.expiresAt = 0 }
            return slice
        }
    }

    package var code: OperationCode { .collection(contentKind.rawValue, level: 3) }
    package var variants: [PutRow] { ContentKind.allCases.map { PutRow(contentKind: $0) } }
    package var name: String { contentKind == .removed ? "remove key" : contentKind == .string ? "put string" : "put elements" }
    package var onlyRemoves: Bool {
        contentKind == .removed || contentKind == .collection && !isNewCollection && strings.count <= Int(removedCount) + 1
    }
    private var order: Bytes? { (strings.count - Int(removedCount)).isMultiple(of: 2) ? nil : strings.last }

    /// Whether the key or one of its fields has a TTL. A hash has `details` only if one of its fields has a TTL.
    package var hasExpiry: Bool { expiresAt != 0 || contentKind == .collection && kind == .hash && !details.isEmpty }

    package mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.number(&expiresAt)
        coder.rawRepresentable(&kind)
        coder.flag(&isNewCollection)
        coder.number(&count)
        coder.number(&removedCount)
        coder.numbers(&details)
        coder.string(&eventText)
        coder.strings(&strings)
        coder.require(expiresAt <= Int64.max, "when a key expires")
        coder.require(contentKind == .collection ? removedCount <= strings.count : strings.count == 1, "the contents of a row")
    }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let expiry: Expiry = expiresAt == 0 ? .never : .at(expiresAt)
        switch contentKind {
        case .removed: _ = try rows.remove(key)
        case .string: try rows.put(key, strings[0], expiry: expiry, slot: context.slot)
        case .collection:
            if isNewCollection { _ = try rows.remove(key) }
            guard var collection = isNewCollection ? Collection(kind: kind, id: rows.nextCollectionID) : try rows.collection(of: key, kind)
            else {
                return .failed(.noSuchKey)
            }
            for subkey in strings.prefix(Int(removedCount)) { try rows.change(subkey, to: nil, in: &collection) }
            for index in stride(from: Int(removedCount), to: strings.count - 1, by: 2) {
                try rows.change(strings[index], to: strings[index + 1], in: &collection)
            }
            (collection.count, collection.details) = (count, details.map { UInt64(bitPattern: $0) })
            collection.order = context.isAtLeastLevel4 ? order : nil
            try rows.put(key, collection, expiry: expiry, slot: context.slot)
        }
        return .done
    }

    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        progress.workLeft -= strings.reduce(0) { $0 + Work.write + Work.ofBytes($1.count) }
        return try apply(to: &rows, in: context)
    }

    package func events(for key: Key) -> [KeyEvent] {
        String(decoding: eventText, as: UTF8.self).split(separator: " ").compactMap { text in
            text.first.map { KeyEvent(String(text.dropFirst()), $0) }
        }
    }

    package func events(forRemoved key: Key) -> [KeyEvent] { events(for: key) }

    package func text(_ quoted: KeyQuoter) -> String { "\(name) \(quoted(key))" + (contentKind == .string ? " \(quoted(strings[0]))" : "") }

    package var redisCommand: CommandText {
        switch contentKind {
        case .removed: return "DEL \(key: key)"
        case .string: return "SET \(key: key) \(strings) \("PXAT \(expiresAt)", if: expiresAt != 0)"
        case .collection:
            guard let changes = elementCommands else { return .unavailable }
            let expiry: CommandText = expiresAt != 0 ? "PEXPIREAT \(key: key) \(expiresAt)" : isNewCollection ? "" : "PERSIST \(key: key)"
            return "\("DEL \(key: key)", if: isNewCollection); \(changes); \(expiry)"
        }
    }

    /// The Redis commands that make the same changes. Nil if none can be derived, as for list positions, a stream's state, or field TTLs.
    private var elementCommands: CommandText? {
        let removed = Array(strings.prefix(Int(removedCount)))
        let written: [Element] = stride(from: removed.count, to: strings.count - 1, by: 2).map {
            Element(subkey: strings[$0], value: strings[$0 + 1])
        }
        let members = written.filter { MemberSubkey.isMember($0.subkey) }
        let gone = removed.filter(MemberSubkey.isMember).map(MemberSubkey.member)
        let addition: CommandText
        switch kind {
        case .stream: return nil
        case .list:
            guard isNewCollection, count == UInt64(written.count) else { return nil }
            return ListPush(key: key, end: .right, elements: written.map(\.value)).redisCommand
        case .hash:
            guard details.isEmpty, members.count == written.count, gone.count == removed.count else { return nil }
            addition =
                HashSet(key: key, fieldsAndValues: members.flatMap { [MemberSubkey.member($0.subkey), $0.value] }).redisCommand
        case .set: addition = SetAdd(key: key, members: members.map { MemberSubkey.member($0.subkey) }).redisCommand
        case .sortedSet:
            let scored: [ScoredMember] = members.map {
                ScoredMember(member: MemberSubkey.member($0.subkey), score: Score(bytes: $0.value))
            }
            addition = SortedSetAdd(key: key, members: scored).redisCommand
        }
        let removal = RemoveMembers(key: key, kind: kind, members: gone).redisCommand
        return "\(addition, if: !members.isEmpty); \(removal, if: !gone.isEmpty)"
    }
}
