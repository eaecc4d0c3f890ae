package import DecreeRows

/// What one or several related commands do with keys. The type has the operands, and says in one file how they are parsed, which keys they
/// name, how they are encoded, and what the client is told. `Catalog` lists all such types.
package protocol DataOperation: Equatable, Sendable {
    /// The commands whose requests become this operation.
    static var commands: [DataCommand] { get }

    var code: OperationCode { get }

    /// How `decree inspect` and errors call it.
    var name: String { get }

    /// Passes each operand to `coder`, in the order of the byte form. This one list serves encoding, decoding, the size and the keys.
    mutating func operands(_ coder: inout OperandCoder)

    /// If `code` depends on the operands: one value for each code. Decoding starts from these.
    var variants: [Self] { get }

    /// Patterns of further keys that it reads. The first `*` of each stands for any bytes.
    var keyPatterns: [Bytes] { get }

    /// Whether it has to run as a procedure. Either it is too much work for the table's thread, or it would enter the log and calls the C
    /// library's `sin` and the like, whose results differ between machines.
    var needsProcedure: Bool { get }

    /// Whether the leader can run the request as a procedure: if the operation needs that, or the group's feature level is too low for it.
    var hasProcedureFallback: Bool { get }

    /// Whether the size of its outcome does not depend on the rows.
    var hasShortAnswer: Bool { get }

    // These follow from `operands`. As requirements they are compiled for each type, without generic calls.
    var routedKeys: CommandKeys { get }
    var byteCount: Int { get }
    func writeOperands(to writer: inout ByteWriter, withFirstKey: Bool)
    func decoded(from reader: inout ByteReader, firstKey: Key?) throws(CodingError) -> Self
}

/// An operation that changes nothing, so that it needs no entry in the log.
package protocol ReadOperation: DataOperation {
    func answer(from rows: some ReadableRows, in context: OperationContext) throws -> Outcome

    /// The same read as a script runs it.
    var inScript: Self { get }

    /// Whether its work is about proportional to its operands and to the bytes that it reads. Only then can a budget of bytes bound its time on
    /// the event loop.
    var isLinear: Bool { get }
    /// Whether its operands alone make it too much work for the table's thread.
    var isLong: Bool { get }
}

/// An operation that goes through the log. Every replica must come to the same result, so it uses only its operands, the rows and the context.
package protocol WriteOperation: DataOperation {
    /// If it throws `WrongKind`, it does so before its first change. Any other error but `AnswerTooLarge` comes from `rows`,
    /// and stops the replica.
    func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome

    /// Does about as much of `apply` as `progress` has room for. Nil if more steps have to follow. No other command uses its keys in between.
    func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome?
    /// The hash that it changes, and whose due fields go first.
    var changedHash: Key? { get }
    /// Whether its key exists from its first step on.
    var onlyAdds: Bool { get }
    /// The form in which it travels.
    var erased: AnyWrite { get }
    /// Writes what follows the kind and the first key of an entry.
    func writeRest(to writer: inout ByteWriter)
    /// Reverses `writeRest`. It is called on one of the `variants`.
    func decodedRest(from reader: inout ByteReader, key: Key) throws(CodingError) -> AnyWrite
    /// Nil unless it is a `ComputedWrite`. A cast would search the program's conformances.
    var computed: (any ComputedWrite)? { get }

    /// The keyspace notifications for a key that it has written.
    func events(for key: Key) -> [KeyEvent]

    /// The same for a key that it has removed.
    func events(forRemoved key: Key) -> [KeyEvent]

    /// A leader accepts such an operation also while a disk is full.
    var onlyRemoves: Bool { get }

    /// Whether it may answer with many elements. If those can't reach the client, its changes are dropped: a pop would lose the elements.
    var mayAnswerManyElements: Bool { get }

    /// Whether `proceed` changes the same elements as `apply`, from feature level 7 on. A script has seen the result of `apply`.
    var hasSameEffectInSteps: Bool { get }

    /// Whether it removes keys that it does not name.
    var isFlush: Bool { get }

    /// Whether it may share an entry: it has one key, and its operands bound its work and its answer. A log may hold such entries, so this
    /// never becomes false for an operation, and becomes true only with a new feature level.
    var isShort: Bool { get }

    /// The string that it changes, if the work takes only microseconds once memory has that key.
    var inlineKey: Key? { get }

    /// Puts back what `outcome` has taken, for a blocked client that has disconnected meanwhile.
    func undoing(_ outcome: Outcome) -> (any WriteOperation)?

    /// What a client would send to the database of its keys for the same effect. `decree sql` shows it.
    var redisCommand: CommandText { get }

    /// How `decree inspect` shows it.
    func text(_ quoted: Quoting) -> String
}

/// A write whose changes can be expressed as writes of feature level 2. A procedure logs those instead of the operation.
package protocol ComputedWrite: WriteOperation {
    /// Whether a procedure may log the operation itself where that is shorter: it is quick, and all machines get the same result.
    var mayReplaceEffects: Bool { get }

    func effects(on rows: some ReadableRows, in context: OperationContext) throws -> (outcome: Outcome, writes: [any WriteOperation])
}

/// An operation whose keys are independent of each other, so that each shard may carry it out for its own keys.
package protocol SplitsByShard: DataOperation {
    init(keys: [Key])

    /// Whether the outcome has a value for each key. Otherwise it is a number, and those of the shards add up.
    static var answersEachKey: Bool { get }
}

/// How the byte form names an operation. A released number never changes its meaning.
package struct OperationCode: Sendable {
    /// Reads and writes have kinds of their own. Operations on collections share one kind, and are numbered within it.
    package let number: UInt8
    package let isCollection: Bool
    /// The feature level that a group needs for the operation. An older replica would stop at it.
    package let level: UInt16
    /// Whether the leader adds the group's time to the entry.
    package let hasTime: Bool
    /// Whether the leader limits the work of the entry, from feature level 3 on.
    package let takesSteps: Bool
    /// For a kind that no migration names: how the ledger's view `log_writes` reads its operands (`migrations/ledger/V0006_log_writes.sql`).
    package var viewSteps: StaticString = ""
    /// Whether its strings are `PackedStrings`. The byte form is the same.
    var packsStrings: Bool = false

    package func kind(ofCollections: UInt8) -> UInt8 { isCollection ? ofCollections : number }

    /// The operands follow each other as `operands` names them.
    static func kind(
        _ number: UInt8, level: UInt16 = 2, hasTime: Bool = false, takesSteps: Bool = false, viewSteps: StaticString = ""
    ) -> OperationCode {
        OperationCode(number: number, isCollection: false, level: level, hasTime: hasTime, takesSteps: takesSteps, viewSteps: viewSteps)
    }

    /// The operands are sorted into three lists: keys, numbers, and other strings. The ledger's views can read that without knowing the
    /// operation, so new operations with one key take this form.
    static func collection(_ number: UInt8, level: UInt16 = 2, packsStrings: Bool = false) -> OperationCode {
        OperationCode(number: number, isCollection: true, level: level, hasTime: true, takesSteps: true, packsStrings: packsStrings)
    }
}

/// What an operation may know besides the rows.
package struct OperationContext {
    /// The slot of the entry; 0 outside of the log.
    let slot: UInt64
    /// The group's time, which may be later than that of the rows. It counts only for reported TTLs and idle times.
    let now: UInt64
    /// The longest value that any command makes. A cluster's own limit is lower, and is an operand.
    let valueBytesMax: Int
    /// The entry was proposed below feature level 3, and has to give the result that release 0.2.0 gets (docs/internals/sizes.md).
    let isSecondLevel: Bool
    package var rules: EntryRules
    /// The entry's own limit on the size of its answer; `Int.max` if it has none.
    let answerBytesMax: Int
    /// A command whose answer can be much larger than its request spends a copy of this.
    package var budget: AnswerBudget = .unlimited

    /// False where the result has to be that of release 0.3.0.
    var isFourthLevel: Bool { rules >= .fourth }

    package init(slot: UInt64, now: UInt64, valueBytesMax: Int, isSecondLevel: Bool, rules: EntryRules, answerBytesMax: Int) {
        self.slot = slot
        self.now = now
        self.valueBytesMax = valueBytesMax
        self.isSecondLevel = isSecondLevel
        self.rules = rules
        self.answerBytesMax = answerBytesMax
    }
}

/// Shows keys and values within a line of text.
package struct Quoting {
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
    package var keyPatterns: [Bytes] { [] }
    package var needsProcedure: Bool { false }
    package var hasProcedureFallback: Bool { false }

    /// `list move` for the type `ListMove`.
    package var name: String {
        String("\(Self.self)".flatMap { $0.isUppercase ? " \($0.lowercased())" : "\($0)" }.dropFirst())
    }

    package func isEqual(to other: any DataOperation) -> Bool { self == other as? Self }
}

extension ReadOperation {
    package var inScript: Self { self }
    package var hasShortAnswer: Bool { false }
    package var isLinear: Bool { true }
    package var isLong: Bool { false }
}

extension WriteOperation {
    /// A collection disappears with its last element, so the operation's own event comes first.
    package func events(forRemoved key: Key) -> [KeyEvent] { (code.isCollection ? events(for: key) : []) + [.del] }
    package var computed: (any ComputedWrite)? { nil }
    package var onlyRemoves: Bool { false }
    package var changedHash: Key? { nil }
    package var onlyAdds: Bool { false }
    package var hasShortAnswer: Bool { !keyUses.contains { $0.access == .readWrite } }
    package var mayAnswerManyElements: Bool { false }
    package var hasSameEffectInSteps: Bool { true }
    package var isFlush: Bool { false }
    package var isShort: Bool { false }
    package var inlineKey: Key? { nil }
    package func undoing(_ outcome: Outcome) -> (any WriteOperation)? { nil }

    package func proceed(_ progress: inout WriteProgress, on rows: inout some Rows, in context: OperationContext) throws -> Outcome? {
        try apply(to: &rows, in: context)
    }

    /// The keyspace notifications of a write at `time`. Fields have another event if their TTL has passed by then.
    package func events(of key: Key, isRemoved: Bool, at time: UInt64) -> [KeyEvent] {
        let write: Self = changedHash == nil ? self : anchored(at: time, zeroingPast: true)
        return isRemoved ? write.events(forRemoved: key) : write.events(for: key)
    }

    package func text(_ quoted: Quoting) -> String {
        let lists = collected()
        return "\(name) \(quoted(lists.keys))" + (lists.strings.isEmpty ? "" : " " + quoted(lists.strings))
    }
}

extension ComputedWrite {
    package var computed: (any ComputedWrite)? { self }
    package var mayReplaceEffects: Bool { false }

    package func apply(to rows: inout some Rows, in context: OperationContext) throws -> Outcome {
        let (outcome, writes) = try effects(on: rows, in: context)
        for write in writes {
            if case .failed(let failure) = try write.apply(to: &rows, in: context) { return .failed(failure) }
        }
        return outcome
    }
}
