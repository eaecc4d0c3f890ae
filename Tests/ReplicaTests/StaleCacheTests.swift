import DecreePaxos
import DecreeReplica
import DecreeRows
import DecreeShardState
import DecreeSharding
import DecreeVirtualWorld
import Testing

@Suite struct StaleCacheTests {
    private func makeWorld(reads: ReadMode = .lease) -> World {
        var cluster = ClusterSettings()
        cluster.reads = reads
        cluster.stalenessMax = .milliseconds(2_000)
        let world = World(seed: 42, cluster: cluster, preferredLeader: NodeID(rawValue: 1))
        for machine in world.machines { machine.start() }
        #expect(world.run { world.leader?.node == NodeID(rawValue: 1) })
        world.run(for: .milliseconds(500))
        return world
    }

    @Test(arguments: [1, 3] as [UInt16], [ReadMode.lease, .quorum])
    func partitionedReplicaKeepsInvalidatingClientCaches(node: UInt16, reads: ReadMode) throws {
        let world = makeWorld(reads: reads)
        let life = try #require(world[node].life)
        var count = 0
        life.server.onEvent = { if case .keysChanged(nil) = $0 { count += 1 } }
        life.server.setKeyChangeReporting(true)
        world.run(for: .milliseconds(7_000))
        #expect(count == 0)
        world.isolate(NodeID(rawValue: node))
        world.run(for: .milliseconds(2_400))
        #expect(count == 1)
        world.run(for: .milliseconds(2_000))
        #expect(count == 2)
        world.network.heal()
        world.run(for: .milliseconds(7_000))
        #expect(count == 2 && world.failures == [])
    }

    @Test func staleReplicaFlushesSubscriberCachesAndIgnoresRenewals() throws {
        let world = makeWorld()
        let life = try #require(world[3].life)
        var sent: [KeyChanges?] = []
        world.isLost = { message, _, _ in
            if case .changes(_, let changes) = message { sent.append(changes) }
            return false
        }
        life.server.received(.changesWanted, from: NodeID(rawValue: 2))
        world.run(for: .milliseconds(100))
        for other in world.nodes.prefix(2) { world.network.cut([Link(from: other, to: NodeID(rawValue: 3))], .everything) }
        world.run(for: .milliseconds(2_400))
        life.server.received(.changesWanted, from: NodeID(rawValue: 2))
        #expect(sent == [KeyChanges(), nil])
    }
}
