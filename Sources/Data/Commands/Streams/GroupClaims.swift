import DecreeRESP
import DecreeRows

/// Transfers pending entries to a consumer, and returns them.
struct GroupClaim: WriteOperation {
    /// How `time` is interpreted. The raw values are part of the log format.
    enum TimeKind: Int64 {
        case now = 0
        case absoluteTime = 1
        case idleTime = 2
    }

    var key: Key = []
    var group: Bytes = []
    var consumer: Bytes = []
    var idleMillisecondsMin: Int64 = 0
    /// `JUSTID`: returns no fields, and does not increment the delivery count.
    var returnsOnlyIDs: Bool = false
    /// `FORCE`: also claims entries that are not pending.
    var claimsNonPending: Bool = false
    var deliveryCount: Int64?
    var timeKind: TimeKind = .now
    /// The delivery time to record for the entries.
    var time: Int64 = 0
    var ids: [StreamID] = []

    static let commands: [DataCommand] = .single(
        "xclaim", arity: -6, .fastRemoval, keys: .updatesKey, .stream, tips: [.anyOutput], since: "5.0.0", complexity: "O(N)",
        "Transfers pending entries to a consumer."
    ) {
        let claim = try parse($0)
        return .write(claim, .nested.withNoGroupError(group: claim.group, orKeys: [claim.key]))
    }

    /// `XCLAIM key group consumer milliseconds id …`
    /// `[IDLE milliseconds] [TIME milliseconds] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> GroupClaim {
        var claim = GroupClaim()
        for index in 5..<request.count {
            guard let id = try? request.streamID(index) else { break }
            claim.ids.append(id)
        }
        guard !claim.ids.isEmpty else { throw StreamID.invalidIDError }
        var options = request.options(from: 5 + claim.ids.count)
        while let word = options.word() {
            switch word {
            case "FORCE": claim.claimsNonPending = true
            case "JUSTID": claim.returnsOnlyIDs = true
            case "IDLE" where options.hasMore: (claim.timeKind, claim.time) = (.idleTime, try options.integer())
            case "TIME" where options.hasMore: (claim.timeKind, claim.time) = (.absoluteTime, try options.integer())
            case "RETRYCOUNT" where options.hasMore: claim.deliveryCount = try options.integer()
            // Ignored: only Redis's own replication needs it.
            case "LASTID" where options.hasMore: _ = try request.streamID(try options.next())
            default: throw RequestError("ERR Unrecognized XCLAIM option '\(request.arguments.prefix(word.index))'")
            }
        }
        claim.idleMillisecondsMin = try request.integer(4, from: .min, else: "ERR Invalid min-idle-time argument for XCLAIM")
        (claim.key, claim.group, claim.consumer) = (try request.key(1), try request.value(2), try request.value(3))
        return claim
    }

    var code: OperationCode { .collection(105) }
    var mayAnswerManyElements: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        var hasCount = deliveryCount != nil
        var count = deliveryCount ?? 0
        coder.key(&key, .readWrite)
        coder.string(&group)
        coder.string(&consumer)
        coder.number(&idleMillisecondsMin)
        coder.flag(&returnsOnlyIDs)
        coder.flag(&claimsNonPending)
        coder.flag(&hasCount)
        coder.number(&count)
        coder.rawRepresentable(&timeKind)
        coder.number(&time)
        coder.streamIDs(&ids)
        deliveryCount = hasCount ? count : nil
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var open = try OpenGroup(group, at: key, in: rows) else { return .failed(.noGroup) }
        var claimed: [Outcome] = []
        var budget = context.budget
        var reads = CommandReadCache<StreamID, Outcome>()
        for id in ids {
            guard case .claimed(let entry) = try claim(id, &open, &rows, in: context) else { continue }
            if !returnsOnlyIDs { try budget.spend(entry.value.count) }
            if let item = reads.value(of: id, byteCount: \.byteCount, read: { answer(for: entry) }) { claimed.append(item) }
        }
        if context.isAtLeastLevel4 { try open.changeConsumer(consumer, in: &rows) { [now = rows.time] in $0.lastSeenAt = now } }
        try open.stream.writeHeader(in: &rows, slot: context.slot)
        return .items(claimed)
    }

    fileprivate enum Effect {
        case claimed(Element)
        case skipped
        /// The entry is no longer in the stream, so it was removed from the pending entries too.
        case removed
    }

    fileprivate func claim(_ id: StreamID, _ open: inout OpenGroup, _ rows: inout some Rows, in context: OperationContext) throws -> Effect
    {
        let now = rows.time
        let old = try rows.delivery(id, of: group, in: open.stream.header)
        guard let entry = try rows.entry(id, of: open.stream.header) else {
            guard try open.removePending(id, from: &rows) else { return .skipped }
            open.state.pendingCount = open.state.pendingCount.saturatingMinus(1)
            try open.save(in: &rows)
            return .removed
        }
        if let old {
            guard now.saturatingMinus(old.time) >= idleMillisecondsMin else { return .skipped }
            try open.removePending(id, from: &rows)
        } else {
            guard claimsNonPending else { return .skipped }
            open.state.pendingCount += 1
            try open.save(in: &rows)
        }
        // As in Redis, an entry that `FORCE` makes pending starts with a delivery count of 1, which the claim then increments.
        let oldCount = old?.count ?? (context.isAtLeastLevel4 ? 1 : nil)
        let count = deliveryCount.map(UInt64.init(clamping:)) ?? oldCount.map { $0 + (returnsOnlyIDs ? 0 : 1) } ?? 1
        try open.addPending(id, StreamDelivery(time: deliveryTime(at: now), count: count, consumer: consumer), in: &rows)
        try open.changeConsumer(consumer, in: &rows) {
            $0.pendingCount += 1
            if old != nil || context.isAtLeastLevel4 { ($0.lastSeenAt, $0.lastActiveAt) = (now, now) }
        }
        return .claimed(entry)
    }

    private func deliveryTime(at now: UInt64) -> UInt64 {
        switch timeKind {
        case .now: now
        case .absoluteTime: UInt64(clamping: time)
        case .idleTime: now.saturatingMinus(UInt64(clamping: time))
        }
    }

    fileprivate func answer(for entry: Element) -> Outcome { returnsOnlyIDs ? .value(entry.streamID.text) : entry.streamEntry }

    func events(for key: Key) -> [KeyEvent] { [] }

    var redisCommand: CommandText {
        let delivery: CommandText = timeKind == .now ? "" : "\(timeKind == .absoluteTime ? "TIME" : "IDLE") \(time)"
        let options: CommandText = "\(option: "RETRYCOUNT", deliveryCount) \("FORCE", if: claimsNonPending) \("JUSTID", if: returnsOnlyIDs)"
        return "XCLAIM \(key: key) \(group) \(consumer) \(idleMillisecondsMin) \(ids.map(\.text)) \(delivery) \(options)"
    }
}

extension GroupClaim: SlicedWrite {
    var items: [StreamID] {
        get { ids }
        set { ids = newValue }
    }
    var workPerItem: Int { 2 * OpenGroup.workPerPendingEntry }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try applyNextSlice(&progress, on: &rows, in: context, of: self) { slice, progress, rows in
            guard let stream: Collection = try OpenGroup(group, at: key, in: rows)?.stream.header else { return .failed(.noGroup) }
            let fits: Bool = try slice.ids.allSatisfy { id in
                try rows.entry(id, of: stream).map { progress.addToAnswerSize(with: .items([answer(for: $0)]), in: context) } ?? true
            }
            // If claiming every entry would overflow the answer, apply the write without steps: it may claim fewer entries, and still fit.
            return fits ? nil : try apply(to: &rows, in: context)
        }
    }
}

/// Claims the next idle entries. Returns the cursor (0-0 at the end), the entries, and the IDs of those that the stream no longer has.
struct GroupClaimNext: WriteOperation {
    var key: Key = []
    var group: Bytes = []
    var consumer: Bytes = []
    var idleMillisecondsMin: Int64 = 0
    var first: StreamID = .zero
    var count: Int64 = 100
    var returnsOnlyIDs: Bool = false

    static let commands: [DataCommand] = .single(
        "xautoclaim", arity: -6, .fastRemoval, keys: .deletesFromKey, .stream, tips: [.anyOutput], since: "6.2.0", complexity: "O(N)",
        "Transfers idle pending entries to a consumer."
    ) {
        let claim = try parse($0)
        return .write(claim, .nested.withNoGroupError(group: claim.group, orKeys: [claim.key]))
    }

    /// `XAUTOCLAIM key group consumer milliseconds start [COUNT count] [JUSTID]`
    private static func parse(_ request: CommandRequest) throws(RequestError) -> GroupClaimNext {
        var claim = GroupClaimNext()
        var options = request.options(from: 6)
        while let word = options.word() {
            switch word {
            case "JUSTID": claim.returnsOnlyIDs = true
            case "COUNT":
                claim.count = try options.integer()
                guard claim.count > 0, claim.count <= .max / 16 else { throw RequestError("ERR COUNT must be > 0") }
            default: throw .syntax
            }
        }
        claim.idleMillisecondsMin = try request.integer(4, from: .min, else: "ERR Invalid min-idle-time argument for XAUTOCLAIM")
        guard let first = try request.streamBound(5, isLower: true) else { throw RequestError("ERR invalid start ID for the interval") }
        (claim.first, claim.key, claim.group, claim.consumer) = (first, try request.key(1), try request.value(2), try request.value(3))
        return claim
    }

    var code: OperationCode { .collection(106) }
    var mayAnswerManyElements: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .readWrite)
        coder.string(&group)
        coder.string(&consumer)
        coder.number(&idleMillisecondsMin)
        coder.streamID(&first)
        coder.number(&count)
        coder.flag(&returnsOnlyIDs)
    }

    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        guard var open = try OpenGroup(group, at: key, in: rows) else { return .failed(.noGroup) }
        let claim = GroupClaim(group: group, consumer: consumer, idleMillisecondsMin: idleMillisecondsMin, returnsOnlyIDs: returnsOnlyIDs)
        let countMax = min(max(Int(clamping: count), 1), scanCountMax)
        // Examine up to ten entries for each one that may be returned. Read one more, whose ID becomes the cursor.
        let examinedMax = countMax * 10
        let range = StreamSubkey.pending(of: group, from: first)
        var pending = try rows.elements(in: range, of: open.stream.header, limit: examinedMax + 1)[...]
        var claimed: [Outcome] = []
        var budget = context.budget
        var removed: [Bytes?] = []
        while claimed.count + removed.count < countMax, pending.startIndex < examinedMax, let id = pending.popFirst()?.streamID {
            switch try claim.claim(id, &open, &rows, in: context) {
            case .claimed(let entry):
                if !returnsOnlyIDs { try budget.spend(entry.value.count) }
                claimed.append(claim.answer(for: entry))
            case .skipped: break
            case .removed: removed.append(id.text)
            }
        }
        // Create the consumer even if it claimed nothing. Release 0.2.0 did not, so its log entries must not either.
        if !context.isBelowLevel3 { try open.changeConsumer(consumer, in: &rows) { [now = rows.time] in $0.lastSeenAt = now } }
        try open.stream.writeHeader(in: &rows, slot: context.slot)
        return .items([.value((pending.first?.streamID ?? .zero).text), .items(claimed), .values(removed)])
    }

    func events(for key: Key) -> [KeyEvent] { [] }

    var redisCommand: CommandText {
        "XAUTOCLAIM \(key: key) \(group) \(consumer) \(idleMillisecondsMin) \(first.text) COUNT \(count) \("JUSTID", if: returnsOnlyIDs)"
    }
}
