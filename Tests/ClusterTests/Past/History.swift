import DecreeProcesses
import DecreeRESP
import DecreeRandomness
import Foundation

/// A random sequence of operational changes and faults, applied to a cluster under writes. Each step ends with a healthy cluster.
struct History {
    enum Step: CaseIterable {
        case grow, loseDisk, move, split, splitWithoutNode, merge, retireNode, changeUsers, fillLog, powerCut, upgrade
    }

    let deployment: Deployment
    var random: SplitMix64

    private var layout: Layout { deployment.layout }
    private var health: Health { Health(deployment: deployment) }

    func begin() throws {
        try deployment.install(layout.nodes)
        deployment.up = layout.nodes
        for key in Health.probes { try deployment.wait("the new cluster does not serve") { deployment.ask(0, "SET", key, "1") == .ok } }
    }

    mutating func draw() -> Step {
        Step.allCases.flatMap { repeatElement($0, count: weight(of: $0)) }.randomElement(using: &random) ?? .fillLog
    }

    /// How likely the step is to be drawn. 0 if it is not possible now, or would only hit a bug of the last release.
    private func weight(of step: Step) -> Int {
        let (isAlone, isOld) = (layout.nodes.count == 1, deployment.oldProgram != nil)
        return switch step {
        case .grow: isAlone ? 12 : layout.nodeCount < Deployment.machineCount ? 2 : 0
        case .loseDisk: isAlone ? 0 : 4
        case .move: isAlone ? 0 : 2
        case .split: layout.serving.count < 4 ? 3 : 0
        case .splitWithoutNode: isAlone || isOld || layout.serving.count >= 4 ? 0 : 1
        case .merge: layout.serving.count > 1 ? 3 : 0
        case .retireNode: layout.nodes.count > 3 ? 3 : 0
        case .changeUsers: 2
        case .fillLog, .powerCut: 1
        case .upgrade: isOld ? 3 : 0
        }
    }

    mutating func take(_ step: Step) throws {
        deployment.note("# \(step)")
        let node = layout.nodes[random.number(below: layout.nodes.count)]
        switch step {
        case .grow: try grow()
        // The first node has the oldest file.
        case .loseDisk: try loseDisk(of: Bool.random(using: &random) ? layout.nodes[0] : node)
        case .move: try move([layout.serving[random.number(below: layout.serving.count)]], among: layout.nodes)
        case .split:
            deployment.layout.split(using: &random)
            try deployment.apply()
        case .splitWithoutNode: try split(without: node)
        case .merge:
            deployment.layout.merge(using: &random)
            try deployment.apply()
            if Bool.random(using: &random) { try removeMergedShards() }
        case .retireNode: try retire(node)
        case .changeUsers: try changeUsers(at: node)
        case .fillLog: try fillLog(at: node)
        case .powerCut:
            deployment.kill(layout.nodes)
            for node in layout.nodes { try deployment.restart(node) }
        case .upgrade: try upgrade()
        }
        try health.expectGreen()
    }

    private mutating func grow() throws {
        let new = Array(layout.nodeCount..<max(3, layout.nodeCount + 1))
        deployment.layout.nodeCount += new.count
        let nodes = layout.nodes
        for index in layout.shards.indices where !layout.shards[index].isRemoved && (new.count > 1 || Bool.random(using: &random)) {
            deployment.layout.place(index, among: nodes, using: &random)
        }
        try deployment.install(new)
        try deployment.apply()
        deployment.up = nodes
    }

    private func loseDisk(of node: Int) throws {
        deployment.kill([node])
        try deployment.takeDisk(of: node)
        try health.expect(.everyKey, at: deployment.up)
        if deployment.oldProgram == nil { try deployment.start(node) } else { try deployment.install([node]) }
        try Advice(deployment: deployment).follow(for: node)
    }

    private mutating func move(_ shards: [Int], among nodes: [Int]) throws {
        for index in shards { deployment.layout.place(index, among: nodes, using: &random) }
        try deployment.apply()
    }

    private mutating func split(without node: Int) throws {
        deployment.kill([node])
        try health.expect(.everyKey, at: deployment.up)
        deployment.layout.split(using: &random)
        try deployment.writeFile(to: deployment.cluster.configuration)
        _ = try deployment.attempt(["apply", "--config", deployment.cluster.configuration, "--wait", "2"])
        try health.expect(.everyKey, at: deployment.up)
        try deployment.restart(node)
        try deployment.apply()
    }

    private func removeMergedShards() throws {
        deployment.layout.removeMergedShards()
        try deployment.apply()
    }

    private mutating func retire(_ node: Int) throws {
        try removeMergedShards()
        try move(layout.serving.filter { layout.shards[$0].nodes.contains(node) }, among: layout.nodes.filter { $0 != node })
        deployment.up.removeAll { $0 == node }
        deployment.layout.removedNodes.insert(node)
        try deployment.apply()
        try deployment.wait("the removed \(deployment.name(node)) keeps running") { deployment.hasEnded(node) }
    }

    private func changeUsers(at node: Int) throws {
        let user = "user\(deployment.users.count)"
        for (name, password) in [("default", Journal.password), (user, user)] {
            try deployment.wait("ACL SETUSER fails") {
                deployment.ask(node, "ACL", "SETUSER", name, "on", "resetpass", ">" + password, "~*", "+@all") == .ok
            }
        }
        deployment.users.append(user)
        try deployment.wait("a node does not know \(user)") { deployment.up.allSatisfy { deployment.ask($0, "AUTH", user, user) == .ok } }
    }

    /// Writes enough to make every shard compact its log.
    private func fillLog(at node: Int) throws {
        let connection = try RESPClient(deployment.cluster.nodes[node].client, seconds: 60)
        let writes = layout.serving.map { Array(repeating: ["SET", Health.probes[layout.shards[$0].keys.lowerBound], "1"], count: 2500) }
        _ = try connection.lastReplies([[["AUTH", "default", Journal.password]]] + writes)
    }

    private mutating func upgrade() throws {
        deployment.oldProgram = nil
        for node in layout.nodes.shuffled(using: &random) {
            deployment.kill([node])
            try deployment.restart(node)
            try health.expect(.everyKey, at: [node])
        }
    }
}
