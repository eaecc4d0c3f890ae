import DecreeBackup
import DecreeCheckers
import DecreeFaultVFS
import DecreeNodeDirectory
import DecreePaxos
import DecreeReplica
import DecreeSharding
import DecreeStorage

/// Does what `decree backup` and `decree restore` do: takes a backup, and creates a new cluster from its files. Clients wait meanwhile, so
/// that the backup has every acknowledged write. They then continue with the new cluster.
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
        try program.sleep { whole.requestsInFlight == 0 }
        let files = try backUp(map)
        for node in simulation.nodes {
            node.isAway = true
            node.stop(power: false)
        }
        // After this time, no message of the former cluster is in flight.
        try program.sleep(.milliseconds(3_000))
        simulation.forget(group: simulation.ordinal(of: ClusterDescription.mapID), after: .none, adding: [])
        for (shard, file) in zip(map.shards, files) { try restore(shard, of: map, from: file) }
        whole.isRestored = true
        whole.holdsClients = false
        simulation.count("cluster restored")
        for node in simulation.nodes {
            node.isAway = false
            simulation.after(.zero) { node.start() }
        }
    }

    /// Retries until a backup has every chosen slot. The only shard of a cluster may be copied from a node that is behind.
    private func backUp(_ map: ClusterDescription) throws -> [SimulatedBackup.File] {
        let chosen = map.shards.map { simulation.chosen[simulation.ordinal(of: $0.id)].lastSlot }
        var files: [SimulatedBackup.File] = []
        try admin.insist("decree backup fails") {
            files = try SimulatedBackup(program: program).take() ?? []
            return files.count == chosen.count && zip(files, chosen).allSatisfy { $0.copy.cut >= $1 }
        }
        return files
    }

    private func restore(_ shard: ShardDescription, of map: ClusterDescription, from file: SimulatedBackup.File) throws {
        let ordinal = simulation.ordinal(of: shard.id)
        for node in simulation.nodes { node.removeReplica(ordinal) }
        for node in map.nodes(of: shard).map(simulation.node) {
            let origin: Slot
            do {
                node.disk.setCapacity(bytes: nil)
                origin = try node.withOfflineAccess("restoring") { try restore(shard, from: file.bytes, at: node, $0) }
            } catch {
                try program.fail("restore: \(shard.name) can't be restored at \(node.id): \(error)")
            }
            try program.expect(origin == file.copy.slot, "restore: \(shard.name) begins at slot \(origin), not \(file.copy.slot)")
        }
        simulation.forget(group: ordinal, after: file.copy.cut, adding: file.copy.added.map(\.entry))
    }

    private func restore(_ shard: ShardDescription, from backup: [UInt8], at node: SimulatedNode, _ vfs: FaultVFS) throws -> Slot {
        let files = SimulatedFiles(process: vfs.process)
        let path = "/node/backup.sqlite"
        try files.write(backup, to: path, at: 0)
        let owner = ReplicaOwner(simulation.cluster, node.description, shard)
        let replica = try ReplicaDirectory(nodeDirectory: "/node", owner: owner, createsReplicaAsWitness: shard.witnesses.contains(node.id))
        let environment = StorageEnvironment(vfs: vfs.name, fileSystem: files, limits: simulation.limits.storage, cacheBudget: nil)
        let origin = try ReplicaRestore.restore(path, to: replica, environment: environment) { node.random.next() }
        // The table is a copy of the backup, whose sessions the restore has deleted.
        let table = simulation.tablePath(ofShard: simulation.ordinal(of: shard.id), generation: 1)
        node.fileCheck(table).hasHeld(try TableContents(path: path, vfs: vfs.name).content)
        if let peak = simulation.tablePeaks[simulation.ordinal(of: shard.id)] { node.fileCheck(table).hasHeld(peak) }
        try files.delete(path)
        return origin.slot
    }
}

extension Simulation {
    /// Resets the checks for a new group, whose log is the former one's up to `cut`, followed by the backup's own entries. Without a cut it
    /// begins empty.
    func forget(group ordinal: Int, after cut: Slot, adding added: [Entry]) {
        if cut == .none { for node in nodes { node.removeReplica(ordinal) } }
        chosen[ordinal].restore(at: cut, adding: added)
        tableHashes[ordinal] = TableHashCheck()
        votes[ordinal].restore(at: cut, adding: added)
        freshness[ordinal] = FreshnessCheck()
        leases[ordinal] = LeaseCheck(clocks: nodes.map(\.clock))
    }
}
