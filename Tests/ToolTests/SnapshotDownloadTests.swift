import DecreeBackup
import DecreeClient
import DecreeClusterFile
import DecreePaxos
import DecreeRESP
import DecreeStatus
import DecreeStorage
import DecreeStorageFixtures
import Foundation
import Testing

/// A fake node with the shards a and b, which serves a real snapshot in small chunks. The logs end where the snapshots do.
private final class OneNode: BackupSource {
    static let chunkBytes: Int = 4096

    let replicas = Replicas()
    let snapshot: [UInt8]
    /// Snapshots to serve first, in order. After these, the node serves intact ones.
    var nextSnapshots: [[UInt8]] = []
    /// Returns the error for a read, given how many are in flight.
    var refusal: (_ offset: Int, _ inFlight: Int) -> String? = { _, _ in nil }
    var onRequest: ([String]) -> Void = { _ in }
    /// Runs on a check's thread before the check.
    var beforeCheck: @Sendable () throws -> Void = {}
    private(set) var requests: [[String]] = []
    private(set) var inFlightMax: Int = 0
    private(set) var milliseconds: Int64 = 0
    private var offered: [String: [UInt8]] = [:]
    let wallMilliseconds: UInt64 = 0
    let connectionCount: Int = 0

    init() throws {
        let entries: [SlottedEntry] = [opening, set(2, "needle", "value")]
        let replica = try replicas.open()
        replica.ledger.commit(LedgerWrite(number: 1, promise: ballot(1), entries: entries, chosenUpTo: Slot(2)))
        replica.table.apply(entries)
        replica.snapshots.findOrMakeSnapshot(atLeast: Slot(2), mustBeNew: true)
        replica.close()
        snapshot = Array(try fileContents(replicas.path + "/snapshots/2.sqlite"))
    }

    /// Takes a backup, and returns the file of each shard.
    func backUp() throws -> [[UInt8]] {
        let folder: String = replicas.path
        let copies = try ShardCopies(self, status(), endpoint: "h:1", environment: .onRealFileSystem()) { "\(folder)/\($0).copy" }.take()
        return try copies.map { Array(try fileContents("\(folder)/\($0.shard.name).copy")) }
    }

    func status() throws -> ClusterStatus {
        let shards: [String] = ["a", "b"].map {
            """
            { "name": "\($0)", "keys": "\($0)*", "role": "leader", "leader": "dc1", "promised": { "round": 1, "node": "dc1" },
              "chosenUpTo": 2, "appliedUpTo": 2, "lastSlot": 2, "incarnation": "0123456789abcdef", "boot": 1, "configuration": 1,
              "voters": ["dc1"], "waitingFor": [], "holdsLease": true, "isHandingOver": false, "followers": [] }
            """
        }
        let text = """
            { "cluster": "demo", "nodes": [{ "name": "dc1", "datacenter": "D", "client": "h:1", "status": {
              "version": "0.7.0", "cluster": "demo", "node": "dc1", "datacenter": "D", "processID": 1, "uptimeSeconds": 1, "clients": 0,
              "nodes": [], "shards": [\(shards.joined(separator: ", "))], "peers": [],
              "transport": {
                "datagramsSent": 0, "datagramsReceived": 0, "datagramBytesSent": 0, "datagramBytesReceived": 0, "streamFramesSent": 0,
                "streamFramesReceived": 0, "streamBytesSent": 0, "streamBytesReceived": 0, "dropped": {}, "queueDropped": 0,
                "oversizeDropped": 0, "reconnects": 0, "sendErrors": 0 } } }] }
            """
        return try JSONDecoder().decode(ClusterStatus.self, from: Data(text.utf8))
    }

    func ask(_ node: String, _ pipeline: RequestPipeline, seconds: Int, meanwhile: () throws -> Void, take: (Reply) throws -> Void) throws
        -> QueryError?
    {
        var pipeline: RequestPipeline = pipeline
        var inFlight: [[String]] = []
        while !pipeline.isAnswered {
            inFlight += pipeline.takeRequestsToSend()
            inFlightMax = max(inFlightMax, inFlight.count)
            if inFlight[0][1] == "LOG" {
                guard inFlight[0][2] == "END" else { return QueryError(reply: "ERR there are no later entries") }
                try take(.integer(2))
                return nil
            }
            let words = Array(inFlight[0].dropFirst(2))
            requests.append(words)
            onRequest(words)
            if words[0] == "READ", let text = refusal(Int(words[3]) ?? 0, inFlight.count) { return QueryError(reply: text) }
            try take(answer(words))
            pipeline.recordAnswer()
            inFlight.removeFirst()
        }
        return nil
    }

    private func answer(_ words: [String]) -> Reply {
        if words[0] == "CHECK" { return .integer(0) }
        if words[0] == "READ" { return .bulk(Array((offered[words[1]] ?? []).dropFirst(Int(words[3]) ?? 0).prefix(Self.chunkBytes))) }
        let file: [UInt8] = nextSnapshots.isEmpty ? snapshot : nextSnapshots.removeFirst()
        offered[words[0]] = file
        var stream = ChecksumStream()
        stream.add(file)
        return .array([.integer(2), .integer(Int64(file.count)), .bulk(bytes(String(stream.checksum, radix: 16)))])
    }

    func start(_ work: @escaping @Sendable () throws -> Void) -> BackgroundBackupTask {
        BackgroundBackupTask(
            { [beforeCheck] in
                try beforeCheck()
                try work()
            }, on: { Thread.detachNewThread($0) })
    }

    func pause() { milliseconds += 100 }
    func report(_ line: String) {}
}

@Suite("A backup's downloads of snapshots")
struct SnapshotDownloadTests {
    @Test func downloadKeepsMaximumNumberOfChunksInFlight() throws {
        let node = try OneNode()
        #expect(try node.backUp() == [node.snapshot, node.snapshot])
        #expect(node.inFlightMax == 32)
    }

    @Test func downloadFromBusyReplicaSlowsDownWithoutRestarting() throws {
        let node = try OneNode()
        node.refusal = { offset, inFlight in offset > 3 * OneNode.chunkBytes && inFlight > 2 ? "BUSY try again" : nil }
        #expect(try node.backUp() == [node.snapshot, node.snapshot])
        #expect(node.requests.filter { $0[0] != "READ" } == [["a"], ["b"]])
    }

    @Test(arguments: ["BUSY try again", "ERR it is not kept any more"]) func persistentRefusalFailsBackupWithItsMessage(text: String) throws
    {
        let node = try OneNode()
        node.refusal = { offset, _ in offset > 3 * OneNode.chunkBytes ? text : nil }
        let failure = #expect(throws: ExitFailure.self) { try node.backUp() }
        #expect(failure == .unavailable("no node gives a snapshot of a: h:1: \(text); h:1: \(text)"))
    }

    @Test func snapshotVerificationOverlapsNextShardsDownload() throws {
        struct NextShardIsNotCopied: Error {}
        let node = try OneNode()
        let nextIsRead = DispatchSemaphore(value: 0)
        node.onRequest = { if $0.starts(with: ["READ", "b"]) { nextIsRead.signal() } }
        node.beforeCheck = { if nextIsRead.wait(timeout: .now() + 30) == .timedOut { throw NextShardIsNotCopied() } }
        #expect(try node.backUp() == [node.snapshot, node.snapshot])
    }

    @Test func aSnapshotThatTurnsOutDamagedIsReportedAndReplaced() throws {
        let node = try OneNode()
        node.nextSnapshots = [Array(node.snapshot.replacing(bytes("needle"), with: bytes("noodle")))]
        #expect(try node.backUp() == [node.snapshot, node.snapshot])
        #expect(node.requests.filter { $0[0] != "READ" } == [["a"], ["b"], ["CHECK", "a", "2"], ["a"]])
    }
}
