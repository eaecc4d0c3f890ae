import DecreeCommands
import DecreeFaultVFS
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeStorage
import DecreeStorageFixtures
import Testing

/// A table is written, copied and installed at a peer, and one of these writes is lost or misdirected.
@Suite struct LostWriteTests {
    private final class Node {
        let reports = Recorder()
        private let executor = InlineExecutor()
        private let machine: Machine
        private let number: UInt16

        init(_ number: UInt16, _ machine: Machine) { (self.number, self.machine) = (number, machine) }

        func run(_ body: (OpenReplica) -> Void) throws {
            let owner = Replicas.owner(node: "dc\(number)", id: number)
            let replica = try ReplicaDirectory(nodeDirectory: "/node", owner: owner, folder: "dc\(number)").open(
                ledgerExecutor: executor, tableExecutor: executor, writerExecutor: executor, snapshotExecutor: executor,
                handlers: reports.handlers, environment: machine.environment, random: { 0xABC })
            body(replica)
            replica.close()
        }
    }

    private static let keys = (0..<20).map { "key\($0)" }
    private static let last = Slot(41)

    private static func value(_ letter: Character) -> String { String(repeating: letter, count: 500) }

    private func write(_ letter: Character, from first: UInt64, at node: Node) throws {
        let entries = (first == 2 ? [opening] : []) + zip(first..., Self.keys).map { set($0, $1, Self.value(letter)) }
        try node.run { replica in
            replica.ledger.commit(LedgerWrite(number: 1, entries: entries, chosenUpTo: entries[entries.count - 1].slot))
            replica.table.apply(entries)
        }
    }

    private func transfer(from source: Node, to receiver: Node) throws {
        try source.run { replica in
            replica.snapshots.findOrMakeSnapshot(atLeast: Self.last, mustBeNew: true)
            for offset in stride(from: 0, to: source.reports.seen.offers.last??.byteCount ?? 0, by: SnapshotChunk.bytesMax) {
                replica.snapshots.read(SnapshotChunkRequest(requestID: 1, snapshotSlot: Self.last, offset: offset))
            }
        }
        try receiver.run { replica in
            for case let chunk? in source.reports.seen.chunks { replica.snapshots.store(chunk) }
            replica.snapshots.install(slot: Self.last, replayThrough: Self.last)
        }
    }

    @Test(arguments: [Fault.lostWrite, .misdirectedWrite]) func lostOrMisdirectedWriteCausesNoWrongAnswer(fault: Fault) throws {
        var answeredCount = 0
        for number in 1...1000 {
            let machine = try Machine(seed: UInt64(number))
            let (source, receiver) = (Node(1, machine), Node(2, machine))
            try write("a", from: 2, at: source)
            let nth = Nth(number)
            machine.disk.watch { $0.action == .write && !$0.path.contains("ledger") && nth.isReached() ? fault : nil }
            try write("b", from: 22, at: source)
            try transfer(from: source, to: receiver)
            for node in [source, receiver] {
                try node.run { if $0.backgroundReplayLastSlot == Self.last { $0.table.read(Self.keys.map { .get(key: bytes($0)) }) } }
                let seen = node.reports.seen
                #expect(seen.answers.allSatisfy { $0 == .value(bytes(Self.value("b"))) }, "write \(number)")
                #expect(seen.failures.count == seen.damages.count, "write \(number): \(seen.failures)")
                answeredCount += seen.answers.count
            }
            guard !nth.wasReached else { continue }
            #expect(receiver.reports.seen.answers.count == Self.keys.count)
            #expect(number > 40)
            break
        }
        #expect(answeredCount > 40 * Self.keys.count)
    }
}
