import DecreeInvariants
package import DecreePaxos
package import DecreeShardState

/// The receiving side of a snapshot transfer. It requests further chunks only as earlier ones are stored, so its own disk sets the pace.
///
/// Chunks are stored in order. After a lost chunk, a broken connection or a silent peer, it requests again from the point that the disk has
/// reached.
package struct SnapshotFetch: Hashable {
    /// How long to wait for the next chunk of a transfer. Each timeout doubles this, up to `chunkGapTimeoutMax`, since the link may be
    /// slow.
    package static let initialChunkGapTimeout = TimeSpan.milliseconds(2000)
    private static let chunkGapTimeoutMax = TimeSpan.milliseconds(16_000)
    /// How long to wait for the first chunk before another peer is asked as well. A peer that reports progress with the snapshot gets
    /// this long again.
    package static let firstChunkTimeout = TimeSpan.milliseconds(2000)
    /// The pause after all peers have been asked, and none had a snapshot. It doubles from `backoffMin` up to `backoffMax`.
    package static let backoffMin = TimeSpan.milliseconds(200)
    package static let backoffMax = TimeSpan.milliseconds(5000)

    /// Once all peers have been asked this many times without providing a snapshot, the replica tries to repair its own table. That takes 3
    /// s if all peers answer.
    private static let failedRoundsBeforeTableRepair = 5

    package enum Action: Hashable {
        case reportNoPeerHasSnapshot
        case sendRequest(NodeID, SnapshotRequest)
        case store(SnapshotChunk)
        case install(Slot, replayThrough: Slot)
    }

    /// How far the transfer has come, for an operator.
    package struct Progress: Hashable {
        package let sourceNode: NodeID?
        package let snapshotSlot: Slot
        package let storedBytes: UInt64
        package let totalBytes: UInt64

        static let none = Progress(sourceNode: nil, snapshotSlot: .none, storedBytes: 0, totalBytes: 0)
    }

    package private(set) var requiredSnapshot: RequiredSnapshot?
    /// The feature level that this program supports. Requests name it, since a peer with a newer program may have files that this one can't
    /// read.
    private let supportedFeatureLevel: UInt16
    /// Whether this replica is a witness, which stores no keys. Instead of a table it asks only for the slot and the configuration from
    /// which its log starts (`WitnessLogStart`). That comes as a snapshot of one chunk.
    private let isWitness: Bool
    /// Every other node, in the order in which they are asked.
    private var peers: [NodeID] = []
    private var currentPeerIndex = 0
    private var failedRequestCount = 0
    private var phase = Phase.idle

    private enum Phase: Hashable {
        case idle
        /// A peer has been asked for any snapshot at the needed slot or above, and no chunk has come yet.
        case awaitingFirstChunk(until: Instant)
        case receiving(Transfer)
        /// The disk has the whole snapshot, and storage is replacing the table with it.
        case installing(Slot)
        case backingOff(until: Instant)
    }

    private struct Transfer: Hashable {
        let snapshotSlot: UInt64
        let totalBytes: UInt64
        let snapshotHash: UInt64
        /// The offset up to which chunks have been passed to storage. `storedUpToOffset` is how far storage has written them.
        var receivedUpToOffset: UInt64 = 0
        var storedUpToOffset: UInt64 = 0
        var requestedUpToOffset: UInt64 = 0
        /// The offset of the last lost chunk that was requested again. Without it, each later chunk that arrives would repeat that request.
        var lastRetriedChunkOffset: UInt64?
        /// How many times in a row a peer did not have the snapshot, or was silent.
        var consecutivePeerFailures = 0
        var lastProgressAt: Instant
        var chunkGapTimeout = SnapshotFetch.initialChunkGapTimeout
        var window: SnapshotChunkWindow

        func matches(_ chunk: SnapshotChunk) -> Bool {
            snapshotSlot == chunk.slot && totalBytes == chunk.byteCount && snapshotHash == chunk.hash
        }
    }

    package init(supportedFeatureLevel: FeatureLevel, isWitness: Bool) {
        self.supportedFeatureLevel = supportedFeatureLevel.rawValue
        self.isWitness = isWitness
    }

    package var deadline: Instant {
        switch phase {
        case .idle, .installing: .distantFuture
        case .awaitingFirstChunk(let until), .backingOff(let until): until
        // If all requested chunks have come, the transfer waits for the disk, and that has no timeout.
        case .receiving(let transfer):
            transfer.requestedUpToOffset > transfer.receivedUpToOffset ? transfer.lastProgressAt + transfer.chunkGapTimeout : .distantFuture
        }
    }

    package var progress: Progress? {
        guard requiredSnapshot != nil else { return nil }
        return switch phase {
        case .idle, .backingOff: Progress.none
        case .awaitingFirstChunk: Progress(sourceNode: currentPeer, snapshotSlot: .none, storedBytes: 0, totalBytes: 0)
        case .receiving(let transfer):
            Progress(
                sourceNode: currentPeer, snapshotSlot: Slot(transfer.snapshotSlot), storedBytes: transfer.storedUpToOffset,
                totalBytes: transfer.totalBytes)
        case .installing(let slot): Progress(sourceNode: nil, snapshotSlot: slot, storedBytes: 1, totalBytes: 1)
        }
    }

    /// Whether the fetch pauses because no peer had a snapshot in the last round.
    var isBackingOff: Bool { if case .backingOff = phase { true } else { false } }

    private var currentPeer: NodeID? { peers.isEmpty ? nil : peers[currentPeerIndex % peers.count] }

    // MARK: Starting a fetch, and events from peers, storage and the timer

    /// Starts to fetch a snapshot that meets `need`, unless one is already arriving or being installed. `others` are all nodes but this
    /// one. The leader is the busiest, so it is asked last, except by a witness.
    package mutating func start(_ need: RequiredSnapshot, others: [NodeID], leader: NodeID?, at now: Instant) -> [Action] {
        self.requiredSnapshot = need
        peers = others.sorted { peerSortKey($0, need, leader) < peerSortKey($1, need, leader) }
        failedRequestCount = 0
        switch phase {
        case .receiving(let transfer) where transfer.snapshotSlot >= need.atLeast.rawValue: return []
        case .installing: return []
        case .idle, .awaitingFirstChunk, .receiving, .backingOff:
            currentPeerIndex = 0
            return requestFirstChunk(now)
        }
    }

    package mutating func received(_ chunk: SnapshotChunk, from node: NodeID, at now: Instant) -> [Action] {
        guard let requiredSnapshot, chunk.slot >= requiredSnapshot.atLeast.rawValue, chunk.offset < chunk.byteCount || chunk.byteCount == 0
        else { return [] }
        switch phase {
        case .receiving(var transfer):
            guard node == currentPeer else { return [] }
            guard transfer.matches(chunk) else { return chunk.slot == transfer.snapshotSlot ? requestFirstChunk(now) : [] }
            return acceptChunk(chunk, &transfer, now)
        case .awaitingFirstChunk, .backingOff:
            // Accept a first chunk from any peer. One that was asked earlier may answer late, because it had to make the snapshot first.
            guard chunk.offset == 0, let index = peers.firstIndex(of: node) else { return [] }
            currentPeerIndex = index
            failedRequestCount = 0
            var transfer = Transfer(
                snapshotSlot: chunk.slot, totalBytes: chunk.byteCount, snapshotHash: chunk.hash, lastProgressAt: now,
                window: SnapshotChunkWindow(at: now))
            transfer.requestedUpToOffset = SnapshotFetch.endOffset(of: chunk)
            return acceptChunk(chunk, &transfer, now)
        case .idle, .installing: return []
        }
    }

    /// Extends the wait for a peer that is still making its snapshot. Asking the next peer, often the leader, would make that one copy its
    /// table for nothing.
    package mutating func peerIsMakingSnapshot(_ node: NodeID, at now: Instant) {
        guard case .awaitingFirstChunk = phase, node == currentPeer else { return }
        phase = .awaitingFirstChunk(until: now + Self.firstChunkTimeout)
    }

    package mutating func peerHasNoSnapshot(from node: NodeID, at now: Instant) -> [Action] {
        guard requiredSnapshot != nil, node == currentPeer else { return [] }
        switch phase {
        case .awaitingFirstChunk: return tryNextPeer(now)
        case .receiving(var transfer): return resumeAtNextPeer(&transfer, now)
        case .idle, .installing, .backingOff: return []
        }
    }

    /// Records that the disk has stored the bytes below `upTo`, and requests more chunks or installs the snapshot. After a restart the disk
    /// may have more than this process has received, and the transfer then continues from there.
    package mutating func chunksStored(slot: Slot, upTo: UInt64, at now: Instant) -> [Action] {
        guard let requiredSnapshot, case .receiving(var transfer) = phase, transfer.snapshotSlot == slot.rawValue else { return [] }
        transfer.storedUpToOffset = min(max(transfer.storedUpToOffset, upTo), transfer.totalBytes)
        transfer.receivedUpToOffset = max(transfer.receivedUpToOffset, transfer.storedUpToOffset)
        transfer.requestedUpToOffset = max(transfer.requestedUpToOffset, transfer.receivedUpToOffset)
        guard transfer.storedUpToOffset < transfer.totalBytes else {
            phase = .installing(slot)
            return [.install(slot, replayThrough: requiredSnapshot.replayThrough)]
        }
        transfer.lastProgressAt = now
        transfer.window.recordStoredBytes(upTo: transfer.storedUpToOffset, asked: transfer.requestedUpToOffset, at: now)
        return requestMoreChunks(&transfer)
    }

    package mutating func storageRejectedSnapshot(at now: Instant) -> [Action] {
        guard requiredSnapshot != nil else { return [] }
        return tryNextPeer(now)
    }

    package mutating func end() {
        requiredSnapshot = nil
        phase = .idle
    }

    package mutating func tick(at now: Instant) -> [Action] {
        guard now >= deadline else { return [] }
        switch phase {
        case .idle, .installing: return []
        case .awaitingFirstChunk: return tryNextPeer(now)
        case .backingOff: return requestFirstChunk(now)
        case .receiving(var transfer):
            transfer.chunkGapTimeout = min(transfer.chunkGapTimeout * 2, Self.chunkGapTimeoutMax)
            return resumeAtNextPeer(&transfer, now)
        }
    }

    // MARK: Requesting chunks and choosing peers

    private mutating func acceptChunk(_ chunk: SnapshotChunk, _ transfer: inout Transfer, _ now: Instant) -> [Action] {
        defer { phase = .receiving(transfer) }
        guard chunk.offset <= transfer.receivedUpToOffset else {
            // An earlier chunk was lost. Request it again only once, and leave any further loss to the timeout.
            guard transfer.lastRetriedChunkOffset != transfer.receivedUpToOffset else { return [] }
            transfer.lastRetriedChunkOffset = transfer.receivedUpToOffset
            transfer.requestedUpToOffset = transfer.receivedUpToOffset
            transfer.window.shrinkAfterLoss()
            return requestMoreChunks(&transfer)
        }
        guard chunk.offset == transfer.receivedUpToOffset, Self.hasExpectedLength(chunk) else { return [] }
        transfer.lastProgressAt = now
        transfer.consecutivePeerFailures = 0
        transfer.receivedUpToOffset = Self.endOffset(of: chunk)
        transfer.requestedUpToOffset = max(transfer.requestedUpToOffset, transfer.receivedUpToOffset)
        return [.store(chunk)]
    }

    private mutating func requestMoreChunks(_ transfer: inout Transfer) -> [Action] {
        invariant(transfer.storedUpToOffset <= transfer.receivedUpToOffset, "a byte counts as received once it is stored")
        defer { phase = .receiving(transfer) }
        guard let requiredSnapshot, let currentPeer else { return [] }
        var actions: [Action] = []
        let end = min(transfer.totalBytes, transfer.storedUpToOffset + UInt64(transfer.window.chunkCount * SnapshotChunk.bytesMax))
        while transfer.requestedUpToOffset < end {
            let request = SnapshotRequest(
                atLeast: requiredSnapshot.atLeast.rawValue, slot: transfer.snapshotSlot, offset: transfer.requestedUpToOffset,
                supportedLevel: supportedFeatureLevel)
            actions.append(.sendRequest(currentPeer, request))
            transfer.requestedUpToOffset = min(transfer.totalBytes, transfer.requestedUpToOffset + UInt64(SnapshotChunk.bytesMax))
        }
        return actions
    }

    /// Continues the download at the next peer, which may hold the very same snapshot file. The received part is discarded only after all
    /// peers have been asked twice, since the peer that has failed may come back.
    private mutating func resumeAtNextPeer(_ transfer: inout Transfer, _ now: Instant) -> [Action] {
        transfer.consecutivePeerFailures += 1
        transfer.window.shrinkAfterLoss()
        guard transfer.consecutivePeerFailures <= 2 * peers.count else { return tryNextPeer(now) }
        currentPeerIndex += 1
        transfer.lastProgressAt = now
        transfer.requestedUpToOffset = transfer.receivedUpToOffset
        transfer.lastRetriedChunkOffset = nil
        return requestMoreChunks(&transfer)
    }

    private mutating func requestFirstChunk(_ now: Instant) -> [Action] {
        guard let requiredSnapshot, let currentPeer else {
            phase = .idle
            return []
        }
        phase = .awaitingFirstChunk(until: now + Self.firstChunkTimeout)
        let request = SnapshotRequest(
            atLeast: requiredSnapshot.atLeast.rawValue, slot: 0, offset: 0, supportedLevel: supportedFeatureLevel, isFromWitness: isWitness)
        return [.sendRequest(currentPeer, request)]
    }

    /// Asks the next peer. Pauses after each round in which no peer had a snapshot.
    private mutating func tryNextPeer(_ now: Instant) -> [Action] {
        currentPeerIndex += 1
        failedRequestCount += 1
        guard failedRequestCount.isMultiple(of: max(1, peers.count)) else { return requestFirstChunk(now) }
        let rounds = failedRequestCount / max(1, peers.count)
        let pause = min(Self.backoffMax, .milliseconds(Self.backoffMin.nanoseconds / 1_000_000 << min(Int64(rounds - 1), 8)))
        phase = .backingOff(until: now + pause)
        return rounds == Self.failedRoundsBeforeTableRepair ? [.reportNoPeerHasSnapshot] : []
    }

    private func peerSortKey(_ node: NodeID, _ need: RequiredSnapshot, _ leader: NodeID?) -> (Int, UInt16) {
        // A witness asks the leader first. The leader knows best how far back the witness's log has to reach, so that lagging replicas can
        // catch up from it.
        if isWitness, node == leader { return (-1, 0) }
        return (node == leader ? 2 : node == need.peer ? 0 : 1, node.rawValue)
    }

    private static func endOffset(of chunk: SnapshotChunk) -> UInt64 { chunk.offset + UInt64(chunk.bytes.count) }

    /// Whether the chunk has its expected length. All chunks have the same size, except the last.
    private static func hasExpectedLength(_ chunk: SnapshotChunk) -> Bool {
        endOffset(of: chunk) == min(chunk.byteCount, chunk.offset + UInt64(SnapshotChunk.bytesMax))
    }
}
