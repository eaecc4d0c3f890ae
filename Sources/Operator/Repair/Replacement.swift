package import ClusterFile
import Foundation
package import Node
import RESP
import Sharding

/// `decree replace`: gives a node that has lost its directory its place back, shard by shard, as soon as the leaders allow it.
package struct Replacement {
    private let access: NodeAccess
    private let node: String
    private let waitSeconds: Int
    private let say: (String) -> Void
    private var said: [String: String] = [:]

    /// `say` receives one line of progress at a time.
    package init(access: NodeAccess, node: String, waitSeconds: Int, say: @escaping (String) -> Void) {
        self.access = access
        self.node = node
        self.waitSeconds = waitSeconds
        self.say = say
    }

    /// Returns once the node's present incarnation votes in every shard.
    package mutating func run() throws(ExitFailure) {
        var status = try ClusterStatus.gather(from: access).withMap
        try check(status)
        if shards(of: status).allSatisfy({ step($0, in: status) == .votes }) {
            say("\(node) votes in every shard already: there is nothing to replace")
            return
        }
        let deadline = time(nil) + waitSeconds
        while true {
            let steps = shards(of: status).map { ($0, step($0, in: status)) }
            let forgotten = steps.filter { $0.1 == .hasForgotten }.map(\.0)
            guard forgotten.isEmpty else {
                throw .inputOutput(
                    "\(node)'s directory of \(forgotten.joined(separator: ", ")) has forgotten what it promised: stop the node, move that "
                        + "directory away, start the node, and run this again")
            }
            for (shard, step) in steps { perform(step, shard, status) }
            if steps.allSatisfy({ $0.1 == .votes }) { return say("\(node) votes in every shard") }
            guard time(nil) < deadline else {
                let open = steps.filter { $0.1 != .votes }.map(\.0).joined(separator: ", ")
                throw .unavailable(
                    "\(node) does not vote in \(open) after \(waitSeconds) s; what has begun goes on by itself: "
                        + "look with decree status, or run this again")
            }
            usleep(200_000)
            status = try ClusterStatus.gather(from: access).withMap
        }
    }

    private func check(_ status: ClusterStatus) throws(ExitFailure) {
        guard let answer = status.nodes.first(where: { $0.name == node }) else {
            let names = status.nodes.map(\.name).joined(separator: ", ")
            throw .configuration("there is no node '\(node)': the nodes are \(names)")
        }
        guard answer.status != nil else {
            throw .unavailable(
                "\(node) does not answer (\(answer.error ?? "no answer")): move its old directory away and start it with an empty one first"
            )
        }
    }

    // MARK: What a shard needs

    package enum Step: Hashable {
        case votes
        /// This directory belonged to a voter, and has forgotten what it promised. It can't be given a place any more.
        case hasForgotten
        /// The leader has to be asked for the replacement.
        case ask(leader: String)
        /// The node is a learner. It has applied `applied` of the chosen slots.
        case catchesUp(applied: UInt64, of: UInt64)
        /// The configuration in which the node votes is chosen, but an earlier one still governs open slots. If another node were lost now,
        /// the shard would stop.
        case comesIntoForce
        case noLeader
    }

    private func shards(of status: ClusterStatus) -> [String] {
        let shards = status.nodes.first { $0.name == node }?.status?.shards.filter(\.hasReplica).map(\.name) ?? []
        return shards.filter { status.hasPlace(node, $0) }
    }

    private func step(_ shard: String, in status: ClusterStatus) -> Step { Self.step(of: node, shard, in: status) }

    package static func step(of node: String, _ shard: String, in status: ClusterStatus) -> Step {
        guard let own = status.replica(of: shard, on: node), let leader = status.leader(of: shard),
            let view = status.replica(of: shard, on: leader)
        else { return .noLeader }
        guard let member = view.members?.first(where: { $0.node == node }), member.incarnation == own.incarnation else {
            return .ask(leader: leader)
        }
        if own.role == "stranger", member.isVoter || own.olderCopy != nil { return .hasForgotten }
        if member.isVoter { return view.isConfigurationPending ?? false ? .comesIntoForce : .votes }
        return .catchesUp(applied: own.appliedUpTo, of: view.chosenUpTo)
    }

    private mutating func perform(_ step: Step, _ shard: String, _ status: ClusterStatus) {
        switch step {
        case .votes: tell(shard, "\(node) votes")
        case .hasForgotten: break
        case .comesIntoForce: tell(shard, "\(node) gets its vote")
        case .noLeader: tell(shard, "has no leader at the moment")
        case .catchesUp(let applied, let chosen): tell(shard, "\(node) is a learner, catching up: \(applied) of \(chosen) slots")
        case .ask(let leader):
            do throws(QueryError) {
                guard let answer = status.nodes.first(where: { $0.name == leader }), let address = try? Address(text: answer.client) else {
                    return
                }
                var client = try NodeClient(address, access)
                _ = try client.ask(["DECREE", "REPLACE", shard, node], timeoutSeconds: 2)
                tell(shard, "\(leader) gives \(node) its place back")
            } catch {
                tell(shard, "\(leader): \(error)")
            }
        }
    }

    private mutating func tell(_ shard: String, _ line: String) {
        guard said.updateValue(line, forKey: shard) != line else { return }
        say("\(shard): \(line)")
    }
}
