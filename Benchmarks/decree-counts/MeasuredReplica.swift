import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeStorage
import Foundation

/// Runs work immediately, on the caller's thread. Delayed work is dropped, so that only the measured work runs.
struct InlineExecutor: StorageExecutor {
    func enqueue(_ work: @escaping @Sendable () -> Void) { work() }

    func enqueue(after delay: DecreePaxos.TimeSpan, _ work: @escaping @Sendable () -> Void) {}
}

/// A replica's files, in a temporary directory that is deleted with this object.
final class MeasuredReplica {
    private let nodeDirectory: String
    private var replica: OpenReplica
    /// The slot of the last entry that was created.
    private var last: UInt64 = 0
    /// The chosen index that the ledger was last given.
    private var chosenWritten: UInt64 = 0
    private var writeNumber: UInt64 = 0

    init() throws {
        nodeDirectory = FileManager.default.temporaryDirectory.path + "/decree-counts-" + UUID().uuidString
        try FileManager.default.createDirectory(atPath: nodeDirectory, withIntermediateDirectories: true)
        replica = try Self.open(nodeDirectory)
    }

    deinit {
        Self.close(replica)
        try? FileManager.default.removeItem(atPath: nodeDirectory)
    }

    /// Reopens the replica from the disk, with nothing cached in memory.
    func reopen() throws {
        Self.close(replica)
        replica = try Self.open(nodeDirectory)
    }

    var ledger: LedgerStore { replica.ledger }
    var table: TableStore { replica.table }

    /// The log's next entries. `write` gives a slot's mutation, or nil for the default `SET`.
    func entries(_ count: Int, write: (UInt64) -> Mutation? = { _ in nil }) -> [SlottedEntry] {
        let first = last + 1
        last += UInt64(count)
        return (first...last).map { Sample.entry($0, write($0)) }
    }

    /// The ledger write that the core would make for these entries. It carries the chosen index only now and then, and that index covers
    /// only earlier writes.
    func write(of entries: [SlottedEntry]) -> LedgerWrite {
        writeNumber += 1
        let chosen = entries[0].slot.rawValue - 1
        let isDue = chosen - chosenWritten >= UInt64(Settings().chosenIndexLagSlotsMax)
        if isDue { chosenWritten = chosen }
        return LedgerWrite(number: writeNumber, entries: entries, chosenUpTo: isDue ? Slot(chosen) : nil)
    }

    /// Writes and applies each key once, and records all entries as chosen.
    func fill(with mutation: (UInt64) -> Mutation? = { _ in nil }) {
        while last <= UInt64(Sample.keys) {
            let entries = entries(500, write: mutation)
            ledger.commit(write(of: entries))
            table.apply(entries)
        }
        writeNumber += 1
        ledger.commit(LedgerWrite(number: writeNumber, chosenUpTo: Slot(last)))
        chosenWritten = last
    }

    /// How many slots the log keeps.
    private static let tail: UInt64 = 2048

    /// Commits the write, and now and then compacts the log down to its tail, as if the table were always durable.
    func commit(_ write: LedgerWrite) {
        if write.chosenUpTo != nil {
            let last = write.entries[0].slot.rawValue - 1
            ledger.compact(upTo: Slot(max(last, Self.tail) - Self.tail), durableUpTo: Slot(last))
        }
        ledger.commit(write)
    }

    /// Writes enough that new rows overwrite compacted ones from now on, and reopens the replica with an empty write-ahead log.
    func fillLog() throws {
        while last < 3 * Self.tail {
            let entries = entries(512)
            commit(write(of: entries))
            table.apply(entries)
        }
        try reopen()
    }

    private static func open(_ nodeDirectory: String) throws -> OpenReplica {
        let owner = ReplicaOwner(
            cluster: "demo", nodeName: "dc1", node: NodeID(rawValue: 1), shardName: "shard1", shard: ShardID(rawValue: 7))
        let executor = InlineExecutor()
        var limits = StorageLimits()
        // Applied entries must reach the file within a run, in batches as under load.
        limits.entriesPerBatchMax = 4096
        return try ReplicaDirectory(nodeDirectory: nodeDirectory, owner: owner).open(
            ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor, handlers: handlers,
            environment: .onRealFileSystem(limits: limits), random: { 0xABC })
    }

    private static func close(_ replica: OpenReplica) {
        replica.ledger.close()
        replica.table.close()
        replica.snapshots.close()
    }

    /// Traps on any failure or wrong answer, so that only successful work is counted.
    private static let handlers = StorageHandlers(
        onCompletion: { event in
            guard case .readsAnswered(let answers) = event else { return }
            for answer in answers {
                switch answer {
                case .value(.some): break
                case .values(let values) where values.count == 2 * Sample.fieldCount: break
                default: fatalError("a key lacks its value or its fields: \(answer)")
                }
            }
        }, onFailure: { fatalError("\($0)") }, onStall: { fatalError("\($0)") }, onOperatorNotice: { fatalError($0) })
}
