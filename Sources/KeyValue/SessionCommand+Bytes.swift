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
///     28 + k  8     previous
///     36 + k        the rest, by kind:
///
///     kind  command        rest
///     1     set            flags u8: bits 0-1 condition (0 always, 1 if absent, 2 if present, 3 if equal), bit 2 returns previous;
///                          the expected value (only with condition 3); the value
///     2     setMany        count of pairs; the first pair's value; then key and value of each further pair
///     3     delete         count of keys; each further key
///     4     getAndDelete   nothing
///     5     append         the longest value it may make u32; the value
///     6     increment      by i64
///     7     openSession    time to live u64, in milliseconds of the log's stamps
///     8     keepSession    nothing
///     9     compareTables   slot u64; the table's hash at it u64
///     11    compareRows    slot u64; the hash of the table's rows at it u64
///     10    deleteIfEqual  the expected value; from feature level 2 on, like those below
///     12    incrementDecimal  the longest value it may make u32; the amount as text
///     13    setManyIfAbsent   as for setMany
///     14    setRange       offset u32; the value
///     15    changeBits     count of operations; each as in `BitField.swift`
///     16    combineBits    operation u8 (1 and, 2 or, 3 xor, 4 not); count of sources; each. The first key is the destination
///     17    copy           replaces u8; the destination
///     18    rename         replaces u8; the destination
///     19    setForTime     the time to live; then as for set
///     20    expire         condition u8, as numbered in `ExpiryCondition`; the time to live
///     21    getAndExpire   the time to live
///     22    removeExpired  as for delete. Session and sequence are 0
///     23    deleteAll      nothing
///     24    transaction    as in `Transaction.swift`. The first key is that of its first mutation
///     25    procedure      as in `Procedure.swift`; only in a proposal
///     26    changeLibraries  as in `FunctionLibraries.swift`
///     27    collection     as in `CollectionCommand.swift`
///     28    transfer       as in `TransferCommand.swift`
///     29    deleteDatabase  the database u8
///     32    watchAbsent    count of keys; each key. From feature level 3 on
///
/// A count is a varint: seven bits in each byte, the lowest first, with the top bit set while more bytes follow. A value or a further key
/// is a count of bytes and the bytes. A time to live is described in `TimeToLive.swift`.
///
/// The ledger's views read this form, in SQL (`migrations/ledger`).
///
/// Kinds 19 to 22, 24 and 27 end with the group's time, u64, in milliseconds since 1970. Clients send 0, and the leader writes the time over it.
/// From feature level 3 on, the leader inserts `answerBytesMax`, u32, before the time of kinds 24 and 27.
///
/// Version 2 needs feature level 3, and is only for a first key of more than 65,535 bytes. It has k = 0, and the key precedes the rest, as a
/// count of bytes and the bytes.
extension SessionCommand {
    package static let version: UInt8 = 1
    private static let longKeyVersion: UInt8 = 2
    /// The longest first key of version 1. A database's mark can make a stored key longer.
    package static let keyBytesMax = Int(UInt16.max)

    private static let limitByteCount = MemoryLayout<UInt32>.size
    private static let timeByteCount = MemoryLayout<UInt64>.size

    package var bytes: [UInt8] {
        var writer = ByteWriter(capacity: 40 + mutation.byteCount)
        write(to: &writer)
        return writer.bytes
    }

    package func write(to writer: inout ByteWriter) {
        let key = mutation.firstKey
        let isKeyLong = key.count > Self.keyBytesMax
        writer.write(isKeyLong ? Self.longKeyVersion : Self.version)
        writer.write(mutation.kind.rawValue)
        writer.writeBigEndian(isKeyLong ? 0 : UInt16(key.count))
        if !isKeyLong { writer.write(raw: key) }
        writer.write(session.rawValue)
        writer.write(sequence)
        writer.write(answeredBelow)
        writer.write(previous)
        if isKeyLong { writer.write(counted: key) }
        mutation.writeRest(to: &writer)
        if let answerBytesMax, mutation.kind.hasAnswerLimit { writer.write(answerBytesMax) }
        if mutation.kind.hasTime { writer.write(time) }
    }

    package init(bytes: [UInt8]) throws(CodingError) {
        self = try ByteReader.reading(bytes) { (reader) throws(CodingError) in try SessionCommand(from: &reader) }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let version = try reader.read(UInt8.self)
        guard version == Self.version || version == Self.longKeyVersion else { throw .unknownVersion(version) }
        let number = try reader.read(UInt8.self)
        guard let kind = Mutation.Kind(rawValue: number) else { throw .unknownKind(number) }
        var key = try reader.read(raw: Int(try reader.readBigEndian(UInt16.self)))
        let (session, sequence) = (SessionID(rawValue: try reader.read()), try reader.read(UInt64.self))
        let (answeredBelow, previous) = (try reader.read(UInt64.self), try reader.read(UInt64.self))
        if version == Self.longKeyVersion {
            guard key.isEmpty else { throw .malformed("a long key") }
            key = try reader.readCounted()
            guard key.count > Self.keyBytesMax else { throw .malformed("a long key") }
        }
        let mutation = try Mutation(kind: kind, firstKey: key, restFrom: &reader)
        let hasLimit = kind.hasAnswerLimit && reader.remaining == Self.limitByteCount + Self.timeByteCount
        let answerBytesMax = hasLimit ? try reader.read(UInt32.self) : nil
        self.init(
            session: session, sequence: sequence, answeredBelow: answeredBelow, previous: previous, mutation: mutation,
            time: kind.hasTime ? try reader.read() : 0, answerBytesMax: answerBytesMax)
    }

    /// Whether the command has the form of version 2.
    package static func hasLongKey(_ bytes: [UInt8]) -> Bool { bytes.first == longKeyVersion }

    /// Whether the leader has to add `answerBytesMax` to the command, from feature level 3 on.
    package static func needsAnswerLimit(_ bytes: [UInt8]) -> Bool {
        bytes.count > timeByteCount && bytes[1] >= Mutation.Kind.transaction.rawValue
            && Mutation.Kind(rawValue: bytes[1])?.hasAnswerLimit ?? false
    }

    /// Requires that `needsAnswerLimit`, and that the command has no limit yet.
    package static func add(answerBytesMax: UInt32, to bytes: inout [UInt8]) {
        withUnsafeBytes(of: answerBytesMax.littleEndian) { bytes.insert(contentsOf: $0, at: bytes.count - timeByteCount) }
    }

    /// Whether the leader has to carry the command out, instead of proposing it as it is.
    package static func isProcedure(_ bytes: [UInt8]) -> Bool { bytes.count > 1 && bytes[1] == Mutation.Kind.procedure.rawValue }

    /// Whether the leader has to write the group's time into the command before it proposes it.
    package static func needsTime(_ bytes: [UInt8]) -> Bool {
        bytes.count > 1 && bytes[1] >= Mutation.Kind.setForTime.rawValue && Mutation.Kind(rawValue: bytes[1])?.hasTime ?? false
    }

    /// Requires that `needsTime`.
    package static func write(time: UInt64, into bytes: inout [UInt8]) {
        withUnsafeBytes(of: time.littleEndian) { bytes.replaceSubrange(bytes.count - $0.count..<bytes.count, with: $0) }
    }

    /// Whether every replica of a group at this feature level can apply the command. A leader must not propose any other: in the log it
    /// would stop the other replicas.
    package static func isReadable(_ bytes: [UInt8], atLevel level: UInt16) -> Bool {
        guard let command = try? SessionCommand(bytes: bytes) else { return false }
        // The leader adds the limit. A second one would make the entry unreadable.
        return command.answerBytesMax == nil && command.mutation.neededLevel <= level && (level >= 3 || !hasLongKey(bytes))
    }

    /// False for commands that free room or need none: deletes, and a session's own commands. A leader accepts these while a disk is full.
    package static func needsRoom(_ bytes: [UInt8]) -> Bool {
        guard bytes.count > 1, let kind = Mutation.Kind(rawValue: bytes[1]) else { return true }
        return switch kind {
        case .set, .setMany, .append, .increment, .incrementDecimal, .setManyIfAbsent, .setRange, .changeBits, .combineBits, .copy, .rename,
            .setForTime, .expire, .getAndExpire, .transaction, .procedure, .changeLibraries:
            true
        case .watchAbsent: false
        case .collection:
            if case .collection(let command)? = (try? SessionCommand(bytes: bytes))?.mutation {
                !command.operation.onlyRemoves
            } else {
                true
            }
        case .transfer:
            if case .transfer(.put)? = (try? SessionCommand(bytes: bytes))?.mutation { true } else { false }
        case .delete, .getAndDelete, .deleteIfEqual, .removeExpired, .deleteAll, .deleteDatabase, .openSession, .keepSession,
            .compareTables,
            .compareRows:
            false
        }
    }
}
