import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState

/// Prefetches from the disk, in parallel, the elements that upcoming writes to large collections need. Otherwise the table would wait for
/// each page in turn, under its lock. It finds those elements by a dry run of each write, with non-blocking reads.
///
/// A dry run doubles a write's cost. So while all pages are found in memory, only one write per batch of entries is dry-run, as a sample.
struct ElementPrefetcher {
    /// While all pages are found in memory, at most one write per this many commands is dry-run. If fewer commands have to wait for the
    /// disk, the pause is short.
    private static let commandsPerSample: Int = 8
    /// After a dry run has missed a page, sampling is suspended for this many batches of entries, and all their writes are dry-run.
    private static let unsampledBatchesAfterMiss: Int = 64
    /// The work limit of a dry run, enough to look up a few elements. A longer write is applied in steps, which let other work run.
    private static let dryRunWorkMax: Int = 2000
    private static let writesPerTransactionMax: Int = 128

    private var entriesToDryRun: [SlottedEntry] = []
    private var commandsSinceSample: Int = 0
    private var unsampledBatchesLeft: Int = 0

    var hasEntriesToDryRun: Bool { !entriesToDryRun.isEmpty }

    /// Keeps these entries for the next `startElementDiskReads`, if pages were missing recently or another sample is due.
    mutating func enqueueIfDue(_ batch: [SlottedEntry]) {
        commandsSinceSample += batch.commandCount
        guard unsampledBatchesLeft > 0 || commandsSinceSample >= Self.commandsPerSample else { return }
        commandsSinceSample = 0
        entriesToDryRun = batch
    }

    /// Starts disk reads for the elements that the entries kept by `enqueueIfDue` need. Returns the reads that are still in flight.
    mutating func startElementDiskReads(from rows: OverlaidRows, _ machine: StateMachine) -> [TableBacklog.PendingDiskRead] {
        var loads: [TableBacklog.PendingDiskRead] = []
        unsampledBatchesLeft = max(0, unsampledBatchesLeft - 1)
        rows.fileReader.beginSharedTransaction()
        for slotted in exchange(&entriesToDryRun, with: []) {
            var hasLargeCollection = false
            slotted.entry.forFirstKeyOfEachCommand {
                hasLargeCollection = hasLargeCollection || rows.hasLargeCollectionInMemory(of: Key($0))
            }
            // Open the file first, since an idle table has closed it and a non-blocking dry run can't open it.
            guard hasLargeCollection, (try? rows.fileReader.open()) != nil else { continue }
            for write in Self.writes(in: slotted.entry) where write.code.isCollection {
                if Self.missingPageOffset(of: write, in: rows, machine) != nil {
                    unsampledBatchesLeft = Self.unsampledBatchesAfterMiss
                    loads.append(.elements(of: write))
                }
                guard unsampledBatchesLeft > 0 else { return [] }
            }
        }
        return loads
    }

    /// Dry-runs the write without waiting for the disk. Returns the file offset of the first page that is not in memory, or nil.
    static func missingPageOffset(of write: AnyWrite, in rows: OverlaidRows, _ machine: StateMachine) -> Int64? {
        rows.fileReader.enterNonblockingMode(pagesMax: DiskPollBackoff.nonblockingPagesPerReadMax)
        machine.dryRun(write, over: rows, workMax: dryRunWorkMax)
        return if case .pending(let offset)? = rows.fileReader.leaveNonblockingMode() { offset } else { nil }
    }

    private static func writes(in entry: Entry) -> [AnyWrite] {
        guard case .command(let bytes) = entry.content, bytes.count < Settings.largeEntryBytesMin else { return [] }
        return switch (try? SessionCommand(bytes: bytes))?.mutation {
        case .write(let write)?: [write]
        case .shared(let shared)?: shared.writes
        case .transaction(let transaction)?: transaction.commands.prefix(writesPerTransactionMax).compactMap(\.write)
        default: []
        }
    }
}
