import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeVirtualWorld
import Testing

/// Simulates both sides of a transfer. The network loses, delays and reorders messages, and the receiver's process restarts now and then.
@Suite("Snapshots arrive whole")
struct SnapshotTransferTests {
    @Test(arguments: 1...200 as ClosedRange<UInt64>) func snapshotArrivesIntactDespiteLossAndRestarts(seed: UInt64) {
        var run = TransferRun(seed: seed)
        let isWhole = run.untilInstalled()
        #expect(isWhole, "seed \(seed): nothing after \(run.now)")
        #expect(run.outstandingMax <= SnapshotChunkWindow.chunkCountMax, "seed \(seed): more is under way than the disk has room for")
    }
}

/// Node 1 receives. Nodes 2 and 3 have snapshots, which may differ.
private struct TransferRun {
    private enum Event {
        case toServer(NodeID, SnapshotRequest)
        case toReceiver(ServiceMessage, NodeID)
        case read(NodeID, SnapshotChunkRequest)
        case offer(NodeID)
        case stored(life: Int, slot: UInt64, upTo: UInt64)
    }

    private static let size = UInt64(SnapshotChunk.bytesMax)
    private static let piece = [UInt8](repeating: 1, count: SnapshotChunk.bytesMax)
    private let need = RequiredSnapshot(peer: NodeID(rawValue: 2), atLeast: Slot(100), replayThrough: .none)
    private let nodes = [2, 3].map { NodeID(rawValue: $0) }

    private var random: SeededRandom
    private(set) var now = Instant.zero
    private var events: [(at: Instant, number: Int, event: Event)] = []
    private var eventCount = 0
    private var fetch = SnapshotFetch(supportedFeatureLevel: .newest, isWitness: false)
    private var servers: [NodeID: SnapshotSender] = [:]
    private var snapshots: [NodeID: SnapshotDescriptor] = [:]
    private var life = 0
    /// The file on the receiver's disk, and how much of it is stored.
    private var kept: (slot: UInt64, hash: UInt64, upTo: UInt64) = (0, 0, 0)
    private var handed: UInt64 = 0
    private var installed: SnapshotDescriptor?
    private(set) var outstandingMax: UInt64 = 0

    init(seed: UInt64) {
        random = SeededRandom(seed: seed)
        let byteCount = UInt64.random(in: 1...12 * Self.size, using: &random)
        for node in nodes {
            servers[node] = SnapshotSender()
            let isSame = Bool.random(using: &random)
            snapshots[node] = SnapshotDescriptor(
                slot: Slot(isSame ? 120 : 120 + UInt64(node.rawValue)), byteCount: byteCount, fileHash: isSame ? 7 : UInt64(node.rawValue))
        }
    }

    mutating func untilInstalled() -> Bool {
        perform(fetch.start(need, others: nodes, leader: nodes[1], at: now))
        while installed == nil, now < Instant(nanoseconds: 3_600_000_000_000) {
            if Int.random(in: 0..<60, using: &random) == 0 { restart() }
            if let next = events.indices.min(by: { (events[$0].at, events[$0].number) < (events[$1].at, events[$1].number) }),
                events[next].at <= fetch.deadline
            {
                let (at, _, event) = events.remove(at: next)
                now = max(now, at)
                handle(event)
            } else {
                now = max(now, fetch.deadline)
                perform(fetch.tick(at: now))
            }
        }
        return installed.map { offer in snapshots.values.contains(offer) && kept.upTo == offer.byteCount } ?? false
    }

    /// Restarts the receiver's process. Its disk keeps its contents.
    private mutating func restart() {
        life += 1
        fetch = SnapshotFetch(supportedFeatureLevel: .newest, isWitness: false)
        handed = kept.upTo
        perform(fetch.start(need, others: nodes, leader: nodes[1], at: now))
    }

    private mutating func add(_ event: Event, within milliseconds: Int64 = 40) {
        eventCount += 1
        events.append((now + .milliseconds(Int64.random(in: 0...milliseconds, using: &random)), eventCount, event))
    }

    private mutating func handle(_ event: Event) {
        switch event {
        case .toServer(let node, let request):
            let actions = servers[node]?.handleRequest(request, by: NodeID(rawValue: 1), isLeader: node == nodes[1], at: now) ?? []
            serve(actions, at: node)
        case .toReceiver(.snapshotChunk(let chunk), let node): perform(fetch.received(chunk, from: node, at: now))
        case .toReceiver(_, let node): perform(fetch.peerHasNoSnapshot(from: node, at: now))
        case .read(let node, let piece):
            let offer = snapshots[node].flatMap { $0.slot == piece.snapshotSlot ? $0 : nil }
            let chunk = offer.map { offer in
                let count = Int(min(Self.size, offer.byteCount - piece.offset))
                return SnapshotChunk(
                    slot: offer.slot.rawValue, byteCount: offer.byteCount, hash: offer.fileHash, offset: piece.offset,
                    bytes: Array(Self.piece[..<count]))
            }
            serve(servers[node]?.chunkWasRead(piece, chunk, isLeader: node == nodes[1]) ?? [], at: node)
        case .offer(let node): serve(servers[node]?.snapshotBecameReady(snapshots[node], isLeader: node == nodes[1]) ?? [], at: node)
        case .stored(let life, let slot, let upTo):
            // The disk completes every write that was handed to it, even for an earlier process.
            if slot == kept.slot { kept.upTo = max(kept.upTo, upTo) }
            if life == self.life { perform(fetch.chunksStored(slot: Slot(slot), upTo: slot == kept.slot ? kept.upTo : 0, at: now)) }
        }
    }

    private mutating func serve(_ actions: [SnapshotSender.Action], at node: NodeID) {
        for action in actions {
            switch action {
            case .prepareSnapshot: add(.offer(node), within: 8_000)
            case .read(let piece): add(.read(node, piece))
            case .send(let message, _): if Int.random(in: 0..<20, using: &random) > 0 { add(.toReceiver(message, node)) }
            }
        }
    }

    private mutating func perform(_ actions: [SnapshotFetch.Action]) {
        for action in actions {
            switch action {
            case .reportNoPeerHasSnapshot: break
            case .sendRequest(let node, let request):
                if request.slot == kept.slot, request.slot != 0 {
                    let end = request.offset + Self.size
                    if end > kept.upTo { outstandingMax = max(outstandingMax, (end - kept.upTo) / Self.size) }
                }
                if Int.random(in: 0..<20, using: &random) > 0 { add(.toServer(node, request)) }
            case .store(let chunk):
                if kept.slot != chunk.slot || kept.hash != chunk.hash { kept = (chunk.slot, chunk.hash, 0) }
                let end = chunk.offset + UInt64(chunk.bytes.count)
                #expect(chunk.offset <= max(handed, kept.upTo) || chunk.offset == 0, "pieces are stored in their order")
                handed = end
                add(.stored(life: life, slot: chunk.slot, upTo: end))
            case .install(let slot, _):
                installed = snapshots.values.first { $0.slot == slot && $0.fileHash == kept.hash }
            }
        }
    }
}
