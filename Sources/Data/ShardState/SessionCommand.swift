package import DecreeCommands
package import DecreeRows

/// A mutation as the log holds it.
package struct SessionCommand: Hashable, Sendable {
    package let session: SessionID
    /// The command's number within its session, from 1.
    package let sequence: UInt64
    /// The client has its answers to all sequences below this one, so their outcomes may be forgotten.
    package let answeredBelow: UInt64
    /// The sequence number of the command that must be applied before this one, or 0. It is the last unanswered command of the same
    /// connection, or below feature level 4, of the same session. So if a new leader recovers this command without its predecessor, the
    /// command is not applied.
    package let previous: UInt64
    /// Whether this command must wait whenever its predecessor, `previous`, waits for a cross-shard transaction. From feature level 7 on,
    /// nodes set this on their clients' commands.
    package let isOrdered: Bool
    package let mutation: Mutation
    /// The group's time, which the leader adds to a command whose effect depends on it. In milliseconds since 1970; 0 for other commands.
    package let time: UInt64
    /// The size of the largest answer that can reach the client. A command with a larger answer changes nothing. From feature level 3 on,
    /// the leader sets this on transactions, and on commands on collections.
    package let answerBytesMax: UInt32?
    /// How much `Work` may be done when the entry is applied; later `step` entries do the rest. From feature level 3 on, the leader sets
    /// this on all commands that can be long.
    package let workMax: UInt16?
    /// The feature level whose rules apply to the command. From level 4 on, the leader sets it on commands that have both `answerBytesMax`
    /// and `workMax`, and from level 7 on also on `FLUSHDB`.
    package let rules: EntryRules
    /// Whether opening a session may close another one when the shard is at its session limit. From feature level 7 on, the leader sets
    /// it on each `openSession`.
    package private(set) var mayCloseAnotherSession = false

    package init(
        session: SessionID, sequence: UInt64, answeredBelow: UInt64, previous: UInt64 = 0, isOrdered: Bool = false, mutation: Mutation,
        time: UInt64 = 0, answerBytesMax: UInt32? = nil, workMax: UInt16? = nil, rules: EntryRules = .unmarked
    ) {
        self.session = session
        self.sequence = sequence
        self.answeredBelow = answeredBelow
        self.previous = previous & ~Self.orderedBit
        self.isOrdered = isOrdered
        self.mutation = mutation
        self.time = time
        self.answerBytesMax = answerBytesMax
        self.workMax = workMax
        self.rules = rules
    }

    /// The predecessor that this command must not overtake, if any.
    package var orderedPredecessor: CommandID? { isOrdered && previous != 0 ? CommandID(session: session, sequence: previous) : nil }

    /// Returns the work limit for a transaction that can't run in steps, and so blocks all other keys of the shard. With the usual
    /// `workMax` it is 1.5 million units. Nil below feature level 7.
    func makeSingleStepWorkLimit() -> WorkLimit? {
        rules >= .level7 ? workMax.map { WorkLimit(64 * Int($0), chargesWholeStrings: false, chargesLoadedBytes: true) } : nil
    }

    /// Whether the command is a read-only transaction that carries a pipeline's reads. Always false below feature level 3.
    var isPipelinedRead: Bool {
        if answerBytesMax != nil, case .transaction(let transaction) = mutation { transaction.isPipelinedRead } else { false }
    }
}

/// The byte form of a command, in the log (as the payload of an entry of kind *command*) and in a proposal that is sent to a leader. It is
/// replicated and stored on disk. A released form never changes: a new form gets a new version.
///
/// The first key has a fixed offset near the front, so that a view over the ledger can show it with `substr`. Numbers are little-endian,
/// except for the key's length.
///
///     offset  size  field
///     0       1     version: 1
///     1       1     kind
///     2       2     length k of the first key, big-endian
///     4       k     first key; empty for the commands of a session itself, and where there is no key
///     4 + k   8     session
///     12 + k  8     sequence
///     20 + k  8     answeredBelow
///     28 + k  8     previous; its highest bit is `isOrdered`
///     36 + k        the rest: the operands without the first key. `OperandCoder` describes them for a client's write, and `Mutation` for
///                   the other kinds. A count is a varint, and a value or a further key is its length and its bytes.
///
/// The ledger's views read this form, in SQL (`migrations/ledger`).
///
/// The leader appends or fills in these fields after the operands, in this order:
/// - `answerBytesMax`, u32: from feature level 3 on, for transactions, shared writes and commands on collections.
/// - `workMax`, u16: from level 3 on.
/// - The level, u8: from level 4 on if both limits are there, and from level 7 on also after the `workMax` of a `FLUSHDB`.
/// - The group's time, u64, in milliseconds since 1970, if the command's effect depends on it. Clients send 0.
/// - The byte 7, for `mayCloseAnotherSession`: from level 7 on, for `openSession`.
///
/// Version 2 needs feature level 3, and is only for a first key of more than 65,535 bytes. It has k = 0, and the key precedes the rest, as
/// its length and its bytes.
extension SessionCommand: ByteForm {
    package static let version: UInt8 = 1
    private static let longKeyVersion: UInt8 = 2
    private static let orderedBit: UInt64 = 1 << 63
    private static let mayCloseSessionByte: UInt8 = 7
    /// The maximum length of the first key in version 1. A database suffix can make a stored key longer than this.
    package static let keyBytesMax = Int(UInt16.max)

    /// The offset of `SharedWrites` in an entry. It is fixed, since such an entry has no first key.
    private static let sharedWritesOffset = 36
    private static let answerLimitByteCount = MemoryLayout<UInt32>.size
    private static let workLimitByteCount: Int = MemoryLayout<UInt16>.size
    private static let timeByteCount = MemoryLayout<UInt64>.size

    package var byteCount: Int { 40 + mutation.byteCount }

    package func write(to writer: inout ByteWriter) {
        let key = mutation.firstKey
        let kind = mutation.kind
        let isKeyLong = key.count > Self.keyBytesMax
        writer.write(isKeyLong ? Self.longKeyVersion : Self.version)
        writer.write(kind)
        writer.writeBigEndian(isKeyLong ? 0 : UInt16(key.count))
        if !isKeyLong { writer.write(raw: key) }
        let order = isOrdered ? previous | Self.orderedBit : previous
        let numbers = (session.rawValue.littleEndian, sequence.littleEndian, answeredBelow.littleEndian, order.littleEndian)
        withUnsafeBytes(of: numbers) { writer.write(view: $0) }
        if isKeyLong { writer.write(counted: key) }
        mutation.writeRest(to: &writer)
        if let answerBytesMax, Self.hasAnswerLimit(kind: kind) { writer.write(answerBytesMax) }
        if let workMax, Self.mayRunInSteps(kind: kind) { writer.write(workMax) }
        if let mark = rules.mark,
            Self.hasAnswerLimit(kind: kind) || workMax != nil && Self.isFlushWithFeatureLevel(kind: kind, rules: rules)
        {
            writer.write(mark)
        }
        if Self.hasTime(kind: kind) { writer.write(time) }
        if mayCloseAnotherSession { writer.write(Self.mayCloseSessionByte) }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let version = try reader.read(UInt8.self)
        guard version == Self.version || version == Self.longKeyVersion else { throw .unknownVersion(version) }
        let kind = try reader.read(UInt8.self)
        guard let hasTime = Self.hasTimeByKind[Int(kind)] else { throw .unknownKind(kind) }
        var key = try reader.read(raw: Int(try reader.readBigEndian(UInt16.self)))
        let session = SessionID(rawValue: try reader.read())
        let sequence = try reader.read(UInt64.self)
        let answeredBelow = try reader.read(UInt64.self)
        let previous = try reader.read(UInt64.self)
        if version == Self.longKeyVersion {
            guard key.isEmpty else { throw .malformed("a long key") }
            key = try reader.readCounted()
            guard key.count > Self.keyBytesMax else { throw .malformed("a long key") }
        }
        let mutation = try Mutation(kind: kind, firstKey: key, restFrom: &reader)
        let timeByteCount = hasTime ? Self.timeByteCount : 0
        let hasLimit = Self.hasAnswerLimit(kind: kind) && reader.remaining >= Self.answerLimitByteCount + timeByteCount
        let answerBytesMax = hasLimit ? try reader.read(UInt32.self) : nil
        let hasWork = Self.mayRunInSteps(kind: kind) && hasLimit == Self.hasAnswerLimit(kind: kind)
        let isMarked = (hasLimit || kind == Flush.oneDatabaseKind) && reader.remaining == Self.workLimitByteCount + 1 + timeByteCount
        let workMax =
            isMarked || hasWork && reader.remaining == Self.workLimitByteCount + timeByteCount ? try reader.read(UInt16.self) : nil
        guard let rules = isMarked ? EntryRules(mark: try reader.read()) : .unmarked,
            !isMarked || hasLimit || Self.isFlushWithFeatureLevel(kind: kind, rules: rules)
        else {
            throw .malformed("the feature level of a command")
        }
        self.init(
            session: session, sequence: sequence, answeredBelow: answeredBelow, previous: previous,
            isOrdered: previous & Self.orderedBit != 0,
            mutation: mutation, time: hasTime ? try reader.read() : 0, answerBytesMax: answerBytesMax, workMax: workMax, rules: rules)
        if kind == Mutation.Kind.openSession.rawValue, reader.remaining == 1 {
            guard try reader.read(UInt8.self) == Self.mayCloseSessionByte else { throw .malformed("the feature level of a command") }
            mayCloseAnotherSession = true
        }
    }

    /// Sets `mayCloseAnotherSession` in an `openSession` that does not have it yet. Leaves other commands as they are.
    package static func allowClosingAnotherSession(in bytes: inout [UInt8]) {
        if bytes.count > 1, bytes[1] == Mutation.Kind.openSession.rawValue { bytes.append(mayCloseSessionByte) }
    }

    /// Whether the encoded command uses version 2 of the byte form, which is for a first key of more than 65,535 bytes.
    package static func hasLongKey(_ bytes: [UInt8]) -> Bool { bytes.first == longKeyVersion }

    /// Calls `body` with the first key of each command in an entry, and decodes nothing else.
    package static func forEachFirstKey(in bytes: [UInt8], _ body: (UnsafeRawBufferPointer) -> Void) {
        guard isSharedWrites(bytes) else { return firstKey(in: bytes)?.withUnsafeBytes(body) ?? () }
        bytes[sharedWritesOffset...].withUnsafeBytes {
            var reader = ByteReader($0)
            try? SharedWrites.forEachWrite(in: &reader) { _, key, _ in body(key) }
        }
    }

    /// How many commands an entry counts as against limits. A malformed entry counts as at least one.
    package static func commandCount(in bytes: [UInt8]) -> Int { isSharedWrites(bytes) ? max(1, Int(bytes[sharedWritesOffset])) : 1 }

    private static func isSharedWrites(_ bytes: [UInt8]) -> Bool {
        bytes.count > sharedWritesOffset && bytes[1] == Mutation.Kind.shared.rawValue
    }

    /// Returns the first key without decoding the rest, or nil if it is empty.
    private static func firstKey(in bytes: [UInt8]) -> ArraySlice<UInt8>? {
        let count = bytes.count > 4 ? Int(bytes[2]) << 8 | Int(bytes[3]) : 0
        return count > 0 ? bytes[4...].prefix(count) : nil
    }

    /// Whether the leader has to add limits to the command, from feature level 3 on.
    package static func needsLimits(_ bytes: [UInt8]) -> Bool { bytes.count > timeByteCount && mayRunInSteps(kind: bytes[1]) }

    /// Inserts the limits into an encoded command. Requires that `needsLimits`, and that the command has none yet.
    package static func add(answerBytesMax: UInt32, workMax: UInt16, rules: EntryRules, to bytes: inout [UInt8]) {
        func insert(_ limit: UnsafeRawBufferPointer) {
            bytes.insert(contentsOf: limit, at: bytes.count - (needsTime(bytes) ? timeByteCount : 0))
        }
        guard hasAnswerLimit(kind: bytes[1]) else {
            withUnsafeBytes(of: workMax.littleEndian, insert)
            if isFlushWithFeatureLevel(kind: bytes[1], rules: rules) { withUnsafeBytes(of: rules.rawValue, insert) }
            return
        }
        let all = UInt64(answerBytesMax) | UInt64(workMax) << 32 | UInt64(rules.rawValue) << 48
        let count = answerLimitByteCount + workLimitByteCount + (rules.mark == nil ? 0 : 1)
        withUnsafeBytes(of: all.littleEndian) { insert(UnsafeRawBufferPointer(rebasing: $0[..<count])) }
    }

    /// Whether the leader must run the command itself, instead of proposing it as it is.
    package static func isProcedure(_ bytes: [UInt8]) -> Bool { bytes.count > 1 && bytes[1] == Mutation.Kind.procedure.rawValue }

    /// Whether the encoded command is a read-only transaction.
    package static func isReadOnly(_ bytes: [UInt8]) -> Bool {
        bytes.count > 1 && bytes[1] == Mutation.Kind.transaction.rawValue && firstKey(in: bytes) == nil && !needsDiskSpace(bytes)
    }

    /// Whether the encoded command is the `lock` or the `prepare` of a cross-shard transaction.
    package static func takesLocks(_ bytes: [UInt8]) -> Bool {
        bytes.count > 1 && (bytes[1] == TwoPhaseCommand.Kind.lock.rawValue || bytes[1] == TwoPhaseCommand.Kind.prepare.rawValue)
    }

    /// Whether the encoded command is the `commit` of a cross-shard transaction.
    package static func isCommit(_ bytes: [UInt8]) -> Bool { bytes.count > 1 && bytes[1] == TwoPhaseCommand.Kind.commit.rawValue }

    /// Whether the encoded command is a step of a split or a merge.
    package static func isTransfer(_ bytes: [UInt8]) -> Bool { bytes.count > 1 && bytes[1] == Mutation.Kind.transfer.rawValue }

    /// Whether the encoded command is a clock reset, into which the leader has to write the wall-clock time.
    package static func isClockReset(_ bytes: [UInt8]) -> Bool { bytes.count > 1 && bytes[1] == Mutation.Kind.resetClock.rawValue }

    /// Overwrites the wall time of an encoded clock reset. Requires that `isClockReset`, and that the command has no limits yet.
    package static func write(wallTime: UInt64, into bytes: inout [UInt8]) {
        let end = bytes.count - timeByteCount
        withUnsafeBytes(of: wallTime.littleEndian) { bytes.replaceSubrange(end - $0.count..<end, with: $0) }
    }

    /// Whether the leader has to write the group's time into the command before it proposes it.
    package static func needsTime(_ bytes: [UInt8]) -> Bool { bytes.count > 1 && hasTime(kind: bytes[1]) }

    /// Returns the command's time without decoding the rest, or 0 if it has none.
    package static func time(in bytes: [UInt8]) -> UInt64 {
        guard bytes.count > timeByteCount, needsTime(bytes) else { return 0 }
        return bytes.withUnsafeBytes { UInt64(littleEndian: $0.loadUnaligned(fromByteOffset: $0.count - timeByteCount, as: UInt64.self)) }
    }

    /// Overwrites the time of an encoded command. Requires that `needsTime`.
    package static func write(time: UInt64, into bytes: inout [UInt8]) {
        withUnsafeBytes(of: time.littleEndian) { bytes.replaceSubrange(bytes.count - $0.count..<bytes.count, with: $0) }
    }

    /// Whether every replica of a group at this feature level can apply the command. A leader must not propose any other: in the log it
    /// would stop the other replicas.
    package static func isReadable(_ bytes: [UInt8], atLevel level: UInt16) -> Bool {
        guard let command = try? SessionCommand(bytes: bytes) else { return false }
        // Refuse fields that only the leader may add. It would add them a second time, which would make the entry unreadable.
        return command.answerBytesMax == nil && command.workMax == nil && !command.mayCloseAnotherSession
            && command.mutation.neededLevel <= level
    }

    /// False for commands that free disk space or need none: deletes, and a session's own commands. A leader accepts these while a disk is
    /// full.
    package static func needsDiskSpace(_ bytes: [UInt8]) -> Bool { (try? SessionCommand(bytes: bytes))?.mutation.needsDiskSpace ?? true }

    /// Whether the command is a `FLUSHDB` whose byte form has a feature level but no answer limit. Release 0.6.0 can't read that form.
    private static func isFlushWithFeatureLevel(kind: UInt8, rules: EntryRules) -> Bool {
        kind == Flush.oneDatabaseKind && rules >= .level7
    }

    static func hasAnswerLimit(kind: UInt8) -> Bool {
        kind == Mutation.Kind.transaction.rawValue || kind == Mutation.Kind.collection.rawValue || kind == Mutation.Kind.shared.rawValue
            || TwoPhaseCommand.Kind(rawValue: kind) != nil
    }

    private static func hasTime(kind: UInt8) -> Bool { hasTimeByKind[Int(kind)] == true }

    private static func mayRunInSteps(kind: UInt8) -> Bool { takesStepsByKind[Int(kind)] }

    private static let takesStepsByKind: [Bool] = (0...UInt8.max).map { kind in
        hasTimeAndSteps(ownKind: kind) ?? Catalog.write(kind, isCollection: false)?.code.mayRunInSteps ?? false
    }

    /// For each kind byte, whether commands of that kind carry a time. Nil for an unknown kind.
    private static let hasTimeByKind: [Bool?] = (0...UInt8.max).map { kind in
        hasTimeAndSteps(ownKind: kind) ?? Catalog.write(kind, isCollection: false)?.code.hasTime
    }

    /// Whether commands of this kind carry a time and can run in steps. Nil for the kinds of clients' writes, which `Catalog` defines.
    private static func hasTimeAndSteps(ownKind kind: UInt8) -> Bool? {
        hasAnswerLimit(kind: kind)
            ? true : Mutation.Kind(rawValue: kind).map { $0 == .removeExpired || $0 == .removeExpiredSkippingUsed || $0 == .resetClock }
    }
}
