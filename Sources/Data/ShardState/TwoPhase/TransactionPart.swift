import DecreeCommands
package import DecreeRows

/// The status of a cross-shard transaction in one shard, for the leader and for operators.
package struct OpenTransaction: Hashable, Sendable {
    /// The transaction's state in this shard. The raw values are part of the disk format.
    package enum State: UInt8, Hashable, Sendable {
        /// The transaction holds locks, but has not prepared. The shard may still release them.
        case locked = 1
        /// The transaction holds locks, and waits for the decision.
        case prepared = 2
        /// The transaction has prepared, and its decision is overdue.
        case stalled = 3
        /// The transaction has committed and released its locks. The record stays, since other participants may still ask about it.
        case committed = 4
    }

    package let id: TransactionID
    package internal(set) var state: State
    /// The slot at which the transaction was locked or prepared.
    package let slot: UInt64
    /// All participating shards, with the slots of their prepares. Empty before the prepare, and the slots are 0 until the commit.
    package internal(set) var participants: [PreparedSlot] = []
    package internal(set) var locks: ReadWriteSet
    /// How long the transaction may stay `locked`.
    package internal(set) var milliseconds: UInt32 = 0

    package var isUndecided: Bool { state == .prepared || state == .stalled }
}

/// One shard's record of a cross-shard transaction: its status, its locks, and the commands to run at the commit.
package struct TransactionPart: Hashable, Sendable {
    package internal(set) var open: OpenTransaction
    /// The commands that the commit runs.
    var effects = Transaction(conditions: [], commands: [])
    /// The shard's time at the prepare. The commit runs at this time, and with the same `answerBytesMax`, so it gets the same results.
    package internal(set) var time: UInt64 = 0
    var answerBytesMax: UInt32 = 0
    /// The feature level whose rules apply, from the prepare's `SessionCommand`.
    var rules: EntryRules = .unmarked
}

/// The byte form: the id, the state u8, the slot u64, the participants as in a commit, the read and write set, milliseconds u32, the
/// effects, the time u64, and the answer limit u32. From feature level 4 on, the level follows, u8.
extension TransactionPart: ByteForm {
    package var byteCount: Int { open.locks.byteCount + effects.byteCount + 32 * open.participants.count + 48 }

    package func write(to writer: inout ByteWriter) {
        open.id.write(to: &writer)
        writer.write(open.state.rawValue)
        writer.write(open.slot)
        writer.write(list: open.participants) { $1.write(to: &$0) }
        open.locks.write(to: &writer)
        writer.write(open.milliseconds)
        effects.write(to: &writer)
        writer.write(time)
        writer.write(answerBytesMax)
        if let mark = rules.mark { writer.write(mark) }
    }

    package init(from reader: inout ByteReader) throws(CodingError) {
        let id = try TransactionID(from: &reader)
        guard let state = OpenTransaction.State(rawValue: try reader.read()) else { throw .malformed("the state of a transaction") }
        open = OpenTransaction(
            id: id, state: state, slot: try reader.read(), participants: try reader.readList(PreparedSlot.init(from:)),
            locks: try ReadWriteSet(from: &reader), milliseconds: try reader.read())
        effects = try Transaction(from: &reader)
        time = try reader.read()
        answerBytesMax = try reader.read()
        guard reader.remaining > 0 else { return }
        guard let marked = EntryRules(mark: try reader.read()) else { throw .malformed("the feature level of a transaction") }
        rules = marked
    }
}
