import DecreeCommands
import DecreeHashing
import DecreeRows

/// A command that is ordered by the log, but has not finished yet (docs/internals/long-commands.md).
struct DeferredCommand: Sendable {
    let slot: UInt64
    let command: SessionCommand
    private(set) var readWriteSet: ReadWriteSet
    /// The checksum of the command's byte form. It is cached, since the command may be long and never changes.
    let checksum: UInt64
    var progress: CommandProgress

    init(_ command: SessionCommand, slot: UInt64, _ progress: CommandProgress, readWriteSet: ReadWriteSet? = nil, checksum: UInt64? = nil) {
        self.command = command
        self.slot = slot
        self.progress = progress
        self.readWriteSet = readWriteSet ?? ReadWriteSet(.mutation(command.mutation))
        self.checksum = checksum ?? Checksum.of(command.bytes)
        if let flushed = flushedRows { self.readWriteSet = ReadWriteSet(deletingRowsOf: flushed.database) }
        if sharedWrites != nil { updateSharedProgress(to: progress) }
    }

    var sharedWrites: SharedWrites? { if case .shared(let shared) = command.mutation { shared } else { nil } }

    /// Updates the progress of a shared entry, and keeps only the locks of the writes that still wait.
    mutating func updateSharedProgress(to next: CommandProgress) {
        progress = next
        let waiting = zip(sharedWrites?.keys ?? [], next.outcomes).filter { $1 == .failed(.deferred) }
        readWriteSet = ReadWriteSet(waiting.map(\.0), isExclusive: true)
    }

    /// Refuses the waiting writes of a shared entry, except those of these keys.
    mutating func cancelWrites(keeping kept: KeySet) {
        var next = progress
        for (index, key) in (sharedWrites?.keys ?? []).enumerated() where next.outcomes[index] == .failed(.deferred) {
            if !kept.contains(key) { next.outcomes[index] = .failed(.conflict) }
        }
        updateSharedProgress(to: next)
    }

    /// Returns the outcome for the client. That is `ending`, except that a `SharedWrites` entry returns the outcomes of its writes.
    func outcome(endingWith ending: Outcome) -> Outcome { sharedWrites == nil ? ending : .transaction(progress.outcomes) }

    /// The database that the command is flushing. Nil unless the command has started, and a flush is its only remaining work.
    private var databaseOfFinalFlush: Database? {
        guard progress.lastStepSlot != 0 else { return nil }
        switch command.mutation {
        case .write(let write): return (write.operation as? Flush)?.database
        case .transaction(let transaction) where progress.completedCommandCount == transaction.commands.count - 1:
            return (transaction.commands[progress.completedCommandCount].operation as? Flush)?.database
        default: return nil
        }
    }

    /// The rows that a flush still has to delete after `unlockFlush`.
    var flushedRows: (database: Database, lastID: UInt64)? {
        databaseOfFinalFlush.flatMap { database in Flush.lastRowID(in: progress.write).map { (database, $0) } }
    }

    /// Makes a running flush take effect immediately on the rows with ids up to `lastID`, and releases its lock. The rows are deleted
    /// later. Returns false unless the command is a flush that still held its lock.
    mutating func unlockFlush(lastID: UInt64) -> Bool {
        guard let database = databaseOfFinalFlush, flushedRows == nil else { return false }
        Flush.setLastRowID(lastID, in: &progress.write)
        readWriteSet = ReadWriteSet(deletingRowsOf: database)
        return true
    }

    var requestsLocks: Bool { if case .twoPhase = command.mutation { true } else { false } }

    var isClockReset: Bool { if case .resetClock = command.mutation { true } else { false } }

    /// The key of a command that only adds elements.
    var keyOnlyAddedTo: Key? { if case .write(let write) = command.mutation, write.operation.onlyAdds { write.firstKey } else { nil } }

    /// Whether the command may create or delete keys in any step. A single-key write creates its key only in its first or last step.
    var changesKeysBetweenSteps: Bool { if case .transaction = command.mutation { true } else { readWriteSet.writesSeveralKeys } }
}

struct CommandProgress: Hashable, Sendable {
    /// The log's time at the command's slot. All of its steps run at this time.
    var time: UInt64
    /// The slot of the latest step, or 0 while the command waits for earlier ones.
    var lastStepSlot: UInt64 = 0
    /// The number of a transaction's commands that are done. `outcomes` has their results, unless the transaction carries a script's reply.
    var completedCommandCount: Int = 0
    var outcomes: [Outcome] = []
    var write = WriteProgress(workLeft: 0)
}

/// The byte form: the last step u64, big-endian; the time u64; `completedCommandCount` as a varint; the outcomes; the write's progress.
extension CommandProgress: ByteForm {
    var byteCount: Int { write.byteCount + 16 * outcomes.count + 32 }

    func write(to writer: inout ByteWriter) {
        writer.writeBigEndian(lastStepSlot)
        writer.write(time)
        writer.writeVarint(UInt64(completedCommandCount))
        writer.write(list: outcomes) { $1.write(to: &$0) }
        write.write(to: &writer)
    }

    init(from reader: inout ByteReader) throws(CodingError) {
        lastStepSlot = try reader.readBigEndian()
        time = try reader.read()
        completedCommandCount = Int(clamping: try reader.readVarint())
        outcomes = try reader.readList(Outcome.init(from:))
        write = try WriteProgress(from: &reader)
    }
}

package struct CommandID: CheaplyHashed, Comparable, Sendable {
    package let session: SessionID
    package let sequence: UInt64

    package init(session: SessionID, sequence: UInt64) {
        self.session = session
        self.sequence = sequence
    }

    package var hashedBits: UInt64 { session.rawValue &+ sequence }

    package static func < (left: CommandID, right: CommandID) -> Bool { (left.session, left.sequence) < (right.session, right.sequence) }
}

extension SessionCommand {
    package var id: CommandID { CommandID(session: session, sequence: sequence) }
}
