import DecreeClient
import DecreeClusterFile
import DecreeCommands
import DecreeNode
import DecreeOperator
import DecreePaxos
import DecreeRESP
import DecreeReplica
import DecreeRouting
import DecreeShardState
import DecreeSharding
import DecreeStatus
import DecreeVirtualWorld

/// Runs `decree apply` for each map of the plan. It writes the map's rows into the map's group, and leaves the rest to the production
/// `ShardChanges`.
final class Operator {
    private unowned let program: Program
    private unowned let whole: WholeNodeRun
    private unowned let simulation: Simulation
    /// By node.
    private let connections: [ClientConnection]

    init(_ program: Program) {
        self.program = program
        whole = program.run
        simulation = program.simulation
        connections = program.simulation.nodes.map { ClientConnection(program, at: $0) }
    }

    private var map: ClusterDescription { whole.plan.maps[whole.epoch] }

    func run() throws {
        try program.sleep(milliseconds: 500...1_500)
        for step in whole.plan.steps {
            if case .removal = step {
                try insist("merged shards can't be removed") {
                    try removals.blocker(status()) == nil && removals.waitReason(status()) == nil
                }
            }
            if case .change(_, .some) = step, whole.isRestored {
                let members = BootstrapGate(from: map, to: whole.plan.maps[whole.epoch + 1])
                try insist("a restored shard does not begin") { try members.waitReason(status()) == nil }
            }
            try writeNextMap()
            switch step {
            case .change(let splits, let move): try apply(splits: splits, move: move)
            case .merge(let ordinal, let isNew): try apply(splits: isNew ? [ordinal] : [], merge: ordinal)
            case .removal:
                try apply()
                simulation.count("shards removed")
            case .callOff(let ordinal): try callOff(ordinal)
            case .restore: try ClusterRestore(admin: self, program: program).run()
            }
            try program.sleep(milliseconds: 0...600)
        }
        try insist("not every node has the last map") { simulation.nodes.allSatisfy { $0.epoch == whole.epoch } }
    }

    /// Tries until `attempt` returns true. Fails if that takes long although there are no faults.
    func insist(_ problem: @autoclosure () -> String, allowing more: TimeSpan = .zero, _ attempt: () throws -> Bool) throws {
        let since = program.now
        while try !attempt() {
            try program.expect(!whole.isOverdue(since: since, allowing: more), "liveness: all is well, and \(problem())\(simulation.views)")
            try program.sleep(.milliseconds(100))
        }
    }

    /// Sends one of Decree's own commands.
    func ask(_ node: SimulatedNode, _ words: [String]) throws -> Result<Reply, QueryError> {
        let response = try connections[Int(node.id.rawValue) - 1].send(Request(keyless: ["DECREE"] + words).expecting("ERR", "NOTLEADER"))
        return response.isDone ? .success(response.value) : .failure(QueryError(response.error ?? "no answer"))
    }

    // MARK: The map

    /// Writes the next map. Some nodes are told immediately, some find it by polling, and some miss it for a while.
    private func writeNextMap() throws {
        let epoch = whole.epoch + 1
        let stored = whole.plan.storedMap(epoch)
        let pairs: [SetStrings.Pair] = stored.values.sorted { $0.key < $1.key }.map {
            SetStrings.Pair(key: Array($0.key.utf8), value: Array($0.value.utf8))
        }
        let write: Mutation = .write(SetStrings(pairs: pairs))
        for node in simulation.nodes where program.random.isTrue(perMille: 250) {
            node.missesMapUntil = program.now + program.random.milliseconds(500...4_000)
        }
        try insist("the map's group takes no write") {
            guard let process = program.random.pick(simulation.nodes).process else { return false }
            var reply: ServiceReply?
            simulation.after(.zero) { [weak process] in
                process?.perform { process?.anyRouter?.clusterMapGroupExecutor?.execute(.mutation(write), isLocal: false) { reply = $0 } }
            }
            try program.sleep { reply != nil || process.isOver }
            return if case .outcome? = reply { true } else { false }
        }
        whole.epoch = epoch
        for node in simulation.nodes where program.now >= node.missesMapUntil && program.random.isTrue(perMille: 800) {
            simulation.after(program.random.span(0...20_000)) { node.process?.perform { node.process?.host?.mapDriver.found(stored) } }
        }
    }

    // MARK: Splits and moves

    /// What the next map removes.
    private var removals: ShardRemovals { ShardRemovals(from: map, to: whole.plan.maps[whole.epoch + 1]) }

    /// Starts a split, and tries to cancel it. If it is too late for that, the split is finished, and the last map is never written.
    private func callOff(_ ordinal: Int) throws {
        try apply(splits: [ordinal], until: program.now + program.random.milliseconds(0...1_500))
        var refusal: QueryError?
        try insist("the split can't be called off (\(refusal?.description ?? ""))") {
            let status = try status()
            refusal = try asking { removals.cancelSplits(status, ask: $0)?.error }
            return refusal?.description.contains("has its keys already") ?? true
        }
        guard refusal == nil else { return try apply(splits: [ordinal]) }
        try writeNextMap()
        try apply()
        whole.movingFamilies = []
        whole.mergeBeganAt = nil
        simulation.count("split called off")
    }

    private func apply(splits: [Int] = [], move: Int? = nil, merge: Int? = nil, until end: Instant = .distantFuture) throws {
        // An interrupted `decree apply` leaves a map whose changes have not begun.
        if end == .distantFuture, program.random.isTrue(perMille: 500) { try program.sleep(milliseconds: 300...2_000) }
        let leaving = move.map(leavingNodes) ?? []
        // A script may still be running on a former leader when its replica is removed.
        let stalled = program.random.isTrue(perMille: 700) ? leaving.compactMap { $0.process?.front.scriptThread } : []
        for thread in stalled { thread.isStalled = true }
        simulation.after(.milliseconds(3_000)) { for thread in stalled { thread.isStalled = false } }
        var lastLine = ""
        var changes = ShardChanges(to: map) { [simulation] line in
            lastLine = line
            simulation.note("decree apply says: \(line)")
            if line.hasSuffix(ClusterStatus.clockAdvice) { WallClocks.align(in: simulation) }
        }
        let record = ChangeRecord(whole, splits: splits, move: move, merge: merge)
        try insist("decree apply does not end (\(lastLine))", allowing: splits.isEmpty && merge == nil ? .zero : whole.furtherSplitTime) {
            let isDone = try program.now >= end || advance(&changes, try status(), record)
            // `decree apply` does not wait for a node that is away. An operator runs it again, so that the node removes its replica.
            return isDone && move.map { ordinal in leaving.allSatisfy { $0.process?.opensReplicaAtStartup(ordinal) == false } } ?? true
        }
        for thread in stalled { thread.isStalled = false }
        record.finish()
    }

    /// Runs one round of `ShardChanges`. Returns true if there was nothing left to do.
    private func advance(_ changes: inout ShardChanges, _ status: ClusterStatus, _ record: ChangeRecord) throws -> Bool {
        record.note(splitting: changes.keyMoves(status).map(\.shard))
        let second = Int(program.now.nanoseconds / 1_000_000_000)
        return try asking(onSuccess: record.note(accepted:)) { changes.advance(status, at: second, ask: $0) } == nil
    }

    /// Gives production code a closure that sends commands to the nodes. That code can't throw, so `Program.Ended` is rethrown afterwards.
    private func asking<Value>(onSuccess: @escaping ([String]) -> Void = { _ in }, _ body: (ShardChanges.SendCommand) -> Value) throws
        -> Value
    {
        var ended: (any Error)?
        let value: Value = body { name, words, _ in
            guard ended == nil, let node = map.node(named: name) else { return .failure(QueryError("nothing was sent")) }
            do {
                let result = try ask(simulation.node(node.id), words)
                if case .success = result { onSuccess(words) }
                return result
            } catch {
                ended = error
                return .failure(QueryError("the run has ended"))
            }
        }
        if let ended { throw ended }
        return value
    }

    private func status() throws -> ClusterStatus {
        try ClusterStatus.gather(map) { node, _ in try self.status(of: simulation.node(node.id)) }.includingMapAsShard
    }

    private func leavingNodes(_ ordinal: Int) -> [SimulatedNode] {
        guard let shard = simulation.group(ordinal, in: map), let former = simulation.group(ordinal, in: whole.plan.maps[whole.epoch - 1])
        else { return [] }
        return map.nodes(of: former).filter { !map.nodes(of: shard).contains($0) }.map(simulation.node)
    }

    /// One node's status. The nodes answer one after the other, so their statuses are from different moments.
    private func status(of node: SimulatedNode) throws -> Result<StatusDocument, QueryError> {
        try program.sleep(milliseconds: 0...30)
        guard let process = node.activeProcess, let host = process.host else { return .failure(QueryError("no answer")) }
        return .success(host.status)
    }
}
