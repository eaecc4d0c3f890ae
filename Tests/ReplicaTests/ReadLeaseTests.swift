import DecreeCommands
import DecreePaxos
import DecreeReplica
import DecreeShardState
import DecreeSharding
import Testing

/// Tests what another event loop would read under a leader's published lease. It may read between any two events of the leader's loop.
@Suite struct ReadLeaseTests {
    private final class PointRecorder: InlineTable {
        var point: InlineReadRequirements?

        func answerInline(_ query: Query, at point: InlineReadRequirements) -> Outcome? {
            self.point = point
            return nil
        }
    }

    private final class FixedClocks: Clocks {
        let now: Instant
        let wallClockStamp: Stamp

        init(_ clocks: any Clocks, later: Int64, wallLater: UInt64) {
            now = clocks.now + .milliseconds(later)
            wallClockStamp = Stamp(rawValue: clocks.wallClockStamp.rawValue + wallLater)
        }
    }

    private func point(of life: Life, by clocks: (any Clocks)? = nil) -> InlineReadRequirements? {
        let recorder = PointRecorder()
        let batcher = RoundBatcher(roles: PublishedRoles(), runAtEndOfIteration: { _ in }, beginRound: { _, _ in })
        let permitted = life.server.readPermit.permittedTable(recorder, clocks ?? life, batcher: batcher)
        _ = permitted?.answer(.get(key: [1]))
        return recorder.point
    }

    private func start(seed: UInt64, reads: ReadMode? = .lease) throws -> (World, Life) {
        var cluster = ClusterSettings()
        cluster.reads = reads
        let world = World(seed: seed, cluster: cluster)
        for machine in world.machines { machine.start() }
        world.run(for: .milliseconds(3000))
        return (world, try #require(world.leader?.life))
    }

    @Test(arguments: 1...4 as ClosedRange<UInt64>) func leaseReadsWaitForHighestSlotAppliedByAnyReplica(seed: UInt64) throws {
        let (world, first) = try start(seed: seed)
        // The followers choose without the leader's own write.
        first.machine.ledgerDelay = 30_000...60_000
        var holders = Set<NodeID>()
        for round in 0..<60 {
            let leader = world.leader?.life
            leader?.perform {
                leader?.server.execute(.mutation(.write(SetString(key: [1], value: [UInt8(round)]))), isLocal: false) { _ in }
                if round % 10 == 9 { leader?.server.handOverLeadership {} }
            }
            _ = world.run(atMost: .milliseconds(40)) {
                let points = world.machines.compactMap { machine in machine.life.flatMap { point(of: $0) }.map { (machine.node, $0) } }
                let shown = world.machines.map(\.disk.table.appliedUpTo).max() ?? .none
                #expect(points.count <= 1 && points.allSatisfy { $0.1.requiredAppliedSlot >= shown }, "round \(round): \(points), \(shown)")
                // Other event loops see the lease before this one has ended its iteration.
                #expect(points.allSatisfy { $0.1.requiredAppliedSlot >= world.machine($0.0).life?.server.report.chosenUpTo ?? .none })
                holders.formUnion(points.map(\.0))
                return false
            }
        }
        #expect(holders.count > 1 && world.failures.isEmpty)
    }

    @Test func publishedLeaseExpiresWhileItsEventLoopIsStalled() throws {
        let (world, leader) = try start(seed: 1)
        defer { extendLifetime(world) }
        #expect(point(of: leader, by: FixedClocks(leader, later: 50, wallLater: 50)) != nil)
        #expect(point(of: leader, by: FixedClocks(leader, later: 301, wallLater: 301)) == nil)
    }

    @Test func leaseEndsWhenAnyEventLoopDetectsAProcessPause() throws {
        let (world, leader) = try start(seed: 1)
        #expect(point(of: leader) != nil)
        leader.machine.stampSkew += 1000
        #expect(point(of: leader) == nil && point(of: leader) == nil)
        world.run(for: .milliseconds(500))
        #expect(point(of: leader) != nil)
    }

    @Test(arguments: [nil, .quorum, .lease] as [ReadMode?]) func inlineReadsNeedARoundUnlessThereIsALease(reads: ReadMode?) throws {
        let (world, leader) = try start(seed: 1, reads: reads)
        defer { extendLifetime(world) }
        let table = try #require(leader.server.tableForInlineReads())
        #expect((table.confirmation == nil) == (reads == .lease))
    }
}
