import DecreeClusterFile
import DecreeNode
import DecreePaxos
import DecreeReplica
import DecreeRouting
import DecreeSharding
import DecreeVirtualWorld

/// Carries out the steps of the production `MapPoller` and `MapAdoption` on virtual time, as `MapFollower` does for a real node.
final class SimulatedMapDriver {
    private unowned let process: NodeProcess
    private unowned let simulation: Simulation
    private let plan: ClusterPlan
    private let shards: ShardHost
    private let table: GroupTable
    private var poller: MapPoller
    /// The maps to adopt, one at a time. The first is being adopted now.
    private var queue: [ClusterMap] = []
    /// The epoch of the map by which commands are routed. It catches up with the node's own epoch at the end of an adoption.
    private(set) var routedEpoch: Int

    private static let missedPollInterval: TimeSpan = .milliseconds(200)

    init(_ process: NodeProcess, plan: ClusterPlan, shards: ShardHost, table: GroupTable) {
        self.process = process
        self.plan = plan
        self.shards = shards
        self.table = table
        simulation = process.simulation
        poller = MapPoller(beginningWith: plan.storedMap(process.node.epoch))
        routedEpoch = process.node.epoch
    }

    private var node: SimulatedNode { process.node }

    /// Schedules the next poll. A node that has the plan's last map stops polling, so that the map's group becomes idle.
    func poll(after span: TimeSpan) {
        after(span) { driver in
            guard driver.node.epoch + 1 < driver.plan.maps.count else {
                return driver.shards.clusterMapBecameKnown(isDirectoryClaimed: true)
            }
            guard driver.simulation.now >= driver.node.missesMapUntil else { return driver.poll(after: Self.missedPollInterval) }
            driver.carryOut(driver.poller.poll())
        }
    }

    /// Queues a map that a poll found, or that `decree apply` sent.
    func found(_ map: ClusterMap) {
        queue.append(map)
        if queue.count == 1 { follow(map) }
    }

    private func carryOut(_ step: MapPoller.Step) {
        switch step {
        case .execute(let command, let isLocal):
            process.anyRouter?.clusterMapGroupExecutor?.execute(command, isLocal: isLocal) { [weak self] reply in
                self?.after(.zero) { driver in driver.carryOut(driver.poller.received(reply, peerEpoch: 0, recordBackupTime: { _ in })) }
            }
        case .pause(let span, let map):
            if let map { found(map) }
            poll(after: span)
        }
    }

    private func follow(_ map: ClusterMap) {
        let epoch = map.epoch - ClusterMap.firstEpoch
        guard map == plan.storedMap(epoch) else { return simulation.fail("map: \(node.id) reads rows that epoch \(epoch) does not have") }
        guard case .adopt = MapUpdate(map, atEpoch: node.epoch + ClusterMap.firstEpoch) else { return followNext() }
        do throws(ExitFailure) {
            try MapAdoption.checkTransition(from: table.groups.cluster, to: plan.maps[epoch], at: node.description)
        } catch {
            return simulation.fail("map: \(node.id) refuses epoch \(epoch): \(error)")
        }
        node.epoch = epoch
        simulation.count("map taken up")
        simulation.note("\(node.id) takes up epoch \(epoch) of the map")
        carryOut(MapAdoption(from: table.groups, to: plan.maps[epoch], at: node.id), from: 0)
    }

    private func followNext() {
        shards.clusterMapBecameKnown(isDirectoryClaimed: true)
        queue.removeFirst()
        if let map = queue.first { follow(map) }
    }

    /// Runs the adoption's steps from `index` on. It pauses between them, so that commands and messages can arrive.
    private func carryOut(_ adoption: MapAdoption, from index: Int) {
        guard index < adoption.steps.count else { return followNext() }
        let pause = node.random.span(1...500)
        let next: () -> Void = { [weak self] in self?.after(pause) { $0.carryOut(adoption, from: index + 1) } }
        switch adoption.steps[index] {
        case .prepare:
            shards.prepare(adoption.groups)
            next()
        case .addReplica(let ordinal): shards.addReplica(ordinal) { _ in next() }
        case .routeToNewShards:
            shards.routeToNewShards()
            routedEpoch = node.epoch
            next()
        }
    }

    private func after(_ span: TimeSpan, _ body: @escaping (SimulatedMapDriver) -> Void) {
        simulation.after(span) { [weak self] in self?.process.perform { [weak self] in self.map(body) } }
    }
}

extension ClusterPlan {
    /// What the map's group holds at an epoch of the plan. The rows differ where the maps do, but they are not a real cluster file: a node
    /// takes the description from the plan.
    func storedMap(_ epoch: Int) -> ClusterMap {
        let map = maps[epoch]
        let shards = map.shards + map.removedShards
        var values = ["shards": shards.map(\.name).joined(separator: " ")]
        for shard in shards {
            values["shards/\(shard.name)"] = shard.isRemoved ? "removed" : "\(shard.keys.text) \(map.nodes(of: shard))"
        }
        return ClusterMap(epoch: epoch + ClusterMap.firstEpoch, rows: ClusterRows(values: values))
    }
}
