import DecreeClusterFile
import DecreeOperator
import DecreeSharding
import DecreeStatus
import Foundation
import Testing

/// Tests what `decree apply` does next, which depends only on the cluster file and on what the nodes report.
@Suite struct ReplicaMoveTests {
    private struct Replica {
        var role = "none"
        var chosen = 0
        var isDispensable = false
        var members: [(String, isVoter: Bool)] = []
        var isPending = false
        var isChecking = false
        var witnesses: [String] = []
    }

    /// The next steps for a shard that should be on the nodes a, b and c. The cluster also has d.
    private func steps(_ replicas: [String: Replica]) throws -> [ReplicaMove.Step] { try move(replicas).steps }

    private func move(_ replicas: [String: Replica], witness: String? = nil) throws -> ReplicaMove {
        let cluster = try cluster("nodes: [a, b, c]" + (witness.map { ", witnesses: [\($0)]" } ?? ""))
        return ReplicaMove(cluster.shards[0], of: cluster, try status(replicas))
    }

    private let nodes = ["a", "b", "c", "d"]

    private func cluster(_ placement: String, _ settings: String = "") throws -> ClusterDescription {
        let lines = nodes.enumerated().map { "  \($1): { datacenter: D\($0), peer: \"h:\($0 + 1)\", client: \"h:\($0 + 11)\" }\n" }
        let file = "cluster: demo\nnodes:\n\(lines.joined())shards: { s: { keys: 's*', \(placement) }, t: { keys: 't*' } }"
        return try ClusterFile.parse(file + settings, file: "cluster.yaml")
    }

    private func status(_ replicas: [String: Replica]) throws -> ClusterStatus {
        let answers = nodes.map { name in
            replicas[name].map { answer(name, $0) } ?? #"{ "name": "\#(name)", "datacenter": "", "client": "", "error": "x" }"#
        }
        let text = #"{ "cluster": "demo", "nodes": [\#(answers.joined(separator: ", "))] }"#
        return try JSONDecoder().decode(ClusterStatus.self, from: Data(text.utf8))
    }

    private func answer(_ name: String, _ replica: Replica) -> String {
        func incarnation(_ node: String) -> String { replica.witnesses.contains(node) ? "7769746e00000001" : "1" }
        let members = replica.members.map { #"{ "node": "\#($0)", "incarnation": "\#(incarnation($0))", "isVoter": \#($1) }"# }.joined(
            separator: ", ")
        return """
            { "name": "\(name)", "datacenter": "", "client": "", "status": {
              "version": "0.2.0", "cluster": "demo", "node": "\(name)", "datacenter": "D", "processID": 1, "uptimeSeconds": 1, "clients": 0,
              "nodes": [], "shards": [{
                "name": "s", "keys": "*", "role": "\(replica.role)", "promised": { "round": 1, "node": "a" }, "chosenUpTo": \(replica.chosen),
                "appliedUpTo": 0, "lastSlot": 0, "incarnation": "1", "boot": 1, "configuration": 1, "voters": [], "waitingFor": [],
                "holdsLease": false, "isHandingOver": false, "followers": [], "members": [\(members)], "isWitness": \(replica.witnesses.contains(name)),
                "isCheckingTable": \(replica.isChecking),
                "isConfigurationPending": \(replica.isPending), "isDispensable": \(replica.isDispensable) }],
              "peers": [], "transport": {
                "datagramsSent": 0, "datagramsReceived": 0, "datagramBytesSent": 0, "datagramBytesReceived": 0, "streamFramesSent": 0,
                "streamFramesReceived": 0, "streamBytesSent": 0, "streamBytesReceived": 0, "dropped": {}, "queueDropped": 0,
                "oversizeDropped": 0, "reconnects": 0, "sendErrors": 0 } } }
            """
    }

    private func voters(_ names: String...) -> [(String, isVoter: Bool)] { names.map { ($0, true) } }
    private let follower = Replica(role: "follower", chosen: 9)

    @Test func correctlyPlacedShardNeedsNoSteps() throws {
        let leader = Replica(role: "leader", chosen: 9, members: voters("a", "b", "c"))
        #expect(try steps(["a": leader, "b": follower, "c": follower, "d": Replica()]) == [])
        var pending = leader
        pending.isPending = true
        #expect(try steps(["a": pending, "b": follower, "c": follower, "d": Replica()]) == [.setMembers(leader: "a")])
    }

    @Test func moveWaitsForReplicaThatIsCheckingItsTable() throws {
        let leader = Replica(role: "leader", chosen: 9, members: voters("a", "b", "c"))
        #expect(try steps(["a": leader, "b": follower, "c": follower, "d": Replica(isChecking: true)]) == [.wait("d checks its table")])
    }

    @Test func moveFinishesOnceRunningMembersStoredNewConfiguration() throws {
        let leader = Replica(role: "leader", chosen: 9, members: voters("a", "b", "c"))
        let late = Replica(role: "follower", chosen: 8, isPending: true)
        #expect(try steps(["a": leader, "b": follower, "c": late]) == [.wait("c has yet to store who the members are")])
        #expect(try steps(["a": leader, "b": follower]) == [])
    }

    @Test func moveCreatesReplicaBeforeChangingMembers() throws {
        let leader = Replica(role: "leader", chosen: 9, members: voters("a", "b", "d"))
        #expect(try steps(["a": leader, "b": follower, "c": Replica(), "d": follower]) == [.addReplica(on: "c")])
        let newcomer = Replica(role: "stranger", isDispensable: true)
        #expect(try steps(["a": leader, "b": follower, "c": newcomer, "d": follower]) == [.setMembers(leader: "a")])
        #expect(try steps(["a": leader, "b": follower, "d": follower]) == [.wait("c does not answer")])
    }

    @Test func formerMembersReplicaIsRemovedBeforeRejoining() throws {
        let leader = Replica(role: "leader", chosen: 9, members: voters("a", "b", "d"))
        let former = Replica(role: "stranger", chosen: 5, isDispensable: true)
        #expect(try steps(["a": leader, "b": follower, "c": former, "d": follower]) == [.removeReplica(on: "c")])
    }

    @Test func leftoverReplicaIsRemovedOnceItKnowsItIsNotAMember() throws {
        let leader = Replica(role: "leader", chosen: 9, members: voters("a", "b", "c"))
        let former = Replica(role: "stranger", chosen: 9, isDispensable: true)
        #expect(try steps(["a": leader, "b": follower, "c": follower, "d": former]) == [.removeReplica(on: "d")])
        let late = [ReplicaMove.Step.wait("d has not heard yet that it is no longer a member")]
        #expect(try steps(["a": leader, "b": follower, "c": follower, "d": follower]) == late)
    }

    /// Its files may be the only ones besides the leader's that hold slots on which the former members voted.
    @Test func leftoverReplicaStaysUntilMajorityHasWholeLog() throws {
        let leader = Replica(role: "leader", chosen: 9, members: voters("a", "b", "c"))
        let former = Replica(role: "stranger", chosen: 9, isDispensable: true)
        let late = Replica(role: "follower", chosen: 8, isPending: true)
        let waits = [ReplicaMove.Step.wait("d keeps its replica until most members have the whole log")]
        #expect(try steps(["a": leader, "b": late, "c": late, "d": former]) == waits)
        #expect(try steps(["a": leader, "b": late, "d": former]) == waits)
        #expect(try steps(["a": leader, "b": late, "c": follower, "d": former]) == [.removeReplica(on: "d")])
    }

    @Test func moveWaitsWhileShardHasNoLeader() throws {
        #expect(try steps(["a": follower]) == [.wait("it has no leader at the moment")])
    }

    @Test func fullReplicaBecomesWitnessByRemovalAndRejoin() throws {
        var leader = Replica(role: "leader", chosen: 9, members: voters("a", "b", "c"))
        func plan(_ third: Replica) throws -> ReplicaMove { try move(["a": leader, "b": follower, "c": third], witness: "c") }
        #expect(try plan(follower).steps == [.setMembers(leader: "a")])
        #expect(try plan(follower).next == ["a", "b"])
        leader.members = voters("a", "b")
        #expect(try plan(Replica(role: "follower", isDispensable: true)).steps == [.removeReplica(on: "c")])
        #expect(try plan(Replica()).steps == [.addWitness(on: "c")])
        let witness = Replica(role: "follower", witnesses: ["c"])
        #expect(try plan(witness).steps == [.setMembers(leader: "a")])
        (leader.members, leader.witnesses) = (voters("a", "b", "c"), ["c"])
        #expect(try plan(witness).steps == [])
    }

    @Test func restoredShardCannotMoveBeforeBootstrap() throws {
        let (running, restored) = (try cluster("nodes: [a, b, c]"), Replica(role: "unborn", chosen: 9))
        let moved = BootstrapGate(from: running, to: try cluster("nodes: [a, b, d]"))
        #expect(try moved.waitReason(status(["a": restored, "b": restored, "d": Replica()]))?.hasPrefix("s can't move") == true)
        #expect(try moved.waitReason(status(["d": Replica()])) != nil)
        #expect(try moved.waitReason(status(["a": restored, "b": follower])) == nil)
        #expect(try BootstrapGate(from: running, to: running).waitReason(status(["a": restored])) == nil)
    }

    /// Its first members would wait forever for that node to give up its replica.
    @Test func newShardWaitsForBootstrapBeforeDroppingAnExistingReplica() throws {
        let added = "\nadded: [s]"
        let moved = BootstrapGate(from: try cluster("nodes: [a, b, c]", added), to: try cluster("nodes: [a, b, d]", added))
        let unborn = Replica(role: "unborn")
        #expect(try moved.waitReason(status(["a": unborn, "c": unborn])) != nil)
        #expect(try moved.waitReason(status(["a": unborn, "b": unborn])) == nil)
    }

    @Test func diagnosisReportsNodesNotRestoredFromSameBackup() throws {
        let restored = Replica(role: "unborn", chosen: 9)
        let diagnosis = ClusterDiagnosis(try status(["a": restored, "b": restored, "c": Replica(role: "unborn")]))
        #expect(diagnosis.findings(downSince: nil).first?.text == "s can't begin: its nodes were not all restored from the same backup.")
    }

    @Test func witnessBecomesFullBeforeFullReplicaIsRemoved() throws {
        var leader = Replica(role: "leader", chosen: 9, members: voters("a", "b", "c"), witnesses: ["c"])
        #expect(try move(["a": leader, "b": follower], witness: "b").next == ["a", "b"])
        leader.members = voters("a", "b")
        #expect(try move(["a": leader, "b": follower], witness: "b").next == ["a", "c"])
    }
}
