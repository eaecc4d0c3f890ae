import DecreeRESP
import DecreeRows

/// Removes the oldest entries, and returns the number removed.
struct StreamTrim: SteppedWrite {
    var key: Key = []
    var trimming = StreamTrimming()

    static let commands: [DataCommand] = .single(
        "xtrim", arity: -4, [.write], keys: .deletesFromKey, .stream, tips: [.anyOutput], since: "5.0.0", complexity: "O(N)",
        "Removes the oldest entries."
    ) {
        var options = $0.options(from: 2)
        let policy = options.take(StreamReferences.Policy.keywords)
        guard var trimming = try StreamTrimming(parsing: &options) else { throw RequestError.syntax }
        trimming.setPolicy(policy ?? options.take(StreamReferences.Policy.keywords))
        try trimming.parseLimit(from: &options)
        guard !options.hasMore else { throw RequestError.syntax }
        return .write(StreamTrim(key: try $0.key(1), trimming: trimming), .integer)
    }

    var code: OperationCode { trimming.policy == .keep ? .collection(92) : .collection(149, level: 4) }
    var variants: [StreamTrim] { [StreamTrim(), StreamTrim(trimming: StreamTrimming(policy: .delete))] }
    var onlyRemoves: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        trimming.operands(&coder)
    }

    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        guard var stream = try OpenCollection(existing: key, .stream, in: rows) else { return .integer(0) }
        let isDone = try trimming.trim(&stream, &progress, in: &rows)
        try stream.writeHeader(in: &rows, slot: context.slot)
        return isDone ? .integer(Int64(progress.count)) : nil
    }

    func events(for key: Key) -> [KeyEvent] { [.stream("xtrim")] }

    var redisCommand: CommandText { "XTRIM \(key: key) \(trimming.commandWords)" }
}

/// The trimming options of `XADD` and `XTRIM`: which entries `MAXLEN` or `MINID` removes.
struct StreamTrimming: Equatable {
    enum Rule: Equatable {
        case keepAll
        case length(UInt64)
        case before(StreamID)
    }

    /// The entries per block in Redis. Decree has no blocks, but trims as if one ended at every hundredth entry ever added.
    static let entriesPerBlock: Int64 = 100

    var rule: Rule = .keepAll
    /// The maximum number of entries to remove; 0 for no limit.
    var limit: Int64 = 0
    /// Whether to remove only whole blocks, so that a stream of bounded length is not trimmed at every addition.
    var trimsWholeBlocks: Bool = false
    var policy: StreamReferences.Policy = .keep

    /// Sets the policy that the request named. As in Redis, only `KEEPREF` trims by blocks.
    mutating func setPolicy(_ named: StreamReferences.Policy?) {
        guard let named, named != .keep, rule != .keepAll else { return }
        policy = named
        trimsWholeBlocks = false
    }

    mutating func operands(_ coder: inout OperandCoder) {
        var (form, threshold): (UInt8, StreamID) =
            switch rule {
            case .keepAll: (0, .zero)
            case .length(let length): (1, StreamID(length, 0))
            case .before(let id): (2, id)
            }
        coder.number(&form)
        coder.require(form <= 2, "a rule for trimming")
        coder.streamID(&threshold)
        rule = form == 0 ? .keepAll : form == 1 ? .length(threshold.milliseconds) : .before(threshold)
        coder.number(&limit)
        coder.flag(&trimsWholeBlocks)
        if policy != .keep { coder.rawRepresentable(&policy) }
    }

    /// Runs one step of trimming. Returns false if more steps are needed. `progress.count` is the number of entries removed so far.
    func trim(_ stream: inout OpenCollection, _ progress: inout WriteProgress, in rows: inout some Rows, hasAdded: Bool = false) throws
        -> Bool
    {
        let (range, countMax): (ElementRange, Int)
        let allowed = limit > 0 ? Int(clamping: limit) - progress.count : .max
        switch rule {
        case .keepAll: return true
        case .length(let length):
            let excess = Int(clamping: stream.header.count.saturatingMinus(length))
            (range, countMax) = (StreamSubkey.entries, roundedToBlocks(min(excess, allowed), of: stream.header))
        case .before(let id):
            guard let last = id.previous else { return true }
            range = StreamSubkey.entries(.zero, last)
            countMax = allowed
        }
        guard countMax > 0 else { return true }
        guard policy == .keep else { return try trim(&stream, upTo: countMax, in: range, hasAdded: hasAdded, &progress, &rows) }
        let least = trimsWholeBlocks ? Int(Self.entriesPerBlock) : 1
        let (oldest, isLast) = try progress.nextRemovals(in: range, of: stream.header, rows, limit: countMax, atLeast: least)
        let count = roundedToBlocks(oldest.count, of: stream.header)
        for entry in oldest.prefix(count) { try stream.remove(entry, from: &rows) }
        stream.header.count -= UInt64(count)
        progress.count += count
        return isLast
    }

    /// Removes the oldest entries, skipping those that the policy keeps. A cursor keeps the next step from examining them again.
    private func trim(
        _ stream: inout OpenCollection, upTo countMax: Int, in range: ElementRange, hasAdded: Bool, _ progress: inout WriteProgress,
        _ rows: inout some Rows
    ) throws -> Bool {
        let header = stream.header
        let references = try StreamReferences(policy, of: header, in: rows)
        let passesOver = !hasAdded || header.streamState.entriesAdded.isMultiple(of: fullScanInterval(references))
        var oldest: [(id: StreamID, entry: ElementRemoval)] = []
        let isLast: Bool = try progress.scan(range, of: header, in: rows, work: Work.write + references.workPerEntry) { entry in
            let id = entry.streamID
            let isRemoved = try references.allowsRemoval(of: id, from: header, in: rows)
            if isRemoved { oldest.append((id, ElementRemoval(entry))) }
            return (isRemoved || passesOver) && oldest.count < countMax && id < references.lastRemovableID
        }
        for (id, entry) in oldest {
            try references.removeReferences(id, of: &stream, in: &rows)
            try stream.remove(entry, from: &rows)
        }
        stream.header.count -= UInt64(oldest.count)
        progress.count += oldest.count
        return isLast
    }

    /// Returns the interval, in `XADD … ~` commands, between full scans. A full scan goes past the pending entries, so its time grows with
    /// their number. The interval is at most half of `limit`, so that trimming keeps up. It is a power of two, so that scans stay regular
    /// when it changes.
    private func fullScanInterval(_ references: StreamReferences) -> UInt64 {
        guard references.largestPendingCount > Self.entriesPerBlock, limit > 1 else { return 1 }
        return 1 << (63 - min(references.largestPendingCount, UInt64(limit) / 2).leadingZeroBitCount)
    }

    /// With `trimsWholeBlocks`, rounds a number of oldest entries down to a block boundary.
    private func roundedToBlocks(_ count: Int, of stream: Collection) -> Int {
        guard trimsWholeBlocks else { return count }
        let earlierCount = stream.streamState.entriesAdded.saturatingMinus(stream.count)
        return max(0, count - Int((earlierCount &+ UInt64(count)) % UInt64(Self.entriesPerBlock)))
    }

    var commandWords: CommandText { "\(ruleCommandWords) \(policy.commandWords)" }

    private var ruleCommandWords: CommandText {
        let isApproximate = trimsWholeBlocks || limit != 0
        switch rule {
        case .keepAll: return ""
        case .length(let length): return isApproximate ? "MAXLEN ~ \(length) LIMIT \(limit)" : "MAXLEN \(length)"
        case .before(let id): return isApproximate ? "MINID ~ \(id.text) LIMIT \(limit)" : "MINID \(id.text)"
        }
    }
}

extension StreamTrimming {
    /// `<MAXLEN | MINID> [= | ~] threshold [LIMIT count]`. Nil if something else comes next.
    init?(parsing options: inout CommandOptions) throws(RequestError) {
        let isByLength = options.take("MAXLEN")
        guard isByLength || options.take("MINID") else { return nil }
        let isApproximate = !options.take("=") && options.take("~")
        rule =
            isByLength
            ? .length(UInt64(try options.integer(from: 0, else: "ERR The MAXLEN argument must be >= 0.")))
            : .before(try options.request.streamID(try options.next()))
        // With `MAXLEN ~ 0`, Redis also removes the last, partial block.
        trimsWholeBlocks = isApproximate && rule != .length(0)
        // Use Redis's default limit, which keeps each command short.
        limit = isApproximate ? 100 * Self.entriesPerBlock : 0
        try parseLimit(from: &options)
    }

    /// Parses `LIMIT count` if it comes next. It may follow either the threshold or the policy.
    mutating func parseLimit(from options: inout CommandOptions) throws(RequestError) {
        guard options.take("LIMIT", operands: 1) else { return }
        guard limit > 0 else { throw RequestError("ERR syntax error, LIMIT cannot be used without the special ~ option") }
        limit = try options.integer(from: 0, else: "ERR The LIMIT argument must be >= 0.")
    }
}
