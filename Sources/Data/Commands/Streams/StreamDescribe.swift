import DecreeRDB
import DecreeRESP
import DecreeRows

/// Returns what `XINFO` shows.
struct StreamDescribe: ReadOperation {
    /// What `XINFO` asks about. The raw values are part of the wire format.
    enum Subject: Int64 {
        case stream = 0
        case groups = 1
        case consumers = 2
        case wholeStream = 3
    }

    var key: Key = []
    var subject: Subject = .stream
    /// For `wholeStream`, the maximum number of entries in each list. 0 means no limit.
    var limit: Int64?
    /// The group whose consumers are asked for.
    var group: Bytes?

    static let commands: [DataCommand] = [
        command("stream", arity: -3, "Describes a stream.") {
            let key = try $0.key(2)
            guard $0.count > 3 else { return StreamDescribe(key: key) }
            guard $0.isWord(3, "FULL"), $0.count == 4 || $0.count == 6 && $0.isWord(4, "COUNT") else { throw RequestError.syntax }
            return StreamDescribe(key: key, subject: .wholeStream, limit: $0.count == 6 ? max(try $0.integer(5), 0) : 10)
        },
        command("groups", arity: 3, "Describes the groups of a stream.") { StreamDescribe(key: try $0.key(2), subject: .groups) },
        command("consumers", arity: 4, tips: [.anyOutput], "Describes the consumers of a group.") {
            StreamDescribe(key: try $0.key(2), subject: .consumers, group: try $0.value(3))
        },
    ]

    private static func command(
        _ name: String, arity: Int, tips: [CommandDescription.Tip] = [], _ summary: String,
        parse: @escaping @Sendable (CommandRequest) throws -> StreamDescribe
    ) -> DataCommand {
        DataCommand(
            "xinfo|\(name)", arity: arity, [.readonly], keys: .run(2, 2, [.readOnly, .access]), .stream, tips: tips, since: "5.0.0", summary
        ) {
            let describe = try parse($0)
            return .read(describe, .items { describe.reply(to: $0) }.withNoGroupError(group: describe.group ?? [], of: describe.key))
        }
    }

    var code: OperationCode { .collection(96) }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .read)
        coder.rawRepresentable(&subject)
        coder.trailingNumber(&limit)
        coder.trailingString(&group)
        coder.require((limit != nil) == (subject == .wholeStream) && (group != nil) == (subject == .consumers), "what XINFO describes")
    }

    private var countMax: Int { if let limit, limit > 0 { Int(clamping: limit) } else { .max } }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        guard let stream = try rows.collection(of: key, .stream) else { return .failed(.noSuchKey) }
        switch subject {
        case .stream: return .items(try summary(of: stream, rows))
        case .wholeStream:
            guard
                let whole = try rows.wholeStream(stream, countMax: countMax, context.rules, budget: context.budget).map(FlatCollection.init)
            else {
                return .failed(.answersTooLarge)
            }
            return .items(try summary(of: stream, rows) + whole.parts)
        case .groups:
            return .items(
                try rows.groups(of: stream, budget: context.budget).map { name, state in
                    let consumerCount = try rows.consumers(of: name, in: stream, context.rules).count
                    let counts = [state.entriesRead, try rows.lag(of: state, in: stream, context.rules)].map {
                        $0.map(Int64.init(clamping:))
                    }
                    return .items([
                        .value(name), .integer(Int64(consumerCount)), .count(state.pendingCount), .value(state.last.text),
                        .integers(counts),
                    ])
                })
        case .consumers:
            guard let group, try rows.group(group, of: stream) != nil else { return .failed(.noGroup) }
            return .items(
                try rows.consumers(of: group, in: stream, context.rules, budget: context.budget).map { name, state in
                    let inactive: Outcome = state.lastActiveAt == 0 ? .integer(-1) : .count(context.now.saturatingMinus(state.lastActiveAt))
                    return .items([
                        .value(name), .count(state.pendingCount), .count(context.now.saturatingMinus(state.lastSeenAt)), inactive,
                    ])
                })
        }
    }

    private func summary(of stream: Collection, _ rows: some ReadableRows) throws -> [Outcome] {
        let state = stream.streamState
        let ends = try [rows.firstEntry(of: stream), rows.lastEntry(of: stream)].map { $0?.streamEntry ?? .value(nil) }
        return [
            .count(stream.count), .value(state.last.text), .value(state.maxDeletedID.text), .count(state.entriesAdded),
            .count(state.groupCount),
        ] + ends
    }

    // MARK: Replies

    private func reply(to parts: [Outcome]) -> Reply? {
        switch subject {
        case .stream:
            guard parts.count == 7 else { return nil }
            let ends = Self.mapEntries(["groups", "first-entry", "last-entry"], parts[4...])
            return .map(Self.summaryFields(parts) + ends)
        case .wholeStream:
            guard parts.count == 9, case .stream(let stream)? = FlatCollection(.stream, parts: parts[7...])?.value else { return nil }
            let entries = stream.entries.map { Reply.array([.bulk($0.id.text), .strings($0.fields)]) }
            return .map(
                Self.summaryFields(parts) + Self.mapEntries(["entries": .array(entries), "groups": .array(stream.groups.map(reply))]))
        case .groups:
            return .array(
                parts.map {
                    guard case .items(let parts) = $0, parts.count == 5, case .integers(let counts) = parts[4], counts.count == 2 else {
                        return .null
                    }
                    let progress = Self.mapEntries(["entries-read": .number(counts[0]), "lag": .number(counts[1])])
                    return .map(Self.mapEntries(["name", "consumers", "pending", "last-delivered-id"], parts[...]) + progress)
                })
        case .consumers:
            return .array(
                parts.map {
                    guard case .items(let parts) = $0, parts.count == 4 else { return .null }
                    return .map(Self.mapEntries(["name", "pending", "idle", "inactive"], parts[...]))
                })
        }
    }

    private static func summaryFields(_ summary: [Outcome]) -> [Reply] {
        // Clients expect counts of Redis's radix tree, which does not exist here. Report blocks instead, the unit that `~` trims.
        let blockCount: Int64 =
            if case .integer(let count) = summary[0], count > 0 { (count - 1) / StreamTrimming.entriesPerBlock + 1 } else { 0 }
        let firstID: Reply = if case .items(let entry) = summary[5], let id = entry.first { Reply(nested: id) } else { .text("0-0") }
        return mapEntries([
            "length": Reply(nested: summary[0]), "radix-tree-keys": .integer(blockCount), "radix-tree-nodes": .integer(blockCount + 1),
            "last-generated-id": Reply(nested: summary[1]), "max-deleted-entry-id": Reply(nested: summary[2]),
            "entries-added": Reply(nested: summary[3]), "recorded-first-entry-id": firstID,
        ])
    }

    private func reply(for group: WholeStream.Group) -> Reply {
        let pending = group.consumers.flatMap { consumer in consumer.pending.map { (consumer: consumer.name, delivery: $0) } }
            .sorted { $0.delivery.id < $1.delivery.id }.prefix(countMax)
            .map { Reply.array([.bulk($1.id.text), .bulk($0), Self.count($1.time), Self.count($1.count)]) }
        return .map(
            Self.mapEntries([
                "name": .bulk(group.name), "last-delivered-id": .bulk(group.last.text), "entries-read": Self.count(group.entriesRead),
                "lag": Self.count(group.lag), "pel-count": Self.count(group.consumers.reduce(0 as UInt64) { $0 &+ $1.pendingCount }),
                "pending": .array(pending), "consumers": .array(group.consumers.map(Self.reply)),
            ]))
    }

    private static func reply(for consumer: WholeStream.Consumer) -> Reply {
        .map(
            mapEntries([
                "name": .bulk(consumer.name), "seen-time": count(consumer.lastSeenAt),
                "active-time": consumer.lastActiveAt == 0 ? .integer(-1) : count(consumer.lastActiveAt),
                "pel-count": count(consumer.pendingCount),
                "pending": .array(consumer.pending.map { .array([.bulk($0.id.text), count($0.time), count($0.count)]) }),
            ]))
    }

    private static func mapEntries(_ values: KeyValuePairs<String, Reply>) -> [Reply] { values.flatMap { [.text($0), $1] } }
    private static func mapEntries(_ names: [String], _ parts: ArraySlice<Outcome>) -> [Reply] {
        zip(names, parts).flatMap { [.text($0), Reply(nested: $1)] }
    }
    private static func count(_ number: UInt64?) -> Reply { .number(number.map(Int64.init(clamping:))) }
}
