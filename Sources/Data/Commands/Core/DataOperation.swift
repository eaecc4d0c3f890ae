package import DecreeRows

/// The operation behind one or more related Redis commands. A conforming type holds the operands, and defines in one file how they are
/// parsed and encoded, which of them are keys, and how the client is answered. `Catalog` lists all such types.
package protocol DataOperation: Equatable, Sendable {
    /// The Redis commands that are parsed into this operation.
    static var commands: [DataCommand] { get }

    var code: OperationCode { get }

    /// The name shown by `decree inspect` and in errors.
    var name: String { get }

    /// Passes each operand to `coder`, in encoding order. Encoding, decoding, the size and the keys are all derived from this method.
    mutating func operands(_ coder: inout OperandCoder)

    /// A default-initialized value for each `code` that the operation can have. Decoding starts from these values.
    var variants: [Self] { get }

    /// Patterns for additional keys that the operation reads. The first `*` of each matches any bytes.
    var keyPatterns: [Bytes] { get }

    /// Whether the operation must run as a procedure (on the leader, which logs only its effects). Either it is too much work for the
    /// table's thread, or it is a write that calls C functions such as `sin`, whose results differ between machines.
    var needsProcedure: Bool { get }

    /// Whether the leader can run the request as a procedure. It does so if `needsProcedure` is true, or the shard's feature level is too
    /// low for the operation.
    var hasProcedureFallback: Bool { get }

    /// Whether the outcome's size is independent of what the rows hold.
    var hasShortAnswer: Bool { get }

    // The operation as a read or a write. Casts would search all conformances of the program for each type, which slows a node's start.
    var asRead: (any ReadOperation)? { get }
    var asWrite: AnyWrite? { get }

    // These are derived from `operands`. They are protocol requirements so that the compiler specializes them for each type.
    var routedKeys: CommandKeys { get }
    var byteCount: Int { get }
    func writeOperands(to writer: inout ByteWriter, withFirstKey: Bool)
    func decoded(from reader: inout ByteReader, firstKey: Key?) throws(CodingError) -> Self
}

/// An operation that changes nothing, so that it needs no entry in the log.
package protocol ReadOperation: DataOperation {
    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome

    /// This read, adjusted to how it must behave when a script calls it.
    var scriptVariant: Self { get }

    /// Whether the read's CPU time is roughly proportional to its operands and to the bytes that it reads. Only such a read may run on the
    /// event loop, where a byte budget bounds its time.
    var hasLinearCost: Bool { get }
    /// Whether the read is too much work for the table's thread, judging by its operands alone.
    var isExpensive: Bool { get }
}

/// An operation that goes through the log. All replicas must get the same result, so it uses only its operands, the rows and the context.
package protocol WriteOperation: DataOperation {
    /// Applies the write. `WrongKind` is thrown only before the first change. Any other error except `AnswerTooLarge` comes from `rows`,
    /// and stops the replica.
    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome

    /// Runs one step of `apply`, using about `progress.workLeft` of work. Returns nil if more steps are needed. No other command uses the
    /// write's keys between steps.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome?
    /// The key of the hash that the write changes, if any. That hash's expired fields are removed first.
    var changedHashKey: Key? { get }
    /// Whether the write only adds elements, so that its key exists from the first step on.
    var onlyAdds: Bool { get }
    /// The type-erased form in which the write is passed around.
    var typeErased: AnyWrite { get }
    /// Encodes the rest of the log entry, after the kind byte and the first key, which the caller has written.
    func writeRest(to writer: inout ByteWriter)
    /// Decodes what `writeRest` encoded. It is called on one of the `variants`.
    func decodedRest(from reader: inout ByteReader, key: Key) throws(CodingError) -> AnyWrite
    /// This write as a `ComputedWrite`, or nil. It avoids a dynamic cast, which would search the program's conformances.
    var asComputedWrite: (any ComputedWrite)? { get }

    /// The keyspace notifications for a key that the operation wrote.
    func events(for key: Key) -> [KeyEvent]

    /// The keyspace notifications for a key that the operation removed.
    func events(forRemoved key: Key) -> [KeyEvent]

    /// Whether the write only removes data. A leader accepts such a write even while a disk is full.
    var onlyRemoves: Bool { get }

    /// Whether the answer may have many elements. If such an answer is too large to deliver, the write's changes are discarded: otherwise a
    /// pop would lose the elements.
    var mayAnswerManyElements: Bool { get }

    /// Whether running in steps (`proceed`) changes the same elements as `apply`, from feature level 7 on. This matters for a script, which
    /// has seen the result of `apply`.
    var hasSameEffectInSteps: Bool { get }

    /// Whether the write removes keys that it does not name.
    var isFlush: Bool { get }

    /// Whether the write may be batched with others in one log entry. It must have one key, and its work and answer must be bounded by its
    /// operands. Existing logs may hold such entries, so this must never change to false for an operation, and may change to true only with
    /// a new feature level.
    var isBatchable: Bool { get }

    /// The key of the string that the write changes, if the write takes only microseconds with that key in memory; otherwise nil.
    var inlineKey: Key? { get }

    /// Returns a write that puts back what `outcome` popped, for a blocked client that disconnected in the meantime.
    func compensatingWrite(_ outcome: Outcome) -> (any WriteOperation)?

    /// The equivalent Redis command, as a client would send it after selecting the keys' database. `decree sql` shows it.
    var redisCommand: CommandText { get }

    /// The text that `decree inspect` shows for the write.
    func text(_ quoted: KeyQuoter) -> String
}

/// A write whose result can be computed first, and then stored by simpler writes of feature level 2. A procedure logs those simpler writes.
package protocol ComputedWrite: WriteOperation {
    /// Whether a procedure may log this operation instead of its effects, if that is shorter. The operation must then be fast, and give the
    /// same result on all machines.
    var mayReplaceEffects: Bool { get }

    func effects(on rows: some ReadableRows, in context: OperationContext) throws -> (outcome: Outcome, writes: [any WriteOperation])
}

/// An operation whose keys are independent of each other, so that each shard can run it on its own keys.
package protocol SplitsByShard: DataOperation {
    init(keys: [Key])

    /// Whether the outcome has a value for each key. Otherwise it is a number, and the shards' numbers are summed.
    static var answersPerKey: Bool { get }
}

/// Identifies an operation in the encoding. A released number never changes its meaning.
package struct OperationCode: Sendable {
    /// The operation's number in the encoding. Reads and writes are numbered separately. All collection operations share one kind byte,
    /// which this number follows.
    package let number: UInt8
    package let isCollection: Bool
    /// The feature level that a group needs for the operation. An older replica would halt on it.
    package let level: UInt16
    /// Whether the leader adds the shard's current time to the log entry.
    package let hasTime: Bool
    /// Whether the write may be split into steps. If so, the leader gives its entry a work limit, from feature level 3 on.
    package let mayRunInSteps: Bool
    /// The steps by which the ledger's SQL view `log_writes` decodes the operands. Needed only for an operation that no migration describes
    /// (`migrations/ledger/V0006_log_writes.sql`).
    package var sqlViewLayout: StaticString = ""
    /// Whether the operation holds its strings as `PackedStrings`. This does not affect the encoding.
    var packsStrings: Bool = false

    package func kind(ofCollections: UInt8) -> UInt8 { isCollection ? ofCollections : number }

    /// A code whose operands are encoded in the order in which `operands` visits them.
    static func kind(
        _ number: UInt8, level: UInt16 = 2, hasTime: Bool = false, mayRunInSteps: Bool = false, sqlViewLayout: StaticString = ""
    ) -> OperationCode {
        OperationCode(
            number: number, isCollection: false, level: level, hasTime: hasTime, mayRunInSteps: mayRunInSteps, sqlViewLayout: sqlViewLayout)
    }

    /// A code whose operands are encoded as three lists: keys, numbers, and other strings. The ledger's views can read this layout without
    /// knowing the operation, so new single-key operations use it.
    static func collection(_ number: UInt8, level: UInt16 = 2, packsStrings: Bool = false) -> OperationCode {
        OperationCode(number: number, isCollection: true, level: level, hasTime: true, mayRunInSteps: true, packsStrings: packsStrings)
    }
}

/// The inputs that an operation may use besides its operands and the rows.
package struct OperationContext {
    /// The slot of the command's log entry; 0 for a command that runs outside the log.
    let slot: UInt64
    /// The shard's current time, which may be later than the rows' `time`. It is used only to report TTLs and idle times.
    let now: UInt64
    /// The fixed upper limit on the length of a value. The cluster's configured limit is lower, and reaches a command as an operand.
    let valueBytesMax: Int
    /// Whether the entry was proposed below feature level 3, and so must give the same result as in release 0.2.0
    /// (docs/internals/sizes.md).
    let isBelowLevel3: Bool
    package var rules: EntryRules
    /// The limit on the answer's size that the log entry specifies; `Int.max` if it specifies none.
    let answerBytesMax: Int
    /// The bytes that the answer may use. A command whose answer can be much larger than its request copies this, and spends from the copy.
    package var budget: AnswerBudget = .unlimited

    /// Whether the rules of feature level 4 or later apply. If not, the result must match that of release 0.3.0.
    var isAtLeastLevel4: Bool { rules >= .level4 }

    package init(slot: UInt64, now: UInt64, valueBytesMax: Int, isBelowLevel3: Bool, rules: EntryRules, answerBytesMax: Int) {
        self.slot = slot
        self.now = now
        self.valueBytesMax = valueBytesMax
        self.isBelowLevel3 = isBelowLevel3
        self.rules = rules
        self.answerBytesMax = answerBytesMax
    }
}

/// Quotes keys and values for display in a line of text.
package struct KeyQuoter {
    private let quote: (Bytes) -> String
    private let countMax: Int

    package init(countMax: Int = 4, _ quote: @escaping (Bytes) -> String) {
        self.quote = quote
        self.countMax = countMax
    }

    package func callAsFunction(_ bytes: Bytes) -> String { quote(bytes) }

    package func callAsFunction(_ keys: [Bytes]) -> String {
        keys.prefix(countMax).map(quote).joined(separator: " ") + (keys.count > countMax ? " … (\(keys.count) keys)" : "")
    }
}

extension DataOperation {
    package static var commands: [DataCommand] { [] }
    package var variants: [Self] { [self] }
    package var asRead: (any ReadOperation)? { nil }
    package var asWrite: AnyWrite? { nil }
    package var keyPatterns: [Bytes] { [] }
    package var needsProcedure: Bool { false }
    package var hasProcedureFallback: Bool { false }

    /// The type's name in lowercase words: `list move` for `ListMove`.
    package var name: String {
        String("\(Self.self)".flatMap { $0.isUppercase ? " \($0.lowercased())" : "\($0)" }.dropFirst())
    }

    package func isEqual(to other: any DataOperation) -> Bool { self == other as? Self }
}

extension ReadOperation {
    package var asRead: (any ReadOperation)? { self }
    package var scriptVariant: Self { self }
    package var hasShortAnswer: Bool { false }
    package var hasLinearCost: Bool { true }
    package var isExpensive: Bool { false }
}

extension WriteOperation {
    /// Removing a collection's last element deletes its key, so the operation's own event is followed by `del`.
    package func events(forRemoved key: Key) -> [KeyEvent] { (code.isCollection ? events(for: key) : []) + [.del] }
    package var asWrite: AnyWrite? { typeErased }
    package var asComputedWrite: (any ComputedWrite)? { nil }
    package var onlyRemoves: Bool { false }
    package var changedHashKey: Key? { nil }
    package var onlyAdds: Bool { false }
    package var hasShortAnswer: Bool { !keyUses.contains { $0.access == .readWrite } }
    package var mayAnswerManyElements: Bool { false }
    package var hasSameEffectInSteps: Bool { true }
    package var isFlush: Bool { false }
    package var isBatchable: Bool { false }
    package var inlineKey: Key? { nil }
    package func compensatingWrite(_ outcome: Outcome) -> (any WriteOperation)? { nil }

    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try apply(to: &rows, in: context)
    }

    /// Returns the keyspace notifications of this write, applied at `time`. A hash field that has expired by then gets a different event.
    package func events(of key: Key, isRemoved: Bool, at time: UInt64) -> [KeyEvent] {
        let write = changedHashKey == nil ? self : withAbsoluteExpiry(at: time, zeroingPast: true)
        return isRemoved ? write.events(forRemoved: key) : write.events(for: key)
    }

    package func text(_ quoted: KeyQuoter) -> String {
        let lists = keysAndStrings()
        return "\(name) \(quoted(lists.keys))" + (lists.strings.isEmpty ? "" : " " + quoted(lists.strings))
    }
}

extension ComputedWrite {
    package var asComputedWrite: (any ComputedWrite)? { self }
    package var mayReplaceEffects: Bool { false }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let (outcome, writes) = try effects(on: rows, in: context)
        for write in writes {
            if case .failed(let failure) = try write.apply(to: &rows, in: context) { return .failed(failure) }
        }
        return outcome
    }
}
