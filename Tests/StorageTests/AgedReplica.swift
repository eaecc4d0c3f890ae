import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeSQLite
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// The files of a group's single member at several points in time, with restarts, checkpoints and compaction between them.
struct AgedReplica {
    typealias Files = [String: Data]

    struct Moment {
        let files: Files
        /// Every slot up to this one was acknowledged.
        let lastSlot: UInt64
    }

    static let ledger = "ledger.sqlite"
    static let wal = "ledger.sqlite-wal"
    static let link = "ledger.sqlite-wal.link"
    static let mark = "ledger.sqlite-end"
    static let table = "table-000001.sqlite"
    private static let keyCount: UInt64 = 150

    private(set) var moments: [Moment] = []

    var newest: Moment { moments[moments.count - 1] }

    private static var limits: StorageLimits {
        var limits = StorageLimits()
        limits.ledgerFramesPerCheckpoint = 60
        limits.tableFramesPerCheckpoint = 60
        limits.entriesPerBatchMax = 25
        limits.slotsPerCompactionStep = 1...1000
        limits.slotsPerLogSegment = 64
        limits.diskReserveBytes = 100_000
        return limits
    }

    /// Each step writes `entries` entries, and ends with a clean stop if `stops` is true.
    init(steps: [(entries: UInt64, stops: Bool)]) throws {
        let replicas = Replicas(limits: Self.limits)
        let recorder = Recorder()
        var replica = try replicas.open(recorder)
        let members = [Configuration.Member(node: NodeID(rawValue: 1), incarnation: Incarnation(rawValue: 0xABC), isVoter: true)]
        replica.ledger.commit(
            LedgerWrite(
                number: 1, promise: ballot(1), entries: [opening], membership: Membership(stage: .bootstrapped, genesis: members),
                configurations: [ChosenConfiguration(slot: .none, configuration: Configuration(number: 1, members: members))]))
        replica.table.apply([opening])
        var last: UInt64 = 1
        for (count, stops) in steps {
            for slot in last + 1...last + count {
                replica.ledger.commit(LedgerWrite(number: slot, entries: [Self.entry(slot)], chosenUpTo: Slot(slot - 1)))
                replica.table.apply([Self.entry(slot)])
                if let durable = recorder.seen.durableUpTo.last, durable.rawValue < slot {
                    replica.ledger.compact(upTo: durable, durableUpTo: durable)
                }
            }
            last += count
            if stops { replica.close() }
            let copy = try replicas.crashed()
            moments.append(Moment(files: try withExtendedLifetime(copy) { try Self.files(in: copy.path) }, lastSlot: last))
            if stops { replica = try replicas.open(recorder) }
        }
        replica.close()
    }

    private static func key(_ slot: UInt64) -> String { "key\(slot % keyCount)" }
    private static func value(_ slot: UInt64) -> String { "\(slot)." + String(repeating: "v", count: 300) }
    private static func entry(_ slot: UInt64) -> SlottedEntry { set(slot, key(slot), value(slot)) }

    /// The regular files of a replica that no connection has open.
    static func files(in directory: String) throws -> Files {
        var files = Files()
        for name in try FileManager.default.contentsOfDirectory(atPath: directory)
        where name != "snapshots" && !name.hasPrefix("table.sqlite") {
            files[name] = try Data(contentsOf: URL(fileURLWithPath: "\(directory)/\(name)"))
        }
        return files
    }

    /// Lays out a replica with these files. Two names with the same bytes are one file.
    static func replica(with files: Files) throws -> Replicas {
        let replicas = Replicas(limits: limits)
        try FileManager.default.createDirectory(atPath: replicas.path + "/snapshots", withIntermediateDirectories: true)
        let isLinked = files[link] != nil && files[link] == files[wal]
        for (name, bytes) in files where name != link || !isLinked { try bytes.write(to: URL(fileURLWithPath: "\(replicas.path)/\(name)")) }
        if isLinked { try FileManager.default.linkItem(atPath: "\(replicas.path)/\(wal)", toPath: "\(replicas.path)/\(link)") }
        return replicas
    }

    /// Starts the replica, and returns the slot whose values it serves. Throws if the replica refuses to start.
    static func servedSlot(of replicas: Replicas) throws -> UInt64 {
        let recorder = Recorder()
        let replica = try replicas.open(recorder)
        defer { replica.close() }
        replica.table.apply(replica.ledgerState.entries)
        let last = (replica.ledgerState.entries.last?.slot ?? replica.ledgerState.chosenUpTo).rawValue
        let slots = (0..<keyCount).filter { $0 + 2 <= last }.map { last - $0 }
        replica.table.read(slots.map { .get(key: bytes(key($0))) })
        #expect(recorder.seen.answers == slots.map { .value(bytes(value($0))) }, "\(recorder.seen.failures)")
        return last
    }
}
