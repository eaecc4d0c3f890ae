import DecreeClient
import DecreeClusterFile
import DecreeInvariants
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeSQLite
import DecreeShardState
import DecreeSharding
import DecreeStorage
import Foundation

/// Copies the keys of some tables into new tables, for the shards of another cluster file. The same input gives the same rows on every
/// machine.
enum Resharding {
    /// `sources` are the paths of the tables, by shard name. Each new table is `NAME.sqlite` in `directory`. If `keys` is nil, the key
    /// ranges are read from the tables.
    static func copy(_ sources: [String: String], holding keys: KeyOwnership?, into cluster: ClusterDescription, in directory: String)
        throws
    {
        let tables = sources.mapValues { BackupTable(path: $0, environment: .onRealFileSystem()) }
        let holders = try keys ?? KeyOwnership(tables.mapValues { try $0.keyTransfers() })
        let stamps = try tables.mapValues { try $0.appliedPosition().stamp }.filter { holders.ranges[$0.key] != nil }
        let stamp = stamps.values.max() ?? .zero
        let feeds = try cluster.shards.map { try ShardTableBuilder("\(directory)/\($0.name).sqlite", stamp: stamp) }
        var times: [String: UInt64] = [:]
        var libraries: [FunctionLibrary]?
        var progress = ThrottledProgressLine()
        // Start with the newest table, which supplies the function libraries.
        for (name, _) in stamps.sorted(by: { ($1.value, $0.key) < ($0.value, $1.key) }) {
            guard let path = sources[name], let ranges = holders.ranges[name], !ranges.isEmpty else { continue }
            let rows = try BackupRows(path: path, scratchPath: "\(directory)/\(name).upgraded")
            times[name] = rows.expiryClockMilliseconds
            try requireClocksAgree(times)
            // A shard that has only just started may not have the libraries yet, so try the next table.
            if libraries?.isEmpty ?? true { libraries = rows.functionLibraries }
            try rows.forEachRowInTransferFormat(in: ranges) { key, row in
                guard let ordinal = cluster.ordinal(owning: key) else {
                    throw ExitFailure.configuration(
                        "the backup has the key \(KeyText.quoted(Database.name(of: key))), and no shard of the cluster file has it: it would be lost"
                    )
                }
                try feeds[ordinal].add(row)
                progress.print("copies the keys of \(name) into the new shards")
            }
        }
        let time = times.values.max() ?? 0
        for (shard, feed) in zip(cluster.shards, feeds) {
            let owner = ReplicaOwner(
                cluster: cluster.name, nodeName: "", node: NodeID(rawValue: 1), shardName: shard.name, shard: shard.id)
            try feed.finish(owner, libraries: libraries ?? [], time: time, KeyTransfers(finished: shard, in: cluster.history))
        }
    }

    /// Throws if one shard's clock is far ahead. All new shards get the latest of `times`, so other keys would expire early. A clock that
    /// is behind is harmless, since an idle shard's clock stands still.
    private static func requireClocksAgree(_ times: [String: UInt64]) throws(ExitFailure) {
        guard let latest = times.max(by: { $0.value < $1.value }), let earliest = times.min(by: { $0.value < $1.value }) else { return }
        let lead = latest.value - min(latest.value, max(earliest.value, UInt64(Date().timeIntervalSince1970 * 1000)))
        guard lead > ClockReset.toleratedLeadMilliseconds else { return }
        throw .configuration(
            "the time of \(latest.key) is \(lead / 1000) s ahead of this machine's clock and of \(earliest.key), whose keys would expire early: "
                + "restore into the backup's own shards, send DECREE RESETCLOCK, and change the shards afterwards")
    }
}

/// Fills one new shard with the same entries that a split would use. They go to a temporary log, so only one table is open at a time.
private final class ShardTableBuilder {
    private let table: BackupTable
    private let log: BackupLog
    private let stamp: Stamp
    private var rows: [TransferredRow] = []
    private var byteCount: Int = 0
    private var keyCount: UInt64 = 0

    private static let entryBytesMax: Int = 256 << 10
    private static let attempt: UInt64 = 1

    init(_ path: String, stamp: Stamp) throws(StorageError) {
        table = BackupTable(path: path, environment: .onRealFileSystem())
        log = BackupLog(path: path + ".rows", after: .none, environment: .onRealFileSystem())
        self.stamp = stamp
        try appendToLog([.openSession(timeToLive: 1), .transfer(.prepare(attempt: Self.attempt, .all))])
    }

    func add(_ row: TransferredRow) throws(StorageError) {
        if case .elements = row {} else { keyCount += 1 }
        rows.append(row)
        byteCount += row.byteCount
        if byteCount >= Self.entryBytesMax { try appendToLog([takeRows()]) }
    }

    func finish(_ owner: ReplicaOwner, libraries: [FunctionLibrary], time: UInt64, _ transfers: KeyTransfers) throws {
        let loads: [Mutation] = libraries.map { .transfer(.libraries(attempt: Self.attempt, .load([$0], .replace))) }
        try appendToLog([takeRows()] + loads + [.transfer(.open(attempt: Self.attempt, time: time, sourceSlotCount: 0))])
        try table.makeEmpty(for: owner)
        try table.rollForward(log, through: log.lastSlot)
        let applied = try table.appliedPosition().slot
        invariant(rows.isEmpty && applied == log.lastSlot, "a new table has applied every row that was copied for it")
        try StorageEnvironment.onRealFileSystem().fileSystem.delete(table.path + ".rows")
        guard try table.appliedPosition().keyCount == keyCount else {
            throw ExitFailure.inputOutput(
                "two shards of the backup have the same key of \(owner.shardName): restore it into its own shards")
        }
        try table.replaceKeyTransfers(transfers)
    }

    private func takeRows() -> Mutation {
        byteCount = 0
        return .transfer(.put(attempt: Self.attempt, exchange(&rows, with: [])))
    }

    private func appendToLog(_ mutations: [Mutation]) throws(StorageError) {
        try log.append(
            mutations.enumerated().map { index, mutation in
                let slot = log.lastSlot.advanced(by: index + 1)
                let command = SessionCommand(
                    session: SessionID(rawValue: 1), sequence: slot.rawValue, answeredBelow: slot.rawValue, mutation: mutation)
                return SlottedEntry(slot: slot, entry: Entry(ballot: .zero, stamp: stamp, content: .command(command.bytes)))
            })
    }
}
