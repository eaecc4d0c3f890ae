import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState

/// Asks the disk for the elements that the next entries' writes to large collections need, for all of them together. Otherwise the table
/// would wait for each page in turn, under its lock. Only a write knows which elements it needs, so each is rehearsed without waiting.
///
/// That doubles a write's cost. So while the pages are found in memory, only one write of a batch of entries is rehearsed, as a sample.
struct ElementPrefetch {
    /// Batches of fewer commands are sampled only now and then, since waiting for so few is no long pause.
    private static let commandsPerSample: Int = 8
    /// After a page was missing, all writes of this many further batches are rehearsed.
    private static let batchesAfterMiss: Int = 64
    /// Enough to look up a few elements. A longer write goes in steps, between which others are served.
    private static let rehearsalWorkMax: Int = 2000
    private static let writesPerTransactionMax: Int = 128

    private var entries: [SlottedEntry] = []
    private var commandsSinceSample: Int = 0
    private var batchesToRehearseWhole: Int = 0

    var hasEntries: Bool { !entries.isEmpty }

    /// Takes the next batch, whose rows may include collections.
    mutating func consider(_ batch: [SlottedEntry]) {
        commandsSinceSample += batch.commandCount
        guard batchesToRehearseWhole > 0 || commandsSinceSample >= Self.commandsPerSample else { return }
        commandsSinceSample = 0
        entries = batch
    }

    /// Starts the disk reads for the batch that was taken last, and returns those that have not ended.
    mutating func requestElements(from rows: OverlaidRows, _ machine: StateMachine) -> [TableBacklog.DiskLoad] {
        var loads: [TableBacklog.DiskLoad] = []
        batchesToRehearseWhole = max(0, batchesToRehearseWhole - 1)
        rows.fileReader.beginSharedTransaction()
        for slotted in exchange(&entries, with: []) {
            var hasLargeCollection = false
            slotted.entry.forFirstKeyOfEachCommand {
                hasLargeCollection = hasLargeCollection || rows.hasLargeCollectionInMemory(of: Key($0))
            }
            // An idle table has closed its file, and a rehearsal can't open it.
            guard hasLargeCollection, (try? rows.fileReader.open()) != nil else { continue }
            for write in Self.writes(in: slotted.entry) where write.code.isCollection {
                if Self.pendingOffset(of: write, in: rows, machine) != nil {
                    batchesToRehearseWhole = Self.batchesAfterMiss
                    loads.append(.elements(of: write))
                }
                guard batchesToRehearseWhole > 0 else { return [] }
            }
        }
        return loads
    }

    /// Rehearses the write without waiting for the disk. Returns the file offset of the page that it lacks, or nil if it lacks none.
    static func pendingOffset(of write: AnyWrite, in rows: OverlaidRows, _ machine: StateMachine) -> Int64? {
        rows.fileReader.enterNonblockingMode(pagesMax: DiskPollBackoff.nonblockingPagesPerReadMax)
        machine.rehearse(write, over: rows, workMax: rehearsalWorkMax)
        return if case .pending(let offset)? = rows.fileReader.leaveNonblockingMode() { offset } else { nil }
    }

    private static func writes(in entry: Entry) -> [AnyWrite] {
        guard case .command(let bytes) = entry.content, bytes.count < Settings.longEntryBytes else { return [] }
        return switch (try? SessionCommand(bytes: bytes))?.mutation {
        case .write(let write)?: [write]
        case .shared(let shared)?: shared.writes
        case .transaction(let transaction)?: transaction.commands.prefix(writesPerTransactionMax).compactMap(\.write)
        default: []
        }
    }
}
