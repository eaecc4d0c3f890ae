import Node
import FaultVFS
import Operator
import Paxos
import RESP
import Replica
import Sharding
import Storage

/// Does what `decree backup` and `decree restore` do: copies each shard's table over a client connection, and makes a new cluster from the
/// copies. Clients wait meanwhile, so that the backup has every acknowledged write. They go on with the new cluster.
struct ClusterRestore {
    let admin: Operator
    let program: Program

    private var simulation: Simulation { program.simulation }

    func run() throws {
        let whole = program.run
        let map = whole.plan.maps[whole.epoch]
        try program.sleep { simulation.nodes.allSatisfy(\.isUpgraded) }
        try admin.insist("not every node has the map") { simulation.nodes.allSatisfy { $0.epoch == whole.epoch } }
        whole.holdsClients = true
        try program.sleep { whole.requestsUnderWay == 0 }
        var backups: [[UInt8]] = []
        for shard in map.shards { backups.append(try backUp(shard, of: map)) }
        for node in simulation.nodes {
            node.isAway = true
            node.stop(power: false)
        }
        // Nothing of the former cluster is on its way after this time.
        try program.sleep(.milliseconds(3_000))
        simulation.forget(group: simulation.ordinal(of: ClusterDescription.mapID), after: .none)
        for (shard, backup) in zip(map.shards, backups) { try restore(shard, of: map, from: backup) }
        (whole.isRestored, whole.holdsClients) = (true, false)
        simulation.count("cluster restored")
        for node in simulation.nodes {
            node.isAway = false
            simulation.after(.zero) { node.start() }
        }
    }

    private func backUp(_ shard: ShardDescription, of map: ClusterDescription) throws -> [UInt8] {
        let chosen = simulation.chosen[simulation.ordinal(of: shard.id)].entries.count
        var bytes: [UInt8] = []
        try admin.insist("no node gives a snapshot of \(shard.name)") {
            let node = simulation.node(program.random.pick(map.nodes(of: shard).filter { !shard.witnesses.contains($0) }))
            guard case .success(.array(let offer)) = try admin.ask(node, ["SNAPSHOT", shard.name]), let slot = offer[0].number,
                slot >= max(chosen, 1)
            else { return false }
            bytes = []
            while bytes.count < offer[1].number ?? 0 {
                guard case .success(.bulk(let piece)) = try admin.ask(node, ["SNAPSHOT", "READ", shard.name, "\(slot)", "\(bytes.count)"]),
                    !piece.isEmpty
                else { return false }
                bytes += piece
            }
            return true
        }
        return bytes
    }

    private func restore(_ shard: ShardDescription, of map: ClusterDescription, from backup: [UInt8]) throws {
        let ordinal = simulation.ordinal(of: shard.id)
        for node in simulation.nodes { node.removeReplica(ordinal) }
        var origin = Slot.none
        for node in map.nodes(of: shard).map(simulation.node) {
            do {
                node.disk.setCapacity(bytes: nil)
                origin = try node.withOfflineAccess("restoring") { try restore(shard, from: backup, at: node, $0) }
            } catch {
                try program.fail("restore: \(shard.name) can't be restored at \(node.id): \(error)")
            }
        }
        simulation.forget(group: ordinal, after: origin)
    }

    private func restore(_ shard: ShardDescription, from backup: [UInt8], at node: SimulatedNode, _ vfs: FaultVFS) throws -> Slot {
        let files = SimulatedFiles(process: vfs.process)
        let path = "/node/backup.sqlite"
        try files.write(backup, to: path, at: 0)
        let owner = ReplicaOwner(simulation.cluster, node.description, shard)
        let replica = try ReplicaDirectory(nodeDirectory: "/node", owner: owner, makesWitness: shard.witnesses.contains(node.id))
        let medium = StorageMedium(vfs: vfs.name, fileSystem: files, limits: simulation.limits.storage, cacheBudget: nil)
        let origin = try ReplicaRestore.restore(path, to: replica, medium: medium) { node.random.next() }
        try files.delete(path)
        return origin.slot
    }
}

extension Simulation {
    /// A new group begins with the table that the former one had at `origin`. Without an origin it begins empty.
    fileprivate func forget(group ordinal: Int, after origin: Slot) {
        if origin == .none { for node in nodes { node.removeReplica(ordinal) } }
        chosen[ordinal].restore(at: origin)
        tableHashes[ordinal] = TableHashCheck()
        votes[ordinal].restore(at: origin)
        leases[ordinal] = LeaseCheck(clocks: nodes.map(\.clock))
    }
}
