import DecreeRESP
import DecreeRows

/// `XDELEX` and `XACKDEL`: removes entries by ID, handling consumer group references by `policy`. Returns an `Effect` for each ID.
struct StreamDelete: SteppedWrite {
    private enum Effect: Int64 {
        case notFound = -1
        case removed = 1
        case stillReferenced = 2
    }

    var key: Key = []
    /// The group for which each entry is acknowledged first. An entry that is not pending in it is not removed.
    var group: Bytes?
    var policy: StreamReferences.Policy = .keep
    var ids: [StreamID] = []

    static let commands: [DataCommand] = [
        DataCommand(
            "xdelex", arity: -5, .fastRemoval, keys: .deletesFromKey, .stream, since: "8.2.0", complexity: "O(N)",
            "Removes entries, with a policy for consumer group references."
        ) { .write(try parse($0, group: nil), .integers) },
        DataCommand(
            "xackdel", arity: -6, .fastRemoval, keys: .one(.readWrite, .update, .delete), .stream, since: "8.2.0", complexity: "O(N)",
            "Acknowledges entries for a group, and removes them."
        ) { .write(try parse($0, group: $0.value(2)), .integers) },
    ]

    /// `<XDELEX key | XACKDEL key group> [KEEPREF | DELREF | ACKED] IDS count id …`
    private static func parse(_ request: CommandRequest, group: Bytes?) throws -> StreamDelete {
        var options = request.options(from: group == nil ? 2 : 3)
        var policy: StreamReferences.Policy?
        var indexes: [Int] = []
        while options.hasMore {
            if options.take("IDS", operands: 1) {
                let count = try request.integer(options.next(), from: 1, else: "ERR Number of IDs must be a positive integer")
                guard count <= options.remainingCount else {
                    throw RequestError("ERR The `numids` parameter must match the number of arguments")
                }
                indexes = try (0..<count).map { _ in try options.next() }
            } else {
                guard policy == nil, let named = options.take(StreamReferences.Policy.keywords) else { throw RequestError.syntax }
                policy = named
            }
        }
        return try StreamDelete(key: request.key(1), group: group, policy: policy ?? .keep, ids: indexes.map(request.streamID))
    }

    var code: OperationCode { .collection(147, level: 4) }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.trailingString(&group)
        coder.rawRepresentable(&policy)
        coder.streamIDs(&ids)
    }

    /// Removes the next IDs. `progress.numbers` holds the `Effect` of each ID so far.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard var stream = try OpenCollection(existing: key, .stream, in: rows) else {
            return .integers(ids.map { _ in Effect.notFound.rawValue })
        }
        let references = try StreamReferences(policy, of: stream.header, in: rows)
        let work = Work.lookUp + Work.write + references.workPerEntry + (group == nil ? 0 : OpenGroup.workPerPendingEntry)
        for id in ids.dropFirst(progress.numbers.count).prefix(progress.affordableCount(work)) {
            progress.numbers.append(UInt64(bitPattern: try remove(id, from: &stream, references, in: &rows).rawValue))
            progress.workLeft -= work
        }
        try stream.writeHeader(in: &rows, slot: context.slot)
        return progress.numbers.count < ids.count ? nil : .integers(progress.numbers.map { Int64(bitPattern: $0) })
    }

    private func remove(_ id: StreamID, from stream: inout OpenCollection, _ references: StreamReferences, in rows: inout some Rows) throws
        -> Effect
    {
        if let group, try !stream.acknowledge(id, for: group, in: &rows) { return .notFound }
        guard try references.allowsRemoval(of: id, from: stream.header, in: rows) else { return .stillReferenced }
        try references.removeReferences(id, of: &stream, in: &rows)
        // As in Redis, an acknowledged entry counts as removed even if it was gone before.
        return try stream.removeEntry(id, from: &rows) || group != nil ? .removed : .notFound
    }

    func events(for key: Key) -> [KeyEvent] { [.stream("xdel")] }

    var redisCommand: CommandText {
        let rest: CommandText = "\(policy.commandWords) IDS \(ids.count) \(ids.map(\.text))"
        guard let group else { return "XDELEX \(key: key) \(rest)" }
        return "XACKDEL \(key: key) \(group) \(rest)"
    }
}
