import DecreeInvariants
package import DecreePaxos
package import DecreeShardState

/// The receiving side of a snapshot transfer. It requests further chunks only as earlier ones are stored, so its own disk sets the pace.
///
/// Chunks are stored in order. After a lost chunk, a broken connection or a silent peer, it requests again from the point that the disk has
/// reached.
package struct SnapshotFetch: Hashable {
    /// How long to wait for the next chunk of a transfer. Each timeout doubles this, up to `chunkTimeoutMax`, since the link may be slow.
    package static let chunkTimeout = TimeSpan.milliseconds(2000)
    private static let chunkTimeoutMax = TimeSpan.milliseconds(16_000)
    /// How long to wait for the first chunk before another peer is asked as well. The first peer may be down, or still be making the
    /// snapshot.
    package static let firstChunkTimeout = TimeSpan.milliseconds(2000)
    /// The pause after all peers have been asked, and none had a snapshot. It doubles from `backoffMin` up to `backoffMax`.
    package static let pauseMin = TimeSpan.milliseconds(200)
    package static let pauseMax = TimeSpan.milliseconds(5000)

    package enum Action: Hashable {
        case ask(NodeID, SnapshotRequest)
        case store(SnapshotChunk)
        case install(Slot, replayThrough: Slot)
    }

    /// How far the transfer has come, for an operator.
    package struct Progress: Hashable {
        package let source: NodeID?
        package let slot: Slot
        package let storedBytes: UInt64
        package let byteCount: UInt64

        static let none = Progress(source: nil, slot: .none, storedBytes: 0, byteCount: 0)
    }

    package private(set) var need: SnapshotNeed?
    /// The feature level that this program supports. Requests name it, since a peer with a newer program may have files that this one can't
    /// read.
    private let supportedLevel: UInt16
    /// Whether this replica is a witness, which stores no keys. Instead of a table it asks only for the slot and the configuration from
    /// which its log starts (`LogStart`). That comes as a snapshot of one chunk.
    private let isWitness: Bool
    /// Every other node, in the order in which they are asked.
    private var peers: [NodeID] = []
    private var peerIndex = 0
    private var failedRequestCount = 0
    private var phase = Phase.idle

    private enum Phase: Hashable {
        case idle
        /// A peer has been asked for any snapshot at the needed slot or above, and no chunk has come yet.
        case asking(until: Instant)
        case receiving(Transfer)
        /// The disk has the whole snapshot, and storage is replacing the table with it.
        case installing(Slot)
        case pausing(until: Instant)
    }

    private struct Transfer: Hashable {
        let slot: UInt64
        let byteCount: UInt64
        let hash: UInt64
        /// The offset up to which chunks have been passed to storage. `storedUpToOffset` is how far storage has written them.
        var receivedUpTo: UInt64 = 0
        var storedUpTo: UInt64 = 0
        /// The offset up to which chunks have been requested.
        var requestedUpTo: UInt64 = 0
        /// The offset of the lost chunk that was last requested again. It keeps each later chunk from causing one more request.
        var retriedGapOffset: UInt64?
        /// How many times in a row a peer did not have the snapshot, or was silent.
        var missCount = 0
        var progressedAt: Instant
        var timeout = SnapshotFetch.chunkTimeout
        var window: TransferWindow

        func matches(_ chunk: SnapshotChunk) -> Bool { slot == chunk.slot && byteCount == chunk.byteCount && hash == chunk.hash }
    }

    package init(supportedLevel: FeatureLevel, isWitness: Bool) {
        self.supportedLevel = supportedLevel.rawValue
        self.isWitness = isWitness
    }

    package var deadline: Instant {
        switch phase {
        case .idle, .installing: .distantFuture
        case .asking(let until), .pausing(let until): until
        // If all requested chunks have come, the transfer waits for the disk, and that has no timeout.
        case .receiving(let transfer):
            transfer.requestedUpTo > transfer.receivedUpTo ? transfer.progressedAt + transfer.timeout : .distantFuture
        }
    }

    package var progress: Progress? {
        guard need != nil else { return nil }
        return switch phase {
        case .idle, .pausing: Progress.none
        case .asking: Progress(source: source, slot: .none, storedBytes: 0, byteCount: 0)
        case .receiving(let transfer):
            Progress(source: source, slot: Slot(transfer.slot), storedBytes: transfer.storedUpTo, byteCount: transfer.byteCount)
        case .installing(let slot): Progress(source: nil, slot: slot, storedBytes: 1, byteCount: 1)
        }
    }

    /// Whether the fetch pauses because no peer had a snapshot in the last round.
    var isBackingOff: Bool { if case .pausing = phase { true } else { false } }

    private var source: NodeID? { peers.isEmpty ? nil : peers[peerIndex % peers.count] }

    // MARK: Starting a fetch, and events from peers, storage and the timer

    /// Starts to fetch a snapshot that meets `need`, unless one is already arriving or being installed. `others` are all nodes but this
    /// one. The leader is the busiest, so it is asked last, except by a witness.
    package mutating func start(_ need: SnapshotNeed, others: [NodeID], leader: NodeID?, at now: Instant) -> [Action] {
        self.need = need
        peers = others.sorted { askingOrder($0, need, leader) < askingOrder($1, need, leader) }
        failedRequestCount = 0
        switch phase {
        case .receiving(let transfer) where transfer.slot >= need.atLeast.rawValue: return []
        case .installing: return []
        case .idle, .asking, .receiving, .pausing:
            peerIndex = 0
            return restart(now)
        }
    }

    package mutating func received(_ chunk: SnapshotChunk, from node: NodeID, at now: Instant) -> [Action] {
        guard let need, chunk.slot >= need.atLeast.rawValue, chunk.offset < chunk.byteCount || chunk.byteCount == 0 else { return [] }
        switch phase {
        case .receiving(var transfer):
            guard node == source else { return [] }
            guard transfer.matches(chunk) else { return chunk.slot == transfer.slot ? restart(now) : [] }
            return acceptChunk(chunk, &transfer, now)
        case .asking, .pausing:
            // Accept a first chunk from any peer. One that was asked earlier may answer late, because it had to make the snapshot first.
            guard chunk.offset == 0, let index = peers.firstIndex(of: node) else { return [] }
            peerIndex = index
            failedRequestCount = 0
            var transfer = Transfer(
                slot: chunk.slot, byteCount: chunk.byteCount, hash: chunk.hash, progressedAt: now, window: TransferWindow(at: now))
            transfer.requestedUpTo = SnapshotFetch.endOffset(of: chunk)
            return acceptChunk(chunk, &transfer, now)
        case .idle, .installing: return []
        }
    }

    package mutating func peerHasNoSnapshot(from node: NodeID, at now: Instant) -> [Action] {
        guard need != nil, node == source else { return [] }
        switch phase {
        case .asking: return tryNextPeer(now)
        case .receiving(var transfer): return resumeAtNextPeer(&transfer, now)
        case .idle, .installing, .pausing: return []
        }
    }

    /// Records that the disk has stored the bytes below `upTo`, and requests more chunks or installs the snapshot. After a restart the disk
    /// may have more than this process has received, and the transfer then continues from there.
    package mutating func chunksStored(slot: Slot, upTo: UInt64, at now: Instant) -> [Action] {
        guard let need, case .receiving(var transfer) = phase, transfer.slot == slot.rawValue else { return [] }
        transfer.storedUpTo = min(max(transfer.storedUpTo, upTo), transfer.byteCount)
        transfer.receivedUpTo = max(transfer.receivedUpTo, transfer.storedUpTo)
        transfer.requestedUpTo = max(transfer.requestedUpTo, transfer.receivedUpTo)
        guard transfer.storedUpTo < transfer.byteCount else {
            phase = .installing(slot)
            return [.install(slot, replayThrough: need.replayThrough)]
        }
        transfer.progressedAt = now
        transfer.window.recordStored(upTo: transfer.storedUpTo, asked: transfer.requestedUpTo, at: now)
        return requestMore(&transfer)
    }

    package mutating func snapshotRefused(at now: Instant) -> [Action] {
        guard need != nil else { return [] }
        return tryNextPeer(now)
    }

    package mutating func end() {
        need = nil
        phase = .idle
    }

    package mutating func tick(at now: Instant) -> [Action] {
        guard now >= deadline else { return [] }
        switch phase {
        case .idle, .installing: return []
        case .asking: return tryNextPeer(now)
        case .pausing: return restart(now)
        case .receiving(var transfer):
            transfer.timeout = min(transfer.timeout * 2, Self.chunkTimeoutMax)
            return resumeAtNextPeer(&transfer, now)
        }
    }

    // MARK: Requesting chunks and choosing peers

    private mutating func acceptChunk(_ chunk: SnapshotChunk, _ transfer: inout Transfer, _ now: Instant) -> [Action] {
        defer { phase = .receiving(transfer) }
        guard chunk.offset <= transfer.receivedUpTo else {
            // A chunk before this one was lost. It is requested again once; the timeout takes care of further losses.
            guard transfer.retriedGapOffset != transfer.receivedUpTo else { return [] }
            transfer.retriedGapOffset = transfer.receivedUpTo
            transfer.requestedUpTo = transfer.receivedUpTo
            transfer.window.shrinkAfterLoss()
            return requestMore(&transfer)
        }
        guard chunk.offset == transfer.receivedUpTo, Self.hasExpectedLength(chunk) else { return [] }
        transfer.progressedAt = now
        transfer.missCount = 0
        transfer.receivedUpTo = Self.endOffset(of: chunk)
        transfer.requestedUpTo = max(transfer.requestedUpTo, transfer.receivedUpTo)
        return [.store(chunk)]
    }

    private mutating func requestMore(_ transfer: inout Transfer) -> [Action] {
        invariant(transfer.storedUpTo <= transfer.receivedUpTo, "a byte counts as received once it is stored")
        defer { phase = .receiving(transfer) }
        guard let need, let source else { return [] }
        var actions: [Action] = []
        let end = min(transfer.byteCount, transfer.storedUpTo + UInt64(transfer.window.chunkCount * SnapshotChunk.bytesMax))
        while transfer.requestedUpTo < end {
            let request = SnapshotRequest(
                atLeast: need.atLeast.rawValue, slot: transfer.slot, offset: transfer.requestedUpTo, supportedLevel: supportedLevel)
            actions.append(.ask(source, request))
            transfer.requestedUpTo = min(transfer.byteCount, transfer.requestedUpTo + UInt64(SnapshotChunk.bytesMax))
        }
        return actions
    }

    /// Continues the download at the next peer, which may hold the very same snapshot file. The received part is discarded only after all
    /// peers have been asked twice, since the peer that has failed may come back.
    private mutating func resumeAtNextPeer(_ transfer: inout Transfer, _ now: Instant) -> [Action] {
        transfer.missCount += 1
        transfer.window.shrinkAfterLoss()
        guard transfer.missCount <= 2 * peers.count else { return tryNextPeer(now) }
        peerIndex += 1
        transfer.progressedAt = now
        transfer.requestedUpTo = transfer.receivedUpTo
        transfer.retriedGapOffset = nil
        return requestMore(&transfer)
    }

    private mutating func restart(_ now: Instant) -> [Action] {
        guard let need, let source else {
            phase = .idle
            return []
        }
        phase = .asking(until: now + Self.firstChunkTimeout)
        let request = SnapshotRequest(
            atLeast: need.atLeast.rawValue, slot: 0, offset: 0, supportedLevel: supportedLevel, isOfWitness: isWitness)
        return [.ask(source, request)]
    }

    /// Asks the next peer. Pauses after each round in which no peer had a snapshot.
    private mutating func tryNextPeer(_ now: Instant) -> [Action] {
        peerIndex += 1
        failedRequestCount += 1
        guard failedRequestCount.isMultiple(of: max(1, peers.count)) else { return restart(now) }
        let rounds = failedRequestCount / max(1, peers.count)
        let pause = min(Self.pauseMax, .milliseconds(Self.pauseMin.nanoseconds / 1_000_000 << min(Int64(rounds - 1), 8)))
        phase = .pausing(until: now + pause)
        return []
    }

    private func askingOrder(_ node: NodeID, _ need: SnapshotNeed, _ leader: NodeID?) -> (Int, UInt16) {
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
