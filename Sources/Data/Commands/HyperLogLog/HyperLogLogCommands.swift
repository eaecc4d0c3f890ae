import DecreeRows

/// Adds elements. Returns 1 if it created the key or changed a register. Otherwise it writes nothing, and returns 0.
struct HyperLogLogAdd: ComputedWrite {
    var key: Key = []
    var valueBytesMax: Int = 0
    var elements: [Bytes] = []

    static let commands: [DataCommand] = .single(
        "pfadd", arity: -2, .fastWrite, keys: .insertsIntoKey, .hyperloglog, since: "2.8.9",
        "Adds elements to a HyperLogLog. Returns whether the estimate may have changed."
    ) {
        let elements = (2..<$0.count).map($0.bytes)
        return .write(HyperLogLogAdd(key: try $0.key(1), valueBytesMax: $0.parser.valueBytesMax, elements: elements), .integer)
    }

    var code: OperationCode { .collection(130, level: 3) }
    var mayReplaceEffects: Bool { true }
    var hasProcedureFallback: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&key, .write)
        coder.number(&valueBytesMax)
        coder.strings(&elements)
    }

    func effects(on rows: some ReadableRows, in context: OperationContext) throws -> (outcome: Outcome, writes: [any WriteOperation]) {
        let stored = try rows.value(of: key)
        if var dense = stored, HyperLogLog.isDense(dense) {
            let changedCount = elements.count { $0.withUnsafeBytes { HyperLogLog.add($0, toDense: &dense) } }
            return changedCount > 0 ? HyperLogLog.effectsOfStoring(dense, at: key, bytesMax: valueBytesMax, .integer(1)) : (.integer(0), [])
        }
        guard var sketch = stored.map({ HyperLogLog($0) }) ?? HyperLogLog() else { return (.failed(.notAHyperLogLog), []) }
        var isChanged = stored == nil
        for element in elements where element.withUnsafeBytes({ sketch.add($0) }) { isChanged = true }
        return isChanged ? HyperLogLog.effectsOfStoring(sketch.bytes, at: key, bytesMax: valueBytesMax, .integer(1)) : (.integer(0), [])
    }

    func events(for key: Key) -> [KeyEvent] { [.string("set")] }

    var redisCommand: CommandText { "PFADD \(key: key) \(elements)" }
}

/// Returns the estimate for the union of its keys.
struct HyperLogLogCount: ReadOperation {
    var keys: [Key] = []

    static let commands: [DataCommand] = .single(
        "pfcount", arity: -2, [.readonly], keys: .all(.readWrite, .access), .hyperloglog, since: "2.8.9", complexity: "O(N)",
        "Estimates the number of distinct elements in one or more HyperLogLogs."
    ) { .read(HyperLogLogCount(keys: try $0.keys(from: 1)), .integer) }

    var code: OperationCode { .collection(131, level: 3) }
    var hasLinearCost: Bool { false }
    var needsProcedure: Bool { keys.count > HyperLogLog.mergedKeysMax }
    var hasProcedureFallback: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) { coder.keys(&keys, .read) }

    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome {
        try HyperLogLog(merging: keys, in: rows).map { .integer($0.cardinality) } ?? .failed(.notAHyperLogLog)
    }
}

struct HyperLogLogMerge: ComputedWrite {
    var destination: Key = []
    var sources: [Key] = []
    var valueBytesMax: Int = 0

    static let commands: [DataCommand] = .single(
        "pfmerge", arity: -2, .slowWrite, keys: .one(.readWrite, .access, .insert) + .run(2, -1, [.readOnly, .access]), .hyperloglog,
        since: "2.8.9", complexity: "O(N)", "Merges what several keys have counted into the first."
    ) { .write(HyperLogLogMerge(destination: try $0.key(1), sources: try $0.keys(from: 2), valueBytesMax: $0.parser.valueBytesMax), .ok) }

    var code: OperationCode { .collection(132, level: 3) }
    var needsProcedure: Bool { sources.count > HyperLogLog.mergedKeysMax }
    var hasProcedureFallback: Bool { true }

    mutating func operands(_ coder: inout OperandCoder) {
        coder.key(&destination, .write)
        coder.keys(&sources, .read)
        coder.number(&valueBytesMax)
    }

    func effects(on rows: some ReadableRows, in context: OperationContext) throws -> (outcome: Outcome, writes: [any WriteOperation]) {
        guard let union = try HyperLogLog(merging: [destination] + sources, in: rows) else { return (.failed(.notAHyperLogLog), []) }
        return HyperLogLog.effectsOfStoring(union.bytes, at: destination, bytesMax: valueBytesMax, .done)
    }

    func events(for key: Key) -> [KeyEvent] { [.string("set")] }

    var redisCommand: CommandText { "PFMERGE \(key: destination) \(keys: sources)" }
}

extension HyperLogLog {
    /// The most keys to merge on the table's thread. Each key costs 12 KiB to read and 16,384 registers to merge.
    fileprivate static let mergedKeysMax: Int = 8

    /// The union of the keys' values. Nil if a key holds a string that is not a HyperLogLog.
    fileprivate init?(merging keys: [Key], in rows: some ReadableRows) throws {
        self.init()
        // Skip duplicates: a merge visits every register, and a short request can repeat a key many times.
        var merged: Set<Key> = []
        for key in keys where merged.insert(key).inserted {
            guard let bytes = try rows.value(of: key) else { continue }
            guard let other = HyperLogLog(bytes) else { return nil }
            merge(other)
        }
    }

    /// Returns the effects that store `value`. The key keeps its TTL.
    fileprivate static func effectsOfStoring(_ value: Bytes, at key: Key, bytesMax: Int, _ outcome: Outcome) -> (
        outcome: Outcome, writes: [any WriteOperation]
    ) {
        guard value.count <= bytesMax else { return (.failed(.valueTooLarge), []) }
        return (outcome, [SetString(key: key, value: value, timeToLive: .unchanged)])
    }
}
