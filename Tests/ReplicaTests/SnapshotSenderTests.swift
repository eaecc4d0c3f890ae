import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import Testing

@Suite("Snapshots are served")
struct SnapshotSenderTests {
    private let peers = [2, 3, 4, 5, 6, 7].map { NodeID(rawValue: $0) }
    private var serving = SnapshotSender()

    private func request(_ offset: UInt64, of slot: UInt64 = 500) -> SnapshotRequest {
        SnapshotRequest(atLeast: 400, slot: slot, offset: offset, supportedLevel: FeatureLevel.newest.rawValue)
    }

    private mutating func ask(_ index: Int, _ request: SnapshotRequest, isLeader: Bool = false) -> [SnapshotSender.Action] {
        serving.handleRequest(request, by: peers[index], isLeader: isLeader, at: .zero)
    }

    private func chunk(_ offset: UInt64) -> SnapshotChunk {
        SnapshotChunk(slot: 500, byteCount: 1_000, hash: 7, offset: offset, bytes: [1])
    }

    @Test mutating func concurrentFirstRequestsShareOneSnapshot() {
        #expect(ask(0, request(0, of: 0)) == [.prepareSnapshot(atLeast: Slot(400))])
        #expect(ask(1, request(0, of: 0)) == [], "one is on its way")
        let actions = serving.snapshotBecameReady(SnapshotDescriptor(slot: Slot(500), byteCount: 1_000, fileHash: 7), isLeader: false)
        let chunks = [1, 2].map { SnapshotChunkRequest(requestID: $0, snapshotSlot: Slot(500), offset: 0) }
        #expect(actions == chunks.map { .read($0) })
        #expect(serving.chunkWasRead(chunks[1], chunk(0), isLeader: false) == [.send(.snapshotChunk(chunk(0)), peers[1])])
        #expect(serving.retainedLogStarts(at: .zero) == [Slot(501), Slot(501)], "they will want the log behind it")
        #expect(serving.retainedLogStarts(at: .zero + SnapshotSender.logRetentionAfterLastRequest) == [])
    }

    /// A slow disk then reports too rarely to keep the peer from asking another replica.
    @Test mutating func waitingPeerGetsAProgressReportEvery64Steps() {
        _ = ask(0, request(0, of: 0))
        _ = ask(1, request(9))
        let reports = (1...130).map { _ in serving.snapshotMakingProgressed() }
        #expect(reports.indices.filter { !reports[$0].isEmpty } == [63, 127])
        #expect(reports[63] == [.send(.snapshotInProgress, peers[0])])
    }

    @Test mutating func peerIsToldWhenNoSnapshotIsAvailable() {
        _ = ask(0, request(0, of: 0))
        #expect(serving.snapshotBecameReady(nil, isLeader: false) == [.send(.snapshotUnavailable, peers[0])])
        #expect(serving.pendingRequestCount == 0)
        #expect(ask(0, request(9)).count == 1)
        let piece = SnapshotChunkRequest(requestID: 1, snapshotSlot: Slot(500), offset: 9)
        #expect(serving.chunkWasRead(piece, nil, isLeader: false) == [.send(.snapshotUnavailable, peers[0])])
    }

    @Test mutating func chunkReadsAreBoundedPerPeerAndInTotal() {
        var reads = 0
        for index in peers.indices {
            for offset in 1...40 as ClosedRange<UInt64> { reads += ask(index, request(offset)).count }
        }
        #expect(reads == SnapshotSender.chunkReadsInFlightMax)
        #expect(
            serving.pendingRequestCount <= SnapshotSender.chunkReadsInFlightMax + peers.count * SnapshotSender.queuedRequestsPerPeerMax)
        var tokens = Array(1...UInt64(SnapshotSender.chunkReadsInFlightMax))
        var sent = 0
        while let token = tokens.popLast() {
            let piece = SnapshotChunkRequest(requestID: token, snapshotSlot: Slot(500), offset: 1)
            for action in serving.chunkWasRead(piece, chunk(1), isLeader: false) ?? [] {
                switch action {
                case .read(let piece): tokens.append(piece.requestID)
                case .send: sent += 1
                case .prepareSnapshot: Issue.record("nobody asked for one")
                }
            }
        }
        #expect(serving.pendingRequestCount == 0)
        #expect(sent >= peers.count * SnapshotSender.queuedRequestsPerPeerMax)
    }

    @Test mutating func leaderReadsOneChunkAtATime() {
        #expect(ask(0, request(1), isLeader: true).count == 1)
        #expect(ask(0, request(2), isLeader: true) == [])
        #expect(ask(1, request(1), isLeader: true) == [])
        let piece = SnapshotChunkRequest(requestID: 1, snapshotSlot: Slot(500), offset: 1)
        #expect(serving.chunkWasRead(piece, chunk(1), isLeader: true)?.count == 2, "the piece, and the next read")
    }

    @Test mutating func duplicateRequestsAreNotQueued() {
        for _ in 0..<5 { _ = ask(0, request(1)) }
        #expect(serving.pendingRequestCount <= 3)
    }
}
