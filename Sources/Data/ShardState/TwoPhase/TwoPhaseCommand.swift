import DecreeCommands
import DecreeRows

/// A command that a cross-shard transaction writes into a participant's log (docs/internals/transactions.md, "Transactions across shards").
package enum TwoPhaseCommand: Hashable, Sendable {
    /// Waits for the keys, and locks them. This is not a promise: the leader may release the locks after `milliseconds`.
    case lock(TransactionID, ReadWriteSet, milliseconds: UInt32)
    case prepare(PrepareRequest)
    /// Asks whether the participant has prepared the transaction. If it has not, it refuses any later prepare of that transaction.
    case ask(TransactionID)
    /// Commits the transaction, which every participant has prepared at these slots.
    case commit(TransactionID, [PreparedSlot])
    /// Aborts the transaction, because a participant's refusal is final, or because no participant was asked to prepare.
    case abort(TransactionID)
    /// Marks the transaction's decision as overdue. Commands that need its keys are then refused instead of waiting.
    case stall(TransactionID)
    /// Deletes the records of these committed transactions, whose commit every participant has applied.
    case forget([TransactionID])

    /// Whether the command may take locks, and so may have to wait.
    package var takesLocks: Bool {
        switch self {
        case .lock, .prepare: true
        case .ask, .commit, .abort, .stall, .forget: false
        }
    }

    package var isLock: Bool { if case .lock = self { true } else { false } }

    /// The command's transaction. Nil for `forget`, which names several.
    package var id: TransactionID? {
        switch self {
        case .lock(let id, _, _), .ask(let id), .commit(let id, _), .abort(let id), .stall(let id): id
        case .prepare(let prepare): prepare.id
        case .forget: nil
        }
    }

    package var readWriteSet: ReadWriteSet {
        switch self {
        case .lock(_, let locks, _): locks
        case .prepare(let prepare): ReadWriteSet(.mutation(.transaction(prepare.transaction)))
        case .ask, .commit, .abort, .stall, .forget: ReadWriteSet()
        }
    }

    var keys: CommandKeys {
        switch self {
        case .lock(_, let locks, _): .several(locks.keys.sorted { $0.lexicographicallyPrecedes($1) })
        case .prepare(let prepare): prepare.transaction.keys
        case .ask, .commit, .abort, .stall, .forget: .none
        }
    }

    var needsDiskSpace: Bool {
        if case .prepare(let prepare) = self { prepare.transaction.writes.contains { !$0.onlyRemoves } } else { false }
    }
}

/// Asks a participating shard to lock its keys of the transaction, and to guarantee that the commit will succeed.
package struct PrepareRequest: Hashable, Sendable {
    package let id: TransactionID
    /// The names of all participants, ascending.
    package let participants: [String]
    /// Whether the request may wait for a locked key, instead of being refused. Of the shards in which a transaction takes locks, it may
    /// wait only in the last one.
    package let mayWait: Bool
    /// The key ranges that the coordinator expects this shard to serve. Set only if the transaction involves all keys, as a flush does.
    package let ranges: [KeyBounds]
    package let transaction: Transaction

    package init(id: TransactionID, participants: [String], mayWait: Bool, ranges: [KeyBounds] = [], transaction: Transaction) {
        self.id = id
        self.participants = participants
        self.mayWait = mayWait
        self.ranges = ranges
        self.transaction = transaction
    }
}

/// The slot at which a participant prepared a transaction. A backup that includes the commit must include this slot too.
package struct PreparedSlot: Hashable, Sendable {
    package let shard: String
    package let slot: UInt64

    package init(shard: String, slot: UInt64) {
        self.shard = shard
        self.slot = slot
    }
}

/// The byte form. Each case has its own kind, and the transaction's id as text for its first key, so that the ledger's views show both.
///
/// The fields are:
/// - `lock`: the id, the read and write set, milliseconds u32
/// - `prepare`: the transaction, the id, the list of participants, `mayWait` u8, the list of ranges
/// - `commit`: the id, and a list of each participant's name and slot u64
/// - `forget`: a list of ids
/// - all others: the id
extension TwoPhaseCommand {
    enum Kind: UInt8 {
        case prepare = 35
        case lock, ask, commit, abort, stall, forget
    }

    var kind: Kind {
        switch self {
        case .lock: .lock
        case .prepare: .prepare
        case .ask: .ask
        case .commit: .commit
        case .abort: .abort
        case .stall: .stall
        case .forget: .forget
        }
    }

    var firstKey: Key { id.map { Key($0.description.utf8) } ?? [] }

    var byteCount: Int {
        switch self {
        case .lock(_, let locks, _): locks.byteCount + 72
        case .prepare(let prepare):
            prepare.participants.reduce(prepare.transaction.byteCount + prepare.ranges.byteCount + 72) { $0 + $1.utf8.count + 1 }
        case .commit(_, let slots): slots.reduce(72) { $0 + $1.shard.utf8.count + 9 }
        case .forget(let ids): 16 * ids.count + 16
        case .ask, .abort, .stall: 72
        }
    }

    func write(to writer: inout ByteWriter) {
        if case .prepare(let prepare) = self { prepare.transaction.write(to: &writer) }
        id?.write(to: &writer)
        switch self {
        case .lock(_, let locks, let milliseconds):
            locks.write(to: &writer)
            writer.write(milliseconds)
        case .prepare(let prepare):
            writer.write(list: prepare.participants) { $0.write(name: $1) }
            writer.write(flag: prepare.mayWait)
            prepare.ranges.write(to: &writer)
        case .commit(_, let slots): writer.write(list: slots) { $1.write(to: &$0) }
        case .forget(let ids): writer.write(list: ids) { $1.write(to: &$0) }
        case .ask, .abort, .stall: break
        }
    }

    init(_ kind: Kind, from reader: inout ByteReader) throws(CodingError) {
        switch kind {
        case .lock: self = .lock(try TransactionID(from: &reader), try ReadWriteSet(from: &reader), milliseconds: try reader.read())
        case .prepare:
            let transaction = try Transaction(from: &reader)
            let id = try TransactionID(from: &reader)
            let participants = try reader.readList { (item) throws(CodingError) in try item.readName() }
            self = .prepare(
                PrepareRequest(
                    id: id, participants: participants, mayWait: try reader.readFlag("whether a prepare may wait"),
                    ranges: try reader.readList(KeyBounds.init(from:)), transaction: transaction))
        case .ask: self = .ask(try TransactionID(from: &reader))
        case .commit: self = .commit(try TransactionID(from: &reader), try reader.readList(PreparedSlot.init(from:)))
        case .abort: self = .abort(try TransactionID(from: &reader))
        case .stall: self = .stall(try TransactionID(from: &reader))
        case .forget: self = .forget(try reader.readList(TransactionID.init(from:)))
        }
    }
}

extension PreparedSlot {
    func write(to writer: inout ByteWriter) {
        writer.write(name: shard)
        writer.write(slot)
    }

    init(from reader: inout ByteReader) throws(CodingError) { self.init(shard: try reader.readName(), slot: try reader.read()) }
}

extension [KeyBounds] {
    var byteCount: Int { reduce(3) { $0 + $1.lower.count + ($1.upper?.count ?? 0) + 6 } }

    func write(to writer: inout ByteWriter) {
        writer.write(list: self) { writer, range in
            writer.write(counted: range.lower)
            writer.write(optional: range.upper)
        }
    }
}

extension ByteWriter {
    fileprivate mutating func write(name: String) { write(counted: Bytes(name.utf8)) }
}

extension ByteReader {
    fileprivate mutating func readName() throws(CodingError) -> String {
        guard let name = String(validating: try readCounted(), as: UTF8.self) else { throw .malformed("the name of a shard") }
        return name
    }
}
