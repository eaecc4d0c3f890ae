import DecreePaxos
import DecreeReplica
import DecreeShardState
import Testing

/// Tests what the receiver of a snapshot requests, depending on the messages of peers and the progress of its disk.
@Suite("A snapshot is fetched")
struct SnapshotFetchTests {
    private static let size = UInt64(SnapshotChunk.bytesMax)
    private let leader = NodeID(rawValue: 1)
    private let follower = NodeID(rawValue: 2)
    private let slot = Slot(500)
    private var fetch = SnapshotFetch(supportedFeatureLevel: .newest, isWitness: false)
    private var now = Instant.zero

    /// Ten full chunks and a short one.
    private static let byteCount = 10 * size + 7

    private func chunk(_ number: UInt64, hash: UInt64 = 77) -> SnapshotChunk {
        let offset = number * Self.size
        let bytes = [UInt8](repeating: 1, count: Int(min(Self.size, Self.byteCount - offset)))
        return SnapshotChunk(slot: slot.rawValue, byteCount: Self.byteCount, hash: hash, offset: offset, bytes: bytes)
    }

    private func request(_ number: UInt64, of slot: UInt64 = 500) -> SnapshotRequest {
        SnapshotRequest(atLeast: 400, slot: slot, offset: number * Self.size, supportedLevel: FeatureLevel.newest.rawValue)
    }

    private mutating func begin() {
        let need = RequiredSnapshot(peer: leader, atLeast: Slot(400), replayThrough: Slot(450))
        let actions = fetch.start(need, others: [leader, follower], leader: leader, at: now)
        #expect(actions == [.sendRequest(follower, request(0, of: 0))], "the leader has enough to do")
    }

    private mutating func stored(_ count: UInt64) -> [SnapshotFetch.Action] {
        fetch.chunksStored(slot: slot, upTo: min(count * Self.size, Self.byteCount), at: now)
    }

    @Test mutating func chunksAreRequestedOnlyAsEarlierOnesAreStored() {
        begin()
        #expect(fetch.received(chunk(0), from: follower, at: now) == [.store(chunk(0))])
        #expect(stored(1) == (1...4).map { .sendRequest(follower, request($0)) })
        for number in 1...4 as ClosedRange<UInt64> {
            #expect(
                fetch.received(chunk(number), from: follower, at: now) == [.store(chunk(number))],
                "nothing more is asked before it is stored")
        }
        #expect(stored(2) == [.sendRequest(follower, request(5))])
        #expect(stored(5) == (6...8).map { .sendRequest(follower, request($0)) })
        for number in 5...8 as ClosedRange<UInt64> { _ = fetch.received(chunk(number), from: follower, at: now) }
        #expect(stored(9) == (9...10).map { .sendRequest(follower, request($0)) })
        for number in 9...10 as ClosedRange<UInt64> { _ = fetch.received(chunk(number), from: follower, at: now) }
        #expect(stored(11) == [.install(slot, replayThrough: Slot(450))])
        #expect(fetch.deadline == .distantFuture)
        fetch.end()
        #expect(fetch.requiredSnapshot == nil && fetch.progress == nil)
    }

    @Test mutating func firstChunkTimeoutIsExtendedOnlyByProgressOfRequestedPeer() {
        begin()
        for _ in 1...10 {
            now = now + .milliseconds(1500)
            #expect(fetch.tick(at: now) == [])
            fetch.peerIsMakingSnapshot(follower, at: now)
        }
        now = now + SnapshotFetch.firstChunkTimeout
        fetch.peerIsMakingSnapshot(leader, at: now)
        #expect(fetch.tick(at: now) == [.sendRequest(leader, request(0, of: 0))])
    }

    @Test mutating func transferResumesAfterTheBytesAlreadyStored() {
        begin()
        _ = fetch.received(chunk(0), from: follower, at: now)
        #expect(stored(7) == (7...10).map { .sendRequest(follower, request($0)) }, "an earlier life has stored seven")
        #expect(fetch.progress?.storedBytes == 7 * Self.size)
    }

    @Test mutating func transferContinuesFromTheNextPeerAfterATimeout() {
        begin()
        _ = fetch.received(chunk(0), from: follower, at: now)
        _ = stored(1)
        _ = fetch.received(chunk(1), from: follower, at: now)
        now = fetch.deadline
        #expect(now == Instant.zero + SnapshotFetch.initialChunkGapTimeout)
        #expect(fetch.tick(at: now) == (2...4).map { .sendRequest(leader, request($0)) })
        #expect(fetch.received(chunk(2), from: follower, at: now) == [], "it was left")
        #expect(fetch.received(chunk(2), from: leader, at: now) == [.store(chunk(2))])
    }

    @Test mutating func aPeerWithoutTheFileIsSkipped() {
        begin()
        _ = fetch.received(chunk(0), from: follower, at: now)
        _ = stored(1)
        #expect(fetch.peerHasNoSnapshot(from: follower, at: now) == (1...4).map { .sendRequest(leader, request($0)) })
        for node in [leader, follower, leader] { #expect(fetch.peerHasNoSnapshot(from: node, at: now).count == 4) }
        #expect(
            fetch.peerHasNoSnapshot(from: follower, at: now) == [.sendRequest(leader, request(0, of: 0))],
            "no peer has it, so the transfer restarts")
    }

    @Test mutating func theFetchBacksOffIfNoPeerHasASnapshot() {
        begin()
        #expect(fetch.peerHasNoSnapshot(from: follower, at: now) == [.sendRequest(leader, request(0, of: 0))])
        #expect(fetch.peerHasNoSnapshot(from: leader, at: now) == [])
        #expect(fetch.deadline == now + SnapshotFetch.backoffMin)
        now = fetch.deadline
        #expect(fetch.tick(at: now) == [.sendRequest(follower, request(0, of: 0))])
        for _ in 0..<40 {
            now = fetch.deadline
            #expect(fetch.deadline != .distantFuture)
            _ = fetch.tick(at: now)
        }
        _ = fetch.peerHasNoSnapshot(from: follower, at: now)
        _ = fetch.peerHasNoSnapshot(from: leader, at: now)
        #expect(fetch.deadline <= now + SnapshotFetch.backoffMax + SnapshotFetch.firstChunkTimeout)
    }

    @Test mutating func lateFirstChunkFromAnEarlierPeerIsAccepted() {
        begin()
        now = fetch.deadline
        #expect(fetch.tick(at: now) == [.sendRequest(leader, request(0, of: 0))])
        #expect(fetch.received(chunk(0), from: follower, at: now) == [.store(chunk(0))])
        #expect(stored(1).first == .sendRequest(follower, request(1)))
    }

    @Test mutating func lostChunkIsRequestedAgainOnce() {
        begin()
        _ = fetch.received(chunk(0), from: follower, at: now)
        _ = stored(1)
        #expect(fetch.received(chunk(2), from: follower, at: now) == (1...4).map { .sendRequest(follower, request($0)) })
        #expect(fetch.received(chunk(3), from: follower, at: now) == [])
        #expect(fetch.received(chunk(1), from: follower, at: now) == [.store(chunk(1))])
        #expect(fetch.received(chunk(1), from: follower, at: now) == [], "twice")
    }

    @Test mutating func chunkOfAnotherFileRestartsTheTransfer() {
        begin()
        _ = fetch.received(chunk(0), from: follower, at: now)
        _ = stored(1)
        #expect(fetch.received(chunk(1, hash: 78), from: follower, at: now) == [.sendRequest(follower, request(0, of: 0))])
        #expect(fetch.received(chunk(0, hash: 78), from: follower, at: now) == [.store(chunk(0, hash: 78))])
    }

    @Test mutating func rejectedFileIsFetchedFromAnotherPeer() {
        begin()
        _ = fetch.received(chunk(0), from: follower, at: now)
        #expect(stored(11) == [.install(slot, replayThrough: Slot(450))])
        #expect(fetch.storageRejectedSnapshot(at: now) == [.sendRequest(leader, request(0, of: 0))])
    }

    @Test mutating func unrequestedOutdatedOrTruncatedChunkIsIgnored() {
        #expect(fetch.received(chunk(0), from: follower, at: now) == [])
        begin()
        let old = SnapshotChunk(slot: 399, byteCount: 1, hash: 1, offset: 0, bytes: [1])
        #expect(fetch.received(old, from: follower, at: now) == [])
        let cut = SnapshotChunk(slot: 500, byteCount: Self.byteCount, hash: 77, offset: 0, bytes: [1, 2])
        #expect(fetch.received(cut, from: follower, at: now) == [])
    }
}
