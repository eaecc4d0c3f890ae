package import DecreeClient
package import DecreeClusterFile
import DecreePaxos
import DecreeProcesses
package import DecreeStatus
import Foundation

/// `decree replace`: makes a node that has lost its directory a member again, shard by shard, as soon as the leaders allow it.
package struct NodeReplacement {
    private let access: NodeAccess
    private let node: String
    private let waitSeconds: Int
    private let beginsEmptyShards: Bool
    private var progress = ProgressLines(output: printNow)

    package init(access: NodeAccess, node: String, waitSeconds: Int, beginsEmptyShards: Bool) {
        self.beginsEmptyShards = beginsEmptyShards
        self.access = access
        self.node = node
        self.waitSeconds = waitSeconds
    }

    /// Returns once the node's present incarnation votes in every shard.
    package mutating func run() throws(ExitFailure) {
        var status = try ClusterStatus.gather(from: access).includingMapAsShard
        // Wait briefly for the node, since a script may start it and this command at the same moment.
        let start = Deadline(Double(min(waitSeconds, 5)))
        while status.nodes.contains(where: { $0.name == node && $0.status == nil }), start.pause(milliseconds: 20) {
            status = try ClusterStatus.gather(from: access).includingMapAsShard
        }
        try requireNodeAnswers(status)
        printNow("using \(status.title(access))")
        if !beginsEmptyShards, shards(of: status).allSatisfy({ step($0, in: status) == .votes }) {
            printNow("\(node) votes in every shard already: there is nothing to replace")
            return
        }
        var isClaimPending = beginsEmptyShards
        try Deadline(Double(waitSeconds)).require(pollMilliseconds: 200, isEager: true) { () throws(ExitFailure) in
            let status = try ClusterStatus.gather(from: access).includingMapAsShard
            let steps = shards(of: status).map { ($0, step($0, in: status)) }
            let forgotten = steps.filter { $0.1 == .lostPromises }.map(\.0)
            guard forgotten.isEmpty else {
                throw .inputOutput(
                    "\(node)'s directory of \(forgotten.joined(separator: ", ")) has forgotten what it promised: stop the node, move that "
                        + "directory away and keep it, start the node, and run this again")
            }
            for (shard, step) in steps { perform(step, shard, status) }
            if isClaimPending {
                do throws(QueryError) { _ = try status.ask(node, ["MAP", "CLAIM"], access) } catch {
                    return "\(node) has not given up its former directory: \(error)"
                }
                isClaimPending = false
            }
            if let advice = adviceForEmptyShards(steps, status) { return advice }
            let open = steps.filter { $0.1 != .votes }.map(\.0)
            guard !open.isEmpty else { return nil }
            let snapshotSpaceShortages = status.snapshotSpaceShortages(of: open).map { "\($0); " }.joined()
            return "\(node) does not vote in \(open.joined(separator: ", ")) after \(waitSeconds) s; \(snapshotSpaceShortages)"
                + "what has begun goes on by itself\(snapshotSpaceShortages.isEmpty ? "" : " once there is room"): "
                + "check decree status, or run this again"
        }
        printNow("\(node) votes in every shard")
    }

    /// Returns advice, after the timeout, if the node votes in all its shards but some of them restarted empty and still do not serve.
    private func adviceForEmptyShards(_ steps: [(String, Step)], _ status: ClusterStatus) -> String? {
        let empty = steps.filter { $0.1 == .shardRestartedEmpty }.map(\.0)
        guard !empty.isEmpty, steps.allSatisfy({ [.votes, .shardRestartedEmpty].contains($0.1) }) else { return nil }
        let problem = "\(node) votes, but \(empty.joined(separator: ", ")) has begun empty, and serves nothing"
        guard !beginsEmptyShards else { return "\(problem): see decree status" }
        return "\(problem): start the node with its former directory, restore a backup, or add --empty to give those keys up"
    }

    private func requireNodeAnswers(_ status: ClusterStatus) throws(ExitFailure) {
        try status.requireSingleCluster()
        guard let answer = status.nodes.first(where: { $0.name == node }) else {
            let names = status.nodes.map(\.name).joined(separator: ", ")
            throw .configuration("there is no node '\(node)': the nodes are \(names)")
        }
        guard answer.status != nil else {
            throw .unavailable(
                "\(node) does not answer (\(answer.error ?? "no answer")): start it first, or wait until it is up. Keep its directory if that is intact"
            )
        }
    }

    // MARK: What a shard needs

    package enum Step: Hashable {
        case votes
        /// The node votes in a shard that lost all its replicas, and does not serve again yet.
        case shardRestartedEmpty
        /// The directory belonged to a voter, and has lost its promises. It can't become a member again.
        case lostPromises
        /// The node needs a new replica: its cluster file placed the shard elsewhere, or gave the node another role than the group does.
        case needsReplica(isWitness: Bool)
        /// The shard's leader must be asked to replace the node's lost replica.
        case ask(leader: String)
        /// The node is a learner. It has applied `applied` of the chosen slots.
        case catchingUp(applied: UInt64, of: UInt64)
        /// The configuration that makes the node a voter is chosen, but some member has not yet stored that it is in force. If the leader
        /// were lost now, the shard would stop.
        case awaitsConfiguration
        case noLeader
        /// The node does not answer, or does not know the shard yet.
        case noStatus
    }

    /// Returns the shards in which the node should vote. The node itself is not asked, since it may be unreachable or have an old map.
    private func shards(of status: ClusterStatus) -> [String] {
        status.shardNames.filter { shard in
            guard status.leader(of: shard) == nil else { return status.isMember(node, shard) }
            let voters = status.voters(of: shard) ?? status.shardsOfNewestMap.first { $0.name == shard }?.nodes
            return status.replica(of: shard, on: node)?.hasReplica == true || voters?.contains(node) == true
        }
    }

    private func step(_ shard: String, in status: ClusterStatus) -> Step { Self.step(of: node, shard, in: status) }

    package static func step(of node: String, _ shard: String, in status: ClusterStatus) -> Step {
        guard let own = status.replica(of: shard, on: node) else { return .noStatus }
        guard let leader = status.leader(of: shard), let view = status.replica(of: shard, on: leader) else { return .noLeader }
        let member = view.members?.first { $0.node == node }
        guard own.hasReplica else { return .needsReplica(isWitness: member?.isWitness ?? false) }
        guard let member else { return .ask(leader: leader) }
        guard member.incarnation == own.incarnation else {
            let isMadeAgain = own.hasKeys == member.isWitness && own.lastSlot == 0
            return isMadeAgain ? .needsReplica(isWitness: member.isWitness) : .ask(leader: leader)
        }
        if own.role == "stranger", member.isVoter || own.olderCopy != nil { return .lostPromises }
        if member.isVoter {
            if view.rangeWaitMilliseconds != nil { return .shardRestartedEmpty }
            return view.isConfigurationPending == true || !status.membersLackingConfiguration(view).isEmpty ? .awaitsConfiguration : .votes
        }
        return .catchingUp(applied: own.appliedUpTo, of: view.chosenUpTo)
    }

    private mutating func perform(_ step: Step, _ shard: String, _ status: ClusterStatus) {
        switch step {
        case .votes: progress.report("\(node) votes", of: shard)
        case .lostPromises: break
        case .shardRestartedEmpty: progress.report("has begun empty, and serves nothing yet", of: shard)
        case .awaitsConfiguration: progress.report("\(node) is being promoted to a voter", of: shard)
        case .noLeader: progress.report("has no leader at the moment, so this waits for an election", of: shard)
        case .noStatus: progress.report("\(node) does not answer, or has yet to learn of this shard", of: shard)
        case .catchingUp(let applied, let chosen):
            let snapshotSpaceShortages = status.snapshotSpaceShortages(of: [shard])
            // Show a percentage, not a slot count: a membership change fills thousands of slots without any data.
            let progressText = applied == 0 ? "fetching the shard" : "catching up: \(100 * applied / max(chosen, applied)) % of the log"
            let state = snapshotSpaceShortages.isEmpty ? progressText : "and " + snapshotSpaceShortages.joined(separator: "; ")
            progress.report("\(node) is a learner, \(state)", of: shard)
        case .needsReplica(let isWitness):
            do throws(QueryError) {
                _ = try status.ask(node, ["REPLICA", isWitness ? "WITNESS" : "ADD", shard], access)
                progress.report("\(node) makes an empty replica", of: shard)
            } catch {
                progress.report(error, from: node, of: shard)
            }
        case .ask(let leader):
            do throws(QueryError) {
                _ = try status.ask(leader, ["REPLACE", shard, node], access, seconds: 2)
                progress.report("\(leader) adds \(node) as a learner", of: shard)
            } catch {
                progress.report(error, from: leader, of: shard)
            }
        }
    }
}
