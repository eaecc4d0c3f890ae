package import DecreeCommands
package import DecreePaxos
package import DecreeReplica
package import DecreeSQLite
package import DecreeShardState
package import DecreeStorage
import Dispatch
package import Synchronization
import Testing

/// Records everything that the stores report.
package final class Recorder: Sendable {
    package struct Seen: Sendable {
        package var receipts: [UInt64] = []
        package var entries: [[SlottedEntry]] = []
        package var appliedUpTo: [Slot] = []
        package var outcomes: [AppliedCommand] = []
        package var hashes: [TableHash] = []
        package var answers: [Outcome] = []
        package var longAnswers: [Outcome?] = []
        package var failures: [StorageError] = []
        /// The failures that end only the replica.
        package var damages: [String] = []
        package var stalls: [StorageStall] = []
        package var notices: [String] = []
        package var room: [Bool] = []
        package var compactedUpTo: [Slot] = []
        package var durableUpTo: [Slot] = []
        package var sealed: [Slot] = []
        package var snapshotProgressCount = 0
        package var offers: [SnapshotDescriptor?] = []
        package var chunks: [SnapshotChunk?] = []
        package var storedUpTo: [UInt64] = []
        package var installed: [InstalledSnapshot] = []
        package var shortages: [DiskShortage] = []
        package var refusals: [String] = []
        package var rowsHashes: [TableHash?] = []
        package var droppedReadCount = 0
        package var hasWaitedForReader = false
        package var oversizedBatchesAfter: [Slot] = []
        package var expiries: [KeyExpiryReport] = []
    }

    package let onSnapshotProgress = Mutex<@Sendable () -> Void>({})
    private let state = Mutex(Seen())
    private let receipt = DispatchSemaphore(value: 0)
    private let stall = DispatchSemaphore(value: 0)

    package init() {}

    package var seen: Seen { state.withLock { $0 } }
    package var lastAnswer: Outcome? { state.withLock { $0.answers.last } }

    package var handlers: StorageHandlers {
        StorageHandlers(
            onCompletion: { event in
                if case .snapshotMakingProgressed = event { self.onSnapshotProgress.withLock { $0() } }
                self.state.withLock { seen in
                    switch event {
                    case .ledgerCommitted(let receipt): seen.receipts.append(receipt.upTo)
                    case .ledgerEntriesRead(_, let rows):
                        seen.entries.append(rows.entries)
                        seen.compactedUpTo.append(rows.compactedUpTo)
                    case .freeSpaceChanged(let hasFreeSpace): seen.room.append(hasFreeSpace)
                    case .entriesApplied(let upTo, let outcomes):
                        seen.appliedUpTo.append(upTo)
                        seen.outcomes += outcomes
                    case .periodicTableHashReady(let hash): seen.hashes.append(hash)
                    case .requestedTableHashReady(let hash): seen.rowsHashes.append(hash)
                    case .readsAnswered(let answers): seen.answers += answers
                    case .readsDropped(let count): seen.droppedReadCount += count
                    case .tableWriteBlockedByReader: seen.hasWaitedForReader = true
                    case .tableBatchExceedsFreeSpace(let slot): seen.oversizedBatchesAfter.append(slot)
                    case .keyExpiryReported(let expiry): seen.expiries.append(expiry)
                    case .tableDurable(let upTo): seen.durableUpTo.append(upTo)
                    case .snapshotSlotDetermined(let slot): seen.sealed.append(slot)
                    case .snapshotMakingProgressed: seen.snapshotProgressCount += 1
                    case .snapshotReadyToSend(let offer): seen.offers.append(offer)
                    case .snapshotChunkRead(_, let chunk): seen.chunks.append(chunk)
                    case .snapshotBytesStored(_, let upTo): seen.storedUpTo.append(upTo)
                    case .snapshotInstalled(let installed): seen.installed.append(installed)
                    case .snapshotRefused(_, let line): seen.refusals.append(line)
                    case .longReadAnswered(let outcome): seen.longAnswers.append(outcome)
                    case .noDiskSpaceForSnapshot(let shortage): seen.shortages.append(shortage)
                    case .fileDamaged(let line):
                        seen.damages.append(line)
                        seen.failures.append(StorageError(.damaged, line))
                    case .readThroughLogAnswered(let command): seen.longAnswers.append(command.outcome)
                    case .tableJobDone, .rowsViewOpened, .longCommandNeedsStep, .transactionRecordsChanged: break
                    }
                }
                if case .ledgerCommitted = event { self.receipt.signal() }
            }, onFailure: { failure in self.state.withLock { $0.failures.append(failure) } },
            onStall: { stall in
                self.state.withLock { $0.stalls.append(stall) }
                self.stall.signal()
            }, onOperatorNotice: { notice in self.state.withLock { $0.notices.append(notice) } })
    }

    // Only a failing test reaches the time limit.
    package func waitForReceipt() { #expect(receipt.wait(timeout: .now() + 60) == .success) }
    package func waitForStall() { #expect(stall.wait(timeout: .now() + 60) == .success) }
}
